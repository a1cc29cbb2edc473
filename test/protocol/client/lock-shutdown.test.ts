/** Tests that closing a client never passes a lock on while its function runs. */
import { once } from 'node:events';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { listWaiters, waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';

let cluster: TestCluster;
let observer: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  observer = cluster.connect();
});
afterAll(() => cluster.close());

type Work = (held: { signal: AbortSignal }) => Promise<unknown>;
const RECIPES: Record<string, (client: Client, path: string, fn: Work) => Promise<unknown>> = {
  lock: (client, path, fn) => client.lock(path).run(fn),
  semaphore: (client, path, fn) => client.semaphore(path, { limit: 1 }).run(fn),
  election: (client, path, fn) => client.election(path).run(fn),
};

/** Starts `run`, and resolves once its function has been called. */
function start(recipe: string, client: Client, path: string, fn: Work) {
  return new Promise<{ outcome: Promise<unknown> }>((resolve) => {
    const outcome = RECIPES[recipe]!(client, path, (held) => {
      resolve({ outcome });
      return fn(held);
    }).catch(({ code }) => code);
  });
}

test.each([
  ['lock', 'done'],
  ['semaphore', 'done'],
  ['election', 'CLOSED'],
])('close() aborts the function of a %s, and releases after it', async (recipe, result) => {
  const [client, path] = [cluster.connect(), `/${recipe}`];
  const steps: unknown[] = [];
  const { outcome } = await start(recipe, client, path, async ({ signal }) => {
    await once(signal, 'abort');
    await client.put(`/last-write-${recipe}`, '');
    steps.push(signal.reason.code, (await listWaiters(observer, path)).length);
    return 'done';
  });
  const next = RECIPES[recipe]!(observer, path, async () => steps.push('next'));
  await waitForWaiterCount(observer, path, 2);
  await client.close();
  await next;
  expect([...steps, await outcome]).toEqual(['CLOSED', 2, 'next', result]);
});

test('close() returns without releasing the lock of a function that outlasts the deadline', async () => {
  const client = cluster.connect({ shutdownTimeoutMs: 20 });
  await start('lock', client, '/outlasts', () => new Promise(() => undefined));
  await start('lock', client, '/returns', ({ signal }) => once(signal, 'abort'));
  await client.close();
  expect(client.state).toBe('CLOSED');
  await waitForWaiterCount(observer, '/returns', 0);
  expect(await listWaiters(observer, '/outlasts')).toHaveLength(1);
});

test('a function that outlasts the deadline keeps its session, and releases when it returns', async () => {
  const client = cluster.connect({ shutdownTimeoutMs: 20 });
  const step = Promise.withResolvers<string>();
  const { outcome } = await start('lock', client, '/late', () => step.promise);
  await client.close();
  await expect(client.get('/')).rejects.toEqual(errorWith('CLOSED'));
  expect(client.describe().sessions).toContainEqual(
    expect.objectContaining({ state: 'CONNECTED' }),
  );
  step.resolve('done');
  expect(await outcome).toBe('done');
  expect(await listWaiters(observer, '/late')).toEqual([]);
});

test('close() inside the function does not wait for it, and does not release under it', async () => {
  const client = cluster.connect({ shutdownTimeoutMs: 600_000 });
  const waiterCount = await client.lock('/inside').run(async ({ signal }) => {
    await client.get('/');
    await client.close();
    expect(signal.aborted).toBe(true);
    return (await listWaiters(observer, '/inside')).length;
  });
  expect([waiterCount, client.state]).toEqual([1, 'CLOSED']);
  expect(await listWaiters(observer, '/inside')).toEqual([]);
});

test('close() rejects a nested waiter at once, and other waiters only after the functions', async () => {
  const client = cluster.connect({ shutdownTimeoutMs: 600_000 });
  await using _held = await observer.lock('/taken').acquire();
  const steps: string[] = [];
  const wait = (name: string) =>
    client
      .lock('/taken')
      .acquire()
      .catch(({ code }) => steps.push(`${name} ${code}`));
  const outside = wait('outside');
  await start('lock', client, '/outer', async () => {
    await wait('nested');
    await waitForWaiterCount(observer, '/taken', 1);
    steps.push('returned');
  });
  await waitForWaiterCount(observer, '/taken', 3);
  await Promise.all([client.close(), outside]);
  expect(steps).toEqual(['nested CLOSED', 'returned', 'outside CLOSED']);
  await expect(client.lock('/taken').acquire()).rejects.toEqual(errorWith('CLOSED'));
});

test('createEphemeral in the transaction of a session ends with it, and create does not', async () => {
  const session = await observer.session();
  await session.transact((t) => t.create('/stays').createEphemeral('/ends', 'x'));
  expect((await observer.get('/ends'))!.stat.owner).toBe(session.id);
  await session.close();
  expect([await observer.get('/ends'), (await observer.get('/stays'))?.stat.kind]).toEqual([
    undefined,
    'persistent',
  ]);
  // @ts-expect-error: only the transaction of a session has the method.
  const withoutSession = observer.transact((t) => t.createEphemeral('/ends'));
  await expect(withoutSession).rejects.toEqual(errorWith('NO_SESSION'));
});
