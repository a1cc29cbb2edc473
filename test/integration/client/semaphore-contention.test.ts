/** A semaphore enforces its limit under contention. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('a contended semaphore never exceeds its limit, and every waiter eventually acquires it', async () => {
  await using cluster = await startTestCluster();
  const clients = Array.from({ length: 4 }, () => cluster.connect());
  let [activeHolders, maxHolders, completedRuns] = [0, 0, 0];
  const work = async (client: Client) => {
    for (let i = 0; i < 5; i++)
      await client.semaphore('/semaphores/busy', { limit: 3 }).run(async ({ signal }) => {
        maxHolders = Math.max(maxHolders, ++activeHolders);
        await sleep(5);
        activeHolders--;
        completedRuns++;
        expect(signal.aborted).toBe(false);
      });
  };
  await Promise.all([...clients, ...clients].map(work));
  expect(maxHolders).toBeLessThanOrEqual(3);
  expect([activeHolders, completedRuns]).toEqual([0, 40]);
});
