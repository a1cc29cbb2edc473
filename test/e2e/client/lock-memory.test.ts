/** Tests the memory of many waiters. The member runs in a process of its own, so it is not counted. */
import { expect, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { until } from '../../support/fault-injection/drill.js';
import { collectGarbage } from '../../support/runner/garbage-collection.js';

const WAITER_COUNT = 1_000;
const GROWTH_BYTES_MAX = 30 * 1024 * 1024;

function measureHeap(): number {
  collectGarbage();
  return process.memoryUsage().heapUsed;
}

test('1,000 waiters of a lock, a semaphore or an election need less than 30 MiB', async () => {
  const cluster = await ProcessCluster.start({ members: 1 });
  await using client = connect(cluster.endpoints);
  const recipes = [
    client.lock('/lock'),
    client.semaphore('/semaphore', { limit: 3 }),
    client.semaphore('/wide', { limit: 500 }),
    client.election('/election'),
  ];
  for (const recipe of recipes) {
    const before = measureHeap();
    const countNodes = async () => (await client.get(recipe.path))?.stat.childCount;
    const peak = until(async () => (await countNodes()) === WAITER_COUNT, 'all have joined')
      .then(() => until(() => client.describe().watches.every(({ isLive }) => isLive), 'all wait'))
      .then(measureHeap);
    await Promise.all(Array.from({ length: WAITER_COUNT }, () => recipe.run(() => peak)));
    expect((await peak) - before, recipe.path).toBeLessThan(GROWTH_BYTES_MAX);
  }
});
