/**
 * Tests one lock under cluster faults. The lock never has two holders, and the protected resource
 * sees increasing fencing tokens.
 */
import { expect, onTestFinished, test } from 'vitest';
import { createLock } from '../../../src/client/recipes/lock.js';
import {
  createRecipeDeps,
  FencedResource,
  waitForWaiterCount,
} from '../../support/client/recipes-setup.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('a lock with 20 contenders never has two holders while members are killed, paused and partitioned', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const clients = Array.from({ length: 5 }, () => cluster.connect());
  const path = '/locks/contended';
  const resource = new FencedResource();
  const controller = new AbortController();
  const contend = async (lock: ReturnType<typeof createLock>): Promise<void> => {
    while (!controller.signal.aborted) {
      try {
        await lock.run(
          ({ fencingToken, signal }) => resource.use(fencingToken, signal, 2),
          controller,
        );
      } catch (error) {
        if (!controller.signal.aborted) throw error;
      }
    }
  };
  const lockDeps = clients.map((client) => createRecipeDeps(client));
  const contenders = Array.from({ length: 20 }, (_, i) =>
    contend(createLock(lockDeps[i % 5]!, path)),
  );
  const waitForMoreGrants = async (): Promise<number> => {
    const initialGrants = resource.acceptedCount;
    await expect
      .poll(() => resource.acceptedCount, { timeout: 10_000 })
      .toBeGreaterThan(initialGrants + 5);
    return resource.acceptedCount;
  };
  await waitForMoreGrants();
  const killedMember = await cluster.leader();
  await cluster.kill(killedMember);
  await waitForMoreGrants();
  await cluster.restart(killedMember);
  const pausedMember = await cluster.leader();
  cluster.pause(pausedMember);
  await waitForMoreGrants();
  cluster.resume(pausedMember);
  cluster.isolate(await cluster.leader());
  await waitForMoreGrants();
  cluster.heal();
  await waitForMoreGrants();
  controller.abort();
  await Promise.all(contenders);
  expect({ overlaps: resource.overlaps, refused: resource.rejectedCount }).toEqual({
    overlaps: 0,
    refused: 0,
  });
  await waitForWaiterCount(clients[0]!, path, 0);
});
