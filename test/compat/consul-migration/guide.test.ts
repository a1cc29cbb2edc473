/**
 * Runs the code blocks of docs/guides/consul-migration.md on hosts with a real systemd and a real
 * Consul, while a caller on each host records the result of every call.
 */
import { expect, test } from 'vitest';
import { checkSeaPrerequisites } from '../../../scripts/release/one-file.mjs';
import { describeMissingSystemdSupport } from '../../support/clusters/systemd-host.js';
import { installConsul } from '../../support/consul/server.js';
import { Site } from '../../support/docs/site.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { hasCommand, readCodeBlocks } from '../../support/system/languages.js';
import { ADDRESSES, exportConsulVariables, HOSTS, startConsulSite } from './consul-site.js';

const MOVE = '# On one host at a time, as root';
const STOP_CONSUL = '# On every host and every Consul server, as root';
/** The machines that run a block, by the block's first line. */
const MACHINES: Readonly<Record<string, readonly string[]>> = {
  '# On the workstation, in the clone': ['workstation'],
  '# On the workstation': ['workstation'],
  '# On each of the three hosts, as root': HOSTS,
  '# On every host, as root': HOSTS,
  "# On the mirror's machine, as root": ['server'],
  '# On the first member, as root': ['host1'],
  '# On every Consul server and every host, as root': ['server', ...HOSTS],
  [STOP_CONSUL]: [...HOSTS, 'server'],
  [MOVE]: HOSTS,
};
const RESULTS = 'hello orders@host1 orders@host2 web@host1 web@host2 web@host3';

/** Returns steps 1 to 3 of the production guide, and then the migration guide. */
function readBlocks(): readonly string[] {
  const production = readCodeBlocks('docs/guides/production.md');
  const last = production.findIndex(({ text }) => text.includes('access grant cert:admin'));
  const migration = readCodeBlocks('docs/guides/consul-migration.md');
  return [...production.slice(0, last + 1), ...migration].map(({ text }) => text);
}

/** Waits until every caller has reached every instance again, and asserts that no call has failed. */
async function expectAllCallsSucceed(site: Site): Promise<void> {
  const expectHost = async (host: string) => {
    const start = Number(await site.run(host, 'wc -l < calls.log')) + 1;
    const results = `tail -n +${start} calls.log | sed -n 's/^ok //p' | sort -u | xargs`;
    const expectNoFailure = async () =>
      expect(await site.run(host, 'grep ^failed calls.log | head'), host).toBe('');
    await expectNoFailure();
    await site.untilOutput(host, results, RESULTS);
    await expectNoFailure();
  };
  await Promise.all(HOSTS.map(expectHost));
}

/** A move would not carry the state over, so the block must wait before it changes anything. */
async function expectWaitForDrainedInstance(site: Site, block: string): Promise<void> {
  const runOnHost = (script: string) => site.run('host1', `${exportConsulVariables()}\n${script}`);
  const isGoingBack = block.includes('moving to Consul');
  if (isGoingBack) await site.run('workstation', 'rollcall drain web/web@host1 --reason broken');
  else await runOnHost('consul maint -enable -service web; sleep 2');
  await runOnHost(`cat > block.sh <<'BLOCK'\n${block}\nBLOCK\ntimeout 5 bash block.sh || true`);
  expect(await runOnHost('consul maint')).not.toContain('moving to');
  if (isGoingBack) await site.run('workstation', 'rollcall undrain web/web@host1');
  else await runOnHost('consul maint -disable -service web');
}

test('the migration guide moves a secured Consul host by host, and back, without a failed call', async (context) => {
  const missingTool = ['curl', 'jq'].find((command) => !hasCommand(command));
  skipIfMissing(context, missingTool ?? describeMissingSystemdSupport() ?? checkSeaPrerequisites());
  const consul = await installConsul(temporaryDirectory());
  skipIfMissing(context, typeof consul === 'string' ? consul : undefined);
  const site = new Site();
  await site.boot(ADDRESSES, []);
  await startConsulSite(site, consul[0]!);
  const copyCounts: number[] = [];

  for (const block of readBlocks()) {
    const place = block.split('\n')[0]!;
    expect(Object.keys(MACHINES)).toContain(place);
    if (place === MOVE) await expectWaitForDrainedInstance(site, block);
    for (const machine of MACHINES[place]!) {
      const variables = machine === 'workstation' ? '' : exportConsulVariables();
      const output = await site.runWithJournal(machine, `${variables}\n${block}`);
      if (block.includes('--dry-run')) expect(output).toContain('would mirror 5 instances');
      if (place !== MOVE) continue;
      await expectAllCallsSucceed(site);
      const ids = await site.run(
        'workstation',
        'rollcall instances web -o name; rollcall instances orders -o name',
      );
      copyCounts.push(ids.split('consul-').length - 1);
      if (machine !== 'host1') continue;
      // A deploy must take the instance out of both registries before its port closes.
      await site.run(machine, 'systemctl stop orders; sleep 3; systemctl start orders');
      await expectAllCallsSucceed(site);
    }
    if (place !== STOP_CONSUL) continue;
    await expectAllCallsSucceed(site);
    await site.run('workstation', 'consul-on-rollcall kv put -flags 7 added later');
  }

  expect(copyCounts).toEqual([3, 1, 0, 2, 4, 5]);
  expect(await site.run('workstation', 'consul kv get -detailed added')).toMatch(/Flags +7\n/);
  for (const host of HOSTS) await site.run(host, 'systemctl stop rollcall');
  await expectAllCallsSucceed(site);
  const counts = await Promise.all(HOSTS.map((host) => site.run(host, 'grep -c @ calls.log')));
  process.stdout.write(`successful calls by host: ${counts.map(Number).join(', ')}\n`);
}, 900_000);
