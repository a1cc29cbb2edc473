/**
 * Sets up two clusters with the code blocks of docs/guides/production.md, on six hosts with a real
 * systemd. Then runs those of docs/guides/regions.md, and checks what each step promises.
 */
import { expect, test } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport } from '../../support/clusters/systemd-host.js';
import { Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand, readCodeBlocks } from '../../support/system/languages.js';

const EAST = { host1: '10.0.0.1', host2: '10.0.0.2', host3: '10.0.0.3' };
const WEST = { west1: '10.0.0.11', west2: '10.0.0.12', west3: '10.0.0.13' };
const CALL_WEB = 'curl -s --fail --proxy 127.0.0.1:8658 http://web.rollcall.internal/';
const CALLS = 12;

type Addresses = Readonly<Record<string, string>>;

function runOnEach(site: Site, hosts: Addresses, script: string): Promise<string[]> {
  return Promise.all(Object.keys(hosts).map((host) => site.runWithJournal(host, script)));
}

/** Follows the production guide up to the step that sets up alerts. */
async function setUpCluster(site: Site, region: string, hosts: Addresses): Promise<void> {
  const variables = Object.values(hosts).map((address, i) => `R${i + 1}=${address}`);
  await site.run('workstation', 'cd ~/clone');
  for (const { text } of readCodeBlocks('docs/guides/production.md')) {
    if (text.includes('prometheus')) return;
    const script = text.replaceAll('production', region).replace(/R1=.*/, variables.join(' '));
    if (text.startsWith('# On the workstation')) await site.runWithJournal('workstation', script);
    else await runOnEach(site, hosts, script);
  }
}

async function expectCalls(site: Site, caller: string, servers: Addresses): Promise<void> {
  const responses = Object.keys(servers).map((host) => `hello from ${host}`);
  await site.untilOutput(caller, CALL_WEB, responses[0]!);
  const output = await site.run(caller, `for i in $(seq ${CALLS}); do ${CALL_WEB}; done`);
  expect(output.split('\n').filter((line) => responses.includes(line))).toHaveLength(CALLS);
}

test('the regions guide links two secured clusters, evacuates and restores one, and unlinks them', async (context) => {
  const missingTool = ['python3', 'curl'].find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const site = new Site();
  await site.boot({ ...EAST, ...WEST }, []);
  await setUpCluster(site, 'east', EAST);
  await setUpCluster(site, 'west', WEST);
  const [addresses, ...steps] = readCodeBlocks('docs/guides/regions.md').map(({ text }) => text);
  const linkStep = steps[1]!;
  const runStep = () => site.runWithJournal('workstation', `${addresses}${steps.shift()!}`);

  expect(await runStep()).toMatch(/This is region east.*This is region west/s);
  expect((await runStep()).match(/^web: 3 copies$/gm)).toHaveLength(2);
  const token = await site.run('host1', 'cat /etc/rollcall/west.token');
  const repeated = await site.run('workstation', `${addresses}{ ${linkStep} } 2>&1 || true`);
  expect(repeated).toContain('already exists');
  expect(await site.run('host1', 'cat /etc/rollcall/west.token')).toBe(token);
  const lookups = await runStep();
  expect(lookups).toMatch(/west1-8000.*"Datacenter":"west"/s);
  expect(lookups).not.toContain('host1');

  await runStep();
  await expectCalls(site, 'host1', EAST);
  await expectCalls(site, 'west1', WEST);

  expect(await runStep()).toMatch(/^west +current +3 +web +web$/m);
  await expectCalls(site, 'host1', WEST);
  await runOnEach(site, EAST, 'systemctl stop web');
  await site.untilOutput('workstation', 'rollcall --context east why web', 'east 0');
  await expectCalls(site, 'host1', WEST);

  await runOnEach(site, EAST, 'systemd-run python3 -m http.server 8000 --directory /srv/web');
  expect(await runStep()).toMatch(/^west +current +3 +web +none$/m);
  await expectCalls(site, 'host1', EAST);
  await expectCalls(site, 'west1', WEST);

  expect((await runStep()).match(/removed with 3 copies|is revoked/g)).toHaveLength(4);
  await expectCalls(site, 'host1', EAST);
  expect(steps).toEqual([]);
}, 900_000);
