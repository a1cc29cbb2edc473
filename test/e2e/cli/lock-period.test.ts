/** Tests `rollcall lock --once-per`, and what `rollcall holders` shows of it. */
import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { useSingleMemberCluster } from '../../support/clusters/one-member.js';

const rig = useSingleMemberCluster();
const { processes } = rig;

const start = (options: string, script: string) =>
  processes.start('lock', ...options.split(' '), '--', 'sh', '-c', script);

async function run(options: string, script = 'echo ran') {
  const { code, out } = await processes.run(
    'lock',
    ...options.split(' '),
    '--',
    'sh',
    '-c',
    script,
  );
  return [code, out];
}

async function readLastRun(name: string) {
  const { out } = await processes.run('holders', name, '-o', 'json');
  return JSON.parse(out).find(({ kind }: { kind: string }) => kind === 'run');
}

it("the guide's cron line runs a short job on one of three machines", async () => {
  const guide = readFileSync(new URL('../../../docs/guides/locks.md', import.meta.url), 'utf8');
  const options = /cron .*`rollcall lock (.*) -- /.exec(guide)![1]!;
  const results = [...(await Promise.all([run(options), run(options)])), await run(options)];
  expect(results.toSorted()).toEqual([
    [0, ''],
    [0, ''],
    [0, 'ran\n'],
  ]);
  expect(await readLastRun('web/report')).toMatchObject({ state: 'succeeded', session: null });
});

it('a failed command passes on its exit code, is shown, and is repeated only on request', async () => {
  expect(await run('--once-per 30d fails', 'exit 7')).toEqual([7, '']);
  expect((await processes.run('holders', 'fails')).out).toMatch(
    /\/locks\/fails +last run +failed .* exit code 7 after /,
  );
  expect(await run('--once-per 30d fails')).toEqual([0, '']);
  expect(await run('--once-per 30d --retry-failed fails')).toEqual([0, 'ran\n']);
});

it('a run whose process is killed is shown as interrupted', async () => {
  const holder = start('--once-per 1h killed', 'echo mine; exec sleep 60');
  await holder.until(({ lines }) => lines.find((line) => line.includes('mine')));
  expect(await readLastRun('killed')).toMatchObject({ state: 'running', ended: null });
  expect(await run('--once-per 1h killed')).toEqual([0, '']);
  holder.kill('SIGKILL');
  await expect
    .poll(() => readLastRun('killed'), { timeout: 60_000, interval: 2_000 })
    .toMatchObject({ state: 'interrupted' });
});

it('a command that exits with 0 after SIGTERM is interrupted, and can be repeated', async () => {
  const holder = start('--once-per 1h stops', "trap 'exit 0' TERM; echo mine; sleep 60 & wait");
  await holder.until(({ lines }) => lines.find((line) => line.includes('mine')));
  holder.kill('SIGTERM');
  await expect
    .poll(() => readLastRun('stops'), { timeout: 10_000 })
    .toMatchObject({ state: 'interrupted' });
  expect(await run('--once-per 1h --retry-failed stops')).toEqual([0, 'ran\n']);
});

it('a caller gives up after one period if the lock stays held', async () => {
  await using _held = await rig.client.lock('/locks/hangs').acquire();
  expect(await run('--once-per 1s hangs')).toEqual([1, '']);
});

it.each(['--once-per 10ms a', '--once-per 1h --limit 2 a', '--retry-failed a'])(
  '`lock %s` is a usage error',
  async (options) => expect(await run(options)).toEqual([2, '']),
);
