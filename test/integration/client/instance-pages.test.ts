/** Listing a service whose instances do not fit in one page. */
import { expect, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('instances() returns all instances in registration order when they span several pages', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const total = 1_050;
  const ids = Array.from({ length: total }, (_, i) => `i${i}`);
  const registrations = await Promise.all(
    ids.map((id) => client.register('many', { port: 1, address: '10.0.0.1' }, { id })),
  );
  const { instances, revision } = await client.instances('many');
  expect(instances.map(({ id }) => id)).toEqual(ids);
  expect(revision).toBeGreaterThanOrEqual(registrations.at(-1)!.revision);
});
