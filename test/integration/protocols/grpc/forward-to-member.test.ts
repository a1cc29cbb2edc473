import { expect, test } from 'vitest';
import { startTestCluster } from '../../../support/clusters/in-process.js';

test('a status request forwarded to a hung member fails with UNAVAILABLE, and the forwarding member keeps serving', async () => {
  await using cluster = await startTestCluster({ members: 3 });
  const client = cluster.connect();
  await client.ready();
  const [entryMember, pausedMember] = cluster.members;
  cluster.pause(pausedMember!.name);
  const forwardedStatus = client.status({
    endpoint: entryMember!.endpoint,
    member: pausedMember!.name,
  });
  await expect(forwardedStatus).rejects.toMatchObject({ code: 'UNAVAILABLE' });
  const { name } = await client.status({ endpoint: entryMember!.endpoint });
  expect(name).toBe(entryMember!.name);
  cluster.resume(pausedMember!.name);
});
