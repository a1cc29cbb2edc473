/**
 * Tests static registrations, which have no session, and what remains of one when the caller gets
 * no response.
 */
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const STATIC = { id: 'fixed', static: true, address: '10.0.0.1' };

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  await client.create('/warm');
  return { cluster, client, otherClient: cluster.connect() };
}

function pauseAll(cluster: TestCluster): () => void {
  for (const { name } of cluster.members) cluster.pause(name);
  return () => {
    for (const { name } of cluster.members) cluster.resume(name);
  };
}

const listIds = async (client: TestClient) =>
  (await client.instances('s')).instances.map(({ id }) => id);
type TestClient = ReturnType<TestCluster['connect']>;

test('a static registration is rolled back when register fails with an unknown outcome', async () => {
  const { cluster, client, otherClient } = await setUp();
  const resume = pauseAll(cluster);
  const registering = client.register('s', { port: 1 }, { ...STATIC, timeoutMs: 200 });
  await expect(registering).rejects.toMatchObject({ code: 'TIMEOUT', outcome: 'unknown' });
  resume();
  // When this write returns, the registration has been applied too, because it was sent earlier on
  // the same stream.
  await client.set('/warm', 'x');
  await client.close();
  expect(await listIds(otherClient)).toEqual([]);
  const departures = await until(async () => {
    const recorded = await otherClient.admin.departures('s');
    return recorded.length > 0 && recorded;
  }, 'the departure of the rolled-back instance is recorded');
  expect(departures[0]).toMatchObject({ id: 'fixed', reason: 'deregistered' });
});

test('rolling back a static registration does not remove an instance that another client has registered since', async () => {
  const { cluster, client, otherClient } = await setUp();
  const resume = pauseAll(cluster);
  const registering = client.register('s', { port: 1 }, { ...STATIC, timeoutMs: 200 });
  await expect(registering).rejects.toMatchObject({ outcome: 'unknown' });
  const otherRegistration = otherClient.register('s', { port: 2 }, { ...STATIC, takeover: true });
  resume();
  await otherRegistration;
  await client.close();
  const { instances } = await otherClient.instances('s');
  expect(instances.map(({ port }) => port)).toEqual([2]);
});

test('closing a static registration fails as retryable while the cluster hangs, and succeeds on retry', async () => {
  const { cluster, client, otherClient } = await setUp();
  const registration = await client.register('s', { port: 1 }, STATIC);
  const resume = pauseAll(cluster);
  // Closing a static registration waits for confirmation, so the pause lasts longer than both the
  // client's timeout for a silent member and the shorter wait used to close a registration that has
  // a session.
  await expect(registration.close()).rejects.toMatchObject({ retryable: true });
  expect(registration.state).toBe('REGISTERED');
  expect(registration.signal.aborted).toBe(false);
  resume();
  await registration.close();
  expect(registration.state).toBe('CLOSED');
  expect(await listIds(otherClient)).toEqual([]);
});
