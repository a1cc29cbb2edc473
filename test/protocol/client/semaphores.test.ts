/** Tests the semaphore recipe on a real cluster. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client, Permit } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { listWaiters, waitForWaiterCount } from '../../support/client/recipes-setup.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';

let cluster: TestCluster;
let clients: Client[];
beforeAll(async () => {
  cluster = await startTestCluster();
  clients = Array.from({ length: 4 }, () => connect(cluster.endpoints));
});
afterAll(async () => {
  await Promise.all(clients.map((client) => client.close()));
  await cluster.close();
});

const semaphoresAt = (path: string) =>
  clients.map((client) => client.semaphore(path, { limit: 2 }));

test('a semaphore grants permits in queue order when any permit is released, and permits have no fencing token', async () => {
  const [a, b, c, d] = semaphoresAt('/semaphores/render');
  const [first, second] = [await a!.acquire(), await b!.acquire()];
  expect(first).not.toHaveProperty('fencingToken');
  const order: string[] = [];
  const recordGrant = (name: string) => (permit: Permit) => {
    order.push(name);
    return permit;
  };
  const third = c!.acquire().then(recordGrant('c'));
  await waitForWaiterCount(clients[0]!, '/semaphores/render', 3);
  const fourth = d!.acquire().then(recordGrant('d'));
  await waitForWaiterCount(clients[0]!, '/semaphores/render', 4);
  await expect(a!.acquire({ timeoutMs: 0 })).rejects.toMatchObject({ code: 'TIMEOUT' });
  // Release the oldest permit. The waiters must notice, although that permit is not directly ahead
  // of them in the queue.
  await first.release();
  const permit = await third;
  expect(order).toEqual(['c']);
  await second.release();
  await (await fourth).release();
  await permit.release();
  expect(order).toEqual(['c', 'd']);
  expect(await listWaiters(clients[0]!, '/semaphores/render')).toEqual([]);
});

test('while the limit changes, no call fails, and no holder has more company than its limit', async () => {
  const path = '/semaphores/odd';
  const [old, raised] = [2, 30].map((limit, i) => clients[i]!.semaphore(path, { limit }));
  const noWait = { timeoutMs: 0 };
  const oldPermit = await old!.acquire();
  const second = await raised!.acquire(noWait);
  await expect(raised!.acquire(noWait)).rejects.toEqual(errorWith('TIMEOUT'));
  const waiting = [raised!.acquire(), raised!.acquire()];
  await oldPermit.release();
  const permits = [second, ...(await Promise.all(waiting))];
  await expect(old!.acquire(noWait)).rejects.toEqual(errorWith('TIMEOUT'));
  const exclusive = clients[2]!.lock(path).acquire();
  await Promise.all(permits.map((permit) => permit.release()));
  await using _lock = await exclusive;
  await expect(raised!.acquire(noWait)).rejects.toEqual(errorWith('TIMEOUT'));
});

test('a semaphore acquire with timeoutMs 0 takes a free permit', async () => {
  const noWait = { timeoutMs: 0 };
  const [a, b, c] = semaphoresAt('/semaphores/now');
  await using _first = await a!.acquire(noWait);
  await using _second = await b!.acquire(noWait);
  await expect(c!.acquire(noWait)).rejects.toMatchObject({ code: 'TIMEOUT' });
});

test.each([0, -1, 1.5, 1001, '3'])('the semaphore limit %j is rejected as invalid', (limit) => {
  const createInvalid = () =>
    clients[0]!.semaphore('/semaphores/wrong', { limit: limit as number });
  expect(createInvalid).toThrow(errorWith('INVALID_ARGUMENT', 'limit', '1000'));
});
