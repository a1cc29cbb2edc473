/**
 * Tests counting the clients that watch a service. The SDK asks every member and waits at most one
 * second for each.
 */
import { expect, test } from 'vitest';
import { startTestCluster } from '../../../src/testing/index.js';

test('admin.service counts the subscribers of a service across all members', async () => {
  await using cluster = await startTestCluster();
  const client = cluster.connect();
  const service = 'web';
  await client.register(service, { port: 1 });
  for (const endpoint of cluster.endpoints) {
    const other = cluster.connect({ learnMembers: false, label: endpoint });
    await other.discover(service).ready();
  }
  expect((await client.admin.service(service)).subscribers).toBeGreaterThanOrEqual(3);
  expect(await client.admin.service('none')).toMatchObject({
    exists: false,
    subscribers: 0,
  });
});
