/** A watched value while the cluster has no quorum. */
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('a watched value keeps its data and turns STALE without a quorum, then turns LIVE again', async () => {
  const cluster = await startTestCluster();
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  await client.put('/config/x', 'kept');
  await using value = await client.value('/config/x').ready();
  const states: string[] = [];
  using _subscription = value.subscribe((snapshot) => {
    states.push(`${snapshot.state} ${snapshot.value}`);
  });
  for (const { name } of cluster.members) cluster.pause(name);
  await expect.poll(() => value.state, { timeout: 10_000 }).toBe('STALE');
  expect(value.value).toBe('kept');
  expect(value.ageMs).toBeGreaterThan(1_000);
  for (const { name } of cluster.members) cluster.resume(name);
  await expect.poll(() => value.state, { timeout: 10_000 }).toBe('LIVE');
  expect(new Set(states)).toEqual(new Set(['LIVE kept', 'STALE kept']));
});
