/** Tests `Lock.runOncePer`, and how `rollcall holders` shows its runs. */
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client, RunOncePerOptions } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';

const HOUR = 3_600_000;
const SKIPPED = { ran: false };

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

const runJob = (path: string, options?: RunOncePerOptions) =>
  client.lock(path).runOncePer(HOUR, async () => 'value', options);

async function readLastRun(path: string) {
  return (await client.admin.queues({ path })).queues[0]!.lastRun;
}

/** Moves the record into the past, as if that much time had passed. */
async function age(path: string, ms: number): Promise<void> {
  const node = (await client.get(`${path}/_last-run`))!;
  const record = JSON.parse(String(node.data));
  record.scheduledAt -= ms;
  record.requestedAt -= ms;
  await client.set(node.path, JSON.stringify(record));
}

/** Starts a run in a client of its own, which lasts until the test ends it or its signal aborts. */
async function startLongRun(path: string) {
  const runner = cluster.connect({ label: 'runner' });
  const [started, ended] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
  const outcome = runner
    .lock(path)
    .runOncePer(HOUR, ({ signal }) => {
      started.resolve();
      return Promise.race([ended.promise, once(signal, 'abort')]);
    })
    .catch((error) => error);
  await started.promise;
  return { runner, outcome, end: ended.resolve, fail: ended.reject };
}

type LongRun = Awaited<ReturnType<typeof startLongRun>>;
const revokeSession = ({ runner }: LongRun) =>
  client.admin.revokeSession(runner.describe().sessions[0]!.id);

test('of many callers in a period, one runs the job, and one node records it', async () => {
  const locks = [client, client, cluster.connect(), cluster.connect()].map((it) =>
    it.lock('/many'),
  );
  for (let period = 0; period < 3; period++) {
    const results = await Promise.all(locks.map((lock) => lock.runOncePer(HOUR, async () => 7)));
    expect(results.filter(({ ran }) => ran)).toEqual([{ ran: true, value: 7 }]);
    expect(await runJob('/many')).toEqual(SKIPPED);
    await age('/many', HOUR);
  }
  await waitForWaiterCount(client, '/many', 1);
  expect(await readLastRun('/many')).toMatchObject({ state: 'succeeded', error: '' });
});

test('a caller of the same period does not wait for a running job', async () => {
  const { end, outcome } = await startLongRun('/running');
  expect(await runJob('/running')).toEqual(SKIPPED);
  expect(await readLastRun('/running')).toMatchObject({ state: 'running', client: 'runner' });
  end();
  expect(await outcome).toEqual({ ran: true });
});

test('a job that outlasts its period delays the next run, which happens once', async () => {
  const run = await startLongRun('/long');
  await age('/long', HOUR);
  await expect(runJob('/long', { timeoutMs: 0 })).rejects.toMatchObject({ reason: 'LOCK_HELD' });
  const results = Promise.all([runJob('/long'), runJob('/long')]);
  await waitForWaiterCount(client, '/long', 4);
  // The job's own end would restore the record's real age.
  await revokeSession(run);
  expect(await results).toEqual([{ ran: true, value: 'value' }, SKIPPED]);
});

test('a plain holder of the lock delays the run, and does not use up the period', async () => {
  const held = await client.lock('/plain').acquire();
  const result = runJob('/plain');
  await waitForWaiterCount(client, '/plain', 2);
  await held.release();
  expect(await result).toMatchObject({ ran: true });
});

test.each<[string, (run: LongRun) => unknown, object, object]>([
  [
    'fails',
    ({ fail }) => fail(new RangeError('a password')),
    { message: 'a password' },
    { state: 'failed', error: 'RangeError' },
  ],
  ['loses its session', revokeSession, { reason: 'LOCK_LOST' }, { state: 'interrupted' }],
  ['is closed', ({ runner }) => runner.close(), { ran: true }, { state: 'interrupted' }],
])('a job that %s is repeated only with retryFailed', async (name, stop, outcome, lastRun) => {
  const path = `/${name.replaceAll(' ', '-')}`;
  const run = await startLongRun(path);
  await stop(run);
  expect(await run.outcome).toMatchObject(outcome);
  expect(await readLastRun(path)).toMatchObject(lastRun);
  expect(await runJob(path)).toEqual(SKIPPED);
  expect(await runJob(path, { retryFailed: true })).toMatchObject({ ran: true });
  expect(await runJob(path, { retryFailed: true })).toEqual(SKIPPED);
});

test.each([true, false])('with retryFailed, a caller stands by (failure: %s)', async (ran) => {
  const path = `/standby-${ran}`;
  const { end, fail } = await startLongRun(path);
  const result = runJob(path, { retryFailed: true });
  await waitForWaiterCount(client, path, 3);
  if (ran) fail(new Error('failed'));
  else end();
  expect(await result).toMatchObject({ ran });
});

test('deleting or overwriting the record lets the job run again', async () => {
  await runJob('/reset');
  await client.delete('/reset/_last-run');
  expect(await runJob('/reset')).toMatchObject({ ran: true });
  await client.set('/reset/_last-run', 'by hand');
  expect(await runJob('/reset')).toMatchObject({ ran: true });
});

test("the caller's abort is no skip", async () => {
  const signal = AbortSignal.abort();
  await expect(runJob('/aborted', { signal })).rejects.toEqual(errorWith('ABORTED'));
});

test.each([
  [999, {}],
  ['1h', {}],
  [Number.NaN, {}],
  [HOUR, { retryFailed: 1 }],
  [HOUR, { retry: true }],
  [HOUR, { timeoutMs: -1 }],
])('the period %j with the options %j is invalid', async (periodMs, options) => {
  const result = client
    .lock('/invalid')
    .runOncePer(periodMs as number, async () => 0, options as object);
  await expect(result).rejects.toEqual(errorWith('INVALID_ARGUMENT'));
});
