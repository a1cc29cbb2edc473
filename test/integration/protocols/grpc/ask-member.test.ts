import { expect, test } from 'vitest';
import { startTestCluster } from '../../../../src/testing/index.js';

test('a status request forwarded to a hung member fails with UNAVAILABLE, and the forwarding member keeps serving', async () => {
  await using cluster = await startTestCluster({ members: 3 });
  const client = cluster.connect();
  await client.ready();
  const [asked, other] = cluster.members;
  cluster.pause(other!.name);
  const silent = client.status({ endpoint: asked!.endpoint, member: other!.name });
  await expect(silent).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const { name } = await client.status({ endpoint: asked!.endpoint });
  expect(name).toBe(asked!.name);
  cluster.resume(other!.name);
});
