/**
 * Tests that a client that loses a permission also loses whatever it held through it, over any
 * protocol, and recovers automatically when the permission is restored.
 */
import { createHash } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { errorWith } from '../../support/assertions/errors.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';
import {
  auth,
  create,
  ZooKeeperWireClient,
} from '../../support/protocols/zookeeper/wire-client.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const EPHEMERAL = 1;
const SERVER_ADDRESS = { address: '10.0.0.1', port: 80 };

async function setUp() {
  const cluster = await startTestCluster({ members: 1, zookeeper: true });
  onTestFinished(() => cluster.close());
  const { access } = cluster.connect().admin;
  const token = await access.createToken('ann', { roles: ['admin'] });
  const adminClient = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS });
  await access.setRole('web', ['register web']);
  const serverToken = await access.createToken('web', { roles: ['web'] });
  const hash = createHash('sha1').update('web:secret').digest('base64');
  const user = `digest:web:${hash}`;
  await access.setRoles(user, ['web', 'caller']);
  await adminClient.admin.access.setMode('enforce');
  // After an RBAC change, the member disconnects unauthenticated clients once. Wait for that to
  // happen.
  const anonymousConnection = await ZooKeeperWireClient.begin(cluster.members[0]!.zookeeper);
  await adminClient.admin.access.setMode('enforce');
  await anonymousConnection.ended();
  const listIds = async () =>
    (await adminClient.instances('web')).instances.map(({ id }) => id).sort();
  const waitForIds = (...expectedIds: string[]) =>
    until(
      async () => String(await listIds()) === String(expectedIds),
      `${expectedIds} in the catalog`,
    );
  return { cluster, adminClient, serverToken, user, waitForIds };
}

test('a server that loses its role is deregistered, and registers again automatically when the role is restored', async () => {
  const { cluster, adminClient, serverToken, waitForIds } = await setUp();
  const client = cluster.connect({ token: serverToken, timeoutMs: WAIT_TIMEOUT_MS });
  const registration = await client.register('web', SERVER_ADDRESS, { id: 'a' });
  await waitForIds('a');
  await adminClient.admin.access.setRoles('token:web', ['caller'], { allowDeregistrations: true });
  await waitForIds();
  const departures = await adminClient.admin.departures('web');
  expect(departures).toMatchObject([{ reason: 'revoked' }]);
  await until(() => registration.state === 'REGISTERING', 'the client keeps retrying');
  await adminClient.admin.access.setRoles('token:web', ['web']);
  await waitForIds('a');
});

test('a server registered over the ZooKeeper protocol is deregistered when it loses its role, despite a live session', async () => {
  const { cluster, adminClient, user, waitForIds } = await setUp();
  const connection = await ZooKeeperWireClient.begin(cluster.members[0]!.zookeeper);
  onTestFinished(() => connection.close());
  await connection.do(...auth('digest', 'web:secret'));
  for (const path of ['/services', '/services/web']) await connection.do(...create(path));
  const { code } = await connection.do(
    ...create('/services/web/b', JSON.stringify(SERVER_ADDRESS), EPHEMERAL),
  );
  expect(code).toBe(0);
  await waitForIds('b');
  await adminClient.admin.access.setRoles(user, ['caller'], { allowDeregistrations: true });
  await waitForIds();
});

test('a discovery without read permission reports DENIED, and loads the instances once permission is granted', async () => {
  const { cluster, adminClient, serverToken } = await setUp();
  await adminClient.register('db', SERVER_ADDRESS, { id: 'a' });
  await using db = cluster
    .connect({ token: serverToken, timeoutMs: WAIT_TIMEOUT_MS })
    .discover('db');
  await expect(db.ready()).rejects.toMatchObject({ code: 'DENIED' });
  expect(() => db.pick()).toThrow(errorWith('NO_INSTANCE', 'DENIED', 'read db'));
  await adminClient.admin.access.setRole('web', ['register web', 'read db']);
  await expect
    .poll(() => db.instances.map(({ id }) => id), { timeout: WAIT_TIMEOUT_MS })
    .toEqual(['a']);
  expect((await db.ready()).pick().id).toBe('a');
});

test('`client.value()` reports DENIED for a node that the client may not read, and loads the value once permission is granted', async () => {
  const { cluster, adminClient, serverToken } = await setUp();
  await adminClient.create('/config/limits', '1', { parents: true });
  const client = cluster.connect({ token: serverToken, timeoutMs: WAIT_TIMEOUT_MS });
  await using limits = client.value('/config/limits');
  await expect(limits.ready()).rejects.toMatchObject({ code: 'DENIED' });
  expect([limits.state, limits.error?.code]).toEqual(['PENDING', 'DENIED']);
  await adminClient.admin.access.setRole('web', ['register web', 'read /config']);
  await expect.poll(() => limits.value, { timeout: WAIT_TIMEOUT_MS }).toBe('1');
  expect([limits.state, limits.error]).toEqual(['LIVE', undefined]);
});

test('a lock waiter that loses permission rejoins the queue when it is restored, and then acquires the lock', async () => {
  const { cluster, adminClient } = await setUp();
  const { access } = adminClient.admin;
  await access.setRole('worker', ['read /locks', 'write /locks']);
  const token = await access.createToken('worker', { roles: ['worker'] });
  const held = await adminClient.lock('/locks/a').acquire();
  const lock = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS }).lock('/locks/a');
  const pendingAcquire = lock.acquire();
  await until(
    async () => (await adminClient.list('/locks/a')).nodes.length === 2,
    'the waiter is in the queue',
  );
  await access.setRoles('token:worker', ['caller'], { allowDeregistrations: true });
  await until(() => lock.error?.code === 'DENIED', 'the waiter reports DENIED');
  await access.setRoles('token:worker', ['worker']);
  await until(() => lock.error === undefined, 'the waiter has access again');
  await held.release();
  await (await pendingAcquire).release();
});

test('election candidates and observers that are denied at first proceed once permission is granted', async () => {
  const { cluster, adminClient } = await setUp();
  const { access } = adminClient.admin;
  await access.setRole('worker', ['read db']);
  const token = await access.createToken('worker', { roles: ['worker'] });
  const client = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS });
  const [election, observedElection] = [client.election('/locks/e'), client.election('/locks/e')];
  const leaders: string[] = [];
  const observerTask = (async () => {
    for await (const leader of observedElection.observe()) leaders.push(String(leader?.value));
  })();
  const runResult = election.run(async () => 'done', { value: 'worker' });
  await until(() => election.error?.code === 'DENIED', 'the candidate reports DENIED');
  await until(() => observedElection.error?.code === 'DENIED', 'the observer reports DENIED');
  await access.setRole('worker', ['read /locks', 'write /locks']);
  expect(await runResult).toBe('done');
  await until(() => leaders.length > 0, 'the observer sees the leader');
  expect([election.error, observedElection.error]).toEqual([undefined, undefined]);
  await client.close();
  await observerTask.catch(() => undefined);
});

test('replacing a server’s token deregisters it after the grace period instead of the session timeout', async () => {
  const { cluster, adminClient, serverToken, waitForIds } = await setUp();
  const client = cluster.connect({ token: serverToken, timeoutMs: WAIT_TIMEOUT_MS });
  await client.register('web', SERVER_ADDRESS, {
    id: 'a',
    sessionTimeoutMs: 600_000,
    graceMs: 500,
  });
  await waitForIds('a');
  await adminClient.admin.access.createToken('web', { roles: ['web'] });
  await waitForIds();
  expect(await adminClient.admin.departures('web')).toMatchObject([{ reason: 'disconnected' }]);
});

test('a rotated token stays valid for the overlap period, and one replaced without overlap is rejected immediately', async () => {
  const { cluster, adminClient, serverToken, waitForIds } = await setUp();
  const { access } = adminClient.admin;
  const client = cluster.connect({ token: serverToken, timeoutMs: WAIT_TIMEOUT_MS });
  const registration = await client.register('web', SERVER_ADDRESS, {
    id: 'a',
    sessionTimeoutMs: 2_000,
  });
  const newToken = await access.createToken('web', { roles: ['web'], overlapMs: 3_600_000 });
  for (const token of [serverToken, newToken]) {
    const otherClient = cluster.connect({ token, timeoutMs: WAIT_TIMEOUT_MS });
    await (await otherClient.register('web', SERVER_ADDRESS, { id: 'b' })).close();
  }
  expect(registration.state).toBe('REGISTERED');
  await access.createToken('web', { roles: ['web'] });
  await expect(cluster.connect({ token: newToken }).status()).rejects.toMatchObject({
    code: 'UNAUTHENTICATED',
  });
  await waitForIds();
});
