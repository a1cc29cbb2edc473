/**
 * Tests one lock under cluster faults. The lock never has two holders, and the protected resource
 * sees increasing fencing tokens.
 */
import { expect, onTestFinished, test } from 'vitest';
import { createLock } from '../../../src/client/recipes/lock.js';
import { startTestCluster } from '../../../src/testing/index.js';
import {
  createRecipeDeps,
  FencedResource,
  waitForWaiterCount,
} from '../../support/client/recipes-setup.js';

test('a lock with 20 contenders never has two holders while members are killed, paused and partitioned', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const clients = Array.from({ length: 5 }, () => cluster.connect());
  const path = '/locks/contended';
  const resource = new FencedResource();
  const over = new AbortController();
  const contend = async (lock: ReturnType<typeof createLock>): Promise<void> => {
    while (!over.signal.aborted) {
      try {
        await lock.run(({ fencingToken, signal }) => resource.use(fencingToken, signal, 2), over);
      } catch (error) {
        if (!over.signal.aborted) throw error;
      }
    }
  };
  const hosts = clients.map((each) => createRecipeDeps(each));
  const contenders = Array.from({ length: 20 }, (_, i) => contend(createLock(hosts[i % 5]!, path)));
  const held = async (): Promise<number> => {
    const before = resource.acceptedCount;
    await expect
      .poll(() => resource.acceptedCount, { timeout: 10_000 })
      .toBeGreaterThan(before + 5);
    return resource.acceptedCount;
  };
  await held();
  const killed = await cluster.leader();
  await cluster.kill(killed);
  await held();
  await cluster.restart(killed);
  const paused = await cluster.leader();
  cluster.pause(paused);
  await held();
  cluster.resume(paused);
  cluster.isolate(await cluster.leader());
  await held();
  cluster.heal();
  await held();
  over.abort();
  await Promise.all(contenders);
  expect({ overlaps: resource.overlaps, refused: resource.rejectedCount }).toEqual({
    overlaps: 0,
    refused: 0,
  });
  await waitForWaiterCount(clients[0]!, path, 0);
});
