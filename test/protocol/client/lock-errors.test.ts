/** Tests that a lost lock, a held lock, an outage and a nested call each have their own error. */
import { once } from 'node:events';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { createLock } from '../../../src/client/recipes/lock.js';
import type { Time } from '../../../src/common/lib/environment.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { createRecipeDeps, waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const DEADLOCK = { code: 'INVALID_ARGUMENT', reason: 'DEADLOCK' };
const HELD = { code: 'TIMEOUT', reason: 'LOCK_HELD' };

let cluster: TestCluster;
let client: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});
afterAll(() => cluster.close());

test.each([1, 2])(
  'run rejects if its function returns after a loss, with limit %i',
  async (limit) => {
    const path = `/lost-${limit}`;
    const recipe = limit === 1 ? client.lock(path) : client.semaphore(path, { limit });
    const result = recipe.run(async ({ signal }) => {
      await Promise.all([once(signal, 'abort'), client.delete(path, { recursive: true })]);
    });
    await expect(result).rejects.toMatchObject({ code: 'NO_NODE', reason: 'LOCK_LOST' });
  },
);

test('a try-lock fails with LOCK_HELD for a held lock, and with UNAVAILABLE in an outage', async () => {
  await using _held = await client.lock('/held').acquire();
  await expect(client.lock('/held').acquire({ timeoutMs: 0 })).rejects.toMatchObject(HELD);
  const isolated = cluster.connect({ timeoutMs: 100 });
  cluster.isolateClient(isolated);
  onTestFinished(() => cluster.heal());
  const acquire = (timeoutMs: number) => isolated.lock('/free').acquire({ timeoutMs });
  await expect(acquire(0)).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  await expect(acquire(50)).rejects.toMatchObject({ code: 'TIMEOUT', reason: undefined });
});

test('a wait that times out behind a holder has the reason LOCK_HELD', async () => {
  await using _held = await client.lock('/busy').acquire();
  const readReason = () =>
    client
      .lock('/busy')
      .acquire({ timeoutMs: 100 })
      .catch(({ reason }) => reason);
  // A slow machine may not have read the queue in time.
  await expect.poll(readReason, { timeout: WAIT_TIMEOUT_MS }).toBe('LOCK_HELD');
});

const work = async () => 'done';

test.each<[string, (path: string) => Promise<unknown>]>([
  ['returned', (path) => client.lock(path).run(work)],
  ['awaited', async (path) => void (await client.lock(path).run(work))],
  ['in a helper', (path) => client.get('/').then(async () => client.lock(path).acquire())],
  ['one of several', (path) => Promise.all([client.get('/'), client.lock(path).run(work)])],
  ['under another lock', (path) => client.lock(`${path}-b`).run(() => client.lock(path).run(work))],
  ['for a permit', (path) => client.semaphore(path, { limit: 5 }).run(work)],
  ['periodic', (path) => client.lock(path).runOncePer(60_000, work).catch(rethrowAsDeadlock)],
])('a nested call that is %s fails without joining the queue', async (name, nest) => {
  const path = `/nested-${name.replaceAll(' ', '-')}`;
  await client.create(path);
  await expect(client.lock(path).run(() => nest(path))).rejects.toMatchObject(DEADLOCK);
  expect((await client.get(path))!.stat.createCount).toBe(1);
});

/** A call with a timeout fails as it would have at its end. */
function rethrowAsDeadlock(error: unknown): never {
  expect(error).toMatchObject(HELD);
  throw DEADLOCK;
}

test('nested calls get the permits that are left, and an election is not reentrant', async () => {
  const semaphore = client.semaphore('/permits', { limit: 2 });
  expect(await semaphore.run(() => semaphore.run(work))).toBe('done');
  const third = semaphore.run(() => semaphore.run(() => semaphore.run(work)));
  await expect(third).rejects.toMatchObject(DEADLOCK);
  const election = client.election('/elects');
  await expect(election.run(() => election.campaign(''))).rejects.toMatchObject(DEADLOCK);
});

test('a nested call that the function does not await gets the lock after it', async () => {
  const lock = client.lock('/detached');
  const calls: Promise<string>[] = [];
  await lock.run(async () => {
    calls.push(lock.run(work));
    setImmediate(async () => calls.push(client.lock('/other').run(() => lock.run(work))));
    await waitForWaiterCount(client, '/detached', 3);
  });
  expect(await Promise.all(calls)).toEqual(['done', 'done']);
});

test('a nested call that is awaited in a way that cannot be seen fails after a timeout', async () => {
  const time: Time = { ...systemTime, after: (_, run) => systemTime.after(20, run) };
  const lock = createLock({ ...createRecipeDeps(client, { timeoutMs: 30_000 }), time }, '/hidden');
  const result = lock.run(async () => {
    const nested = lock.run(work);
    nested.catch(() => undefined);
    await nested;
  });
  await expect(result).rejects.toMatchObject(DEADLOCK);
  expect(await client.lock('/hidden').run(work)).toBe('done');
});
