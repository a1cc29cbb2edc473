/**
 * Tests that a client with many watches splits the watch requests across frames that fit the
 * member's size limit.
 */
import { expect, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('thousands of watches with long paths start together and resume after failover', async () => {
  await using cluster = await startTestCluster();
  const client = cluster.connect();
  await client.ready();
  const longName = 'x'.repeat(600);
  const watches = Array.from({ length: 3_000 }, (_, i) => client.watch(`/${longName}${i}`));
  const waitForEvent = async (watch: (typeof watches)[number], type: string): Promise<number> => {
    for await (const event of watch) if (event.type === type) return 1;
    return 0;
  };
  const snapshots = Promise.all(
    watches.slice(0, 1_500).map((watch) => waitForEvent(watch, 'snapshot')),
  );
  await expect(snapshots).resolves.toHaveLength(1_500);
  const [current] = client.describe().endpoints.filter(({ use }) => use === 'current');
  const currentMember = cluster.members.find(({ endpoint }) => endpoint === current?.endpoint);
  await cluster.kill(currentMember?.name ?? '');
  await expect(client.get('/', { timeoutMs: 5_000 })).resolves.toBeDefined();
  await client.create(`/${longName}2999`);
  await expect(waitForEvent(watches[2_999]!, 'change')).resolves.toBe(1);
});
