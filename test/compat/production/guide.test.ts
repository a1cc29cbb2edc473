/**
 * Runs the code blocks of docs/guides/production.md on a workstation and four hosts with a real
 * systemd, and then checks what the guide promises. `scp` is replaced by a local copy.
 */

import { readFileSync } from 'node:fs';
import { expect, test } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport } from '../../support/clusters/systemd-host.js';
import { Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand, readCodeBlocks } from '../../support/system/languages.js';

const RUNBOOK = new URL('../../../docs/operations/runbook.md', import.meta.url);
const MEMBERS = ['host1', 'host2', 'host3'];
const ADDRESSES = { host1: '10.0.0.1', host2: '10.0.0.2', host3: '10.0.0.3', monitor: '10.0.0.9' };
const INSTALLED_UNITS = ['prometheus.service', 'prometheus-alertmanager.service'];
const TOOLS = ['python3', 'curl', 'prometheus', 'promtool', 'amtool'];
/** The machines that run a block, by the block's first line. */
const MACHINES: Readonly<Record<string, readonly string[]>> = {
  '# On the workstation, in the clone': ['workstation'],
  '# On the workstation': ['workstation'],
  '# On each of the three hosts, as root': MEMBERS,
  '# On the monitoring host, as root': ['monitor'],
};
const CALL_WEB = 'curl -s --fail --proxy 127.0.0.1:8658 http://web.rollcall.internal/';

async function followGuide(site: Site): Promise<void> {
  for (const { language, text } of readCodeBlocks('docs/guides/production.md')) {
    const machines = MACHINES[text.split('\n')[0]!];
    if (language !== 'sh' || machines === undefined)
      throw new Error(`this block does not say where it runs:\n${text}`);
    // `doctor` exits with 1 if this machine is busy. The test checks its other results.
    const script = text.replace(/^rollcall doctor$/m, '$& > doctor.txt || [ $? = 1 ]');
    for (const machine of machines) await site.runWithJournal(machine, script);
  }
}

async function expectSecured(site: Site): Promise<void> {
  const getStatus = (url: string) =>
    site.run(
      'host1',
      `curl -s -o /dev/null -w '%{http_code}' --cacert /etc/rollcall/ca.crt ${url}`,
    );
  expect(await getStatus('https://10.0.0.2:8657/api/v1/services')).toMatch(/^40[13]$/);
  expect(await getStatus('http://10.0.0.2:8657/api/v1/services')).toMatch(/^4/);
  const secrets =
    'find /etc/rollcall* ~ -type f -regex ".*[.]\\(key\\|token\\)" -printf "%p %m %u:%g\\n"';
  expect((await site.run('host1', `${secrets} | sort`)).trim().split('\n')).toEqual([
    '/etc/rollcall-agent/agent.token 600 rollcall-agent:root',
    '/etc/rollcall/r1.key 640 root:rollcall',
  ]);
}

/** Commands need no flags beside an agent, and its ports stay open while it is not running. */
async function expectAgentOperable(site: Site): Promise<void> {
  const run = (script: string) => site.run('host2', script);
  expect(await run('rollcall agent reload && rollcall instances web')).toContain('host1-8000');
  const asNobody = 'cd / && setpriv --reuid 65534 rollcall instances web 2>&1 || echo failed';
  expect(await run(`(${asNobody})`)).toMatch(/--token-file.*failed/s);
  const upgrade = 'cp /usr/local/bin/rollcall new && install -m 755 new /usr/local/bin/rollcall';
  expect(await run(`${upgrade} && systemctl restart rollcall-agent && ${CALL_WEB}`)).toContain(
    'hello from',
  );
}

/** Erases all members' data, and restores the guide's backup with the runbook's command. */
async function expectRestorable(site: Site): Promise<void> {
  const [, restore] = /systemd \| `(rollcall backup restore .*)`/.exec(
    readFileSync(RUNBOOK, 'utf8'),
  )!;
  for (const host of MEMBERS)
    await site.run(host, 'systemctl stop rollcall; find /var/lib/rollcall -mindepth 1 -delete');
  await site.run('workstation', 'scp first.backup root@$R1:');
  await site.run('host1', restore!.replace('FILE', 'first.backup'));
  for (const host of MEMBERS) await site.run(host, 'systemctl start rollcall');
  await site.untilOutput('workstation', 'rollcall status', 'survives 1 member failure');
  await site.run('workstation', 'rollcall wait web --id host2-8000 --timeout 2m');
  await expectSecured(site);
}

test('the production guide yields a secured cluster with a service, alerts and backups', async (context) => {
  const missingTool = TOOLS.find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const site = new Site();
  await site.boot(ADDRESSES, INSTALLED_UNITS);

  await followGuide(site);

  const passedChecks = await site.run('workstation', 'grep ^ok doctor.txt');
  expect(passedChecks.split(/\W+/)).toEqual(
    expect.arrayContaining(['quorum', 'members', 'services', 'certificates', 'access']),
  );
  await expectSecured(site);
  for (const host of MEMBERS) {
    await site.untilOutput('host1', CALL_WEB, `hello from ${host}`);
    await site.untilOutput(host, 'ls /var/backups/rollcall', '.backup');
  }

  await expectAgentOperable(site);

  // At boot, systemd applies tmpfiles.conf again, now to the agent's files too.
  const restart = 'systemctl restart rollcall rollcall-agent';
  await site.run('host1', `systemd-tmpfiles --create rollcall.conf; ${restart}`);
  await site.run('workstation', 'rollcall status --wait --timeout 2m');
  await site.untilOutput('host1', CALL_WEB, 'hello from');

  // At shutdown, systemd stops this unit first. The alert fires only after ten minutes.
  await site.run('host3', 'systemctl stop rollcall-agent-leave');
  const alerts = 'promtool query instant http://localhost:9090 ALERTS';
  await site.untilOutput('monitor', alerts, 'RollcallServiceBelowExpected');

  await expectRestorable(site);
}, 900_000);
