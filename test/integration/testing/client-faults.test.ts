/** Tests the faults that a test cluster injects into its clients, and its access control. */
import { once } from 'node:events';
import { expect, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { listWaiters } from '../../support/client/recipes-setup.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { until } from '../../support/fault-injection/drill.js';

const TARGET = { address: '10.0.0.1', port: 80 };

test('a crashed client releases nothing, and its instance ends with the grace period', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const [client, observer] = [cluster.connect({ shutdownTimeoutMs: 600_000 }), cluster.connect()];
  await client.register('web', TARGET, { graceMs: 250 });
  const { signal } = await client.lock('/held').acquire();
  void client.lock('/hangs').run(() => new Promise(() => undefined));
  await until(async () => (await listWaiters(observer, '/hangs')).length === 1, 'the second lock');
  const causes: string[] = [];
  observer.watch('/services/web', { scope: 'children' }).subscribe((event) => {
    if (event.type === 'change') causes.push(...event.changes.map(({ cause }) => cause));
  });
  await observer.get('/');

  await cluster.crashClient(client);

  expect([client.state, signal.aborted]).toEqual(['CLOSED', true]);
  await until(() => causes.length > 0, 'the instance has ended');
  expect(causes).toEqual(['grace']);
  expect(await listWaiters(observer, '/held')).toHaveLength(1);
});

test('an isolated client loses its session by timeout while others work, and recovers', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const [client, observer] = [cluster.connect(), cluster.connect()];
  const session = await client.session({ timeoutMs: 2_000, graceMs: 250 });
  await session.create('/node');
  const deletion = new Promise((resolve) =>
    observer.watch('/node').subscribe((event) => {
      if (event.type === 'change') resolve(event.changes[0]!.cause);
    }),
  );
  await observer.get('/');

  cluster.isolateClient(client);

  await expect(client.get('/', { timeoutMs: 100 })).rejects.toMatchObject({ retryable: true });
  await expect(client.status({ timeoutMs: 100 })).rejects.toMatchObject({ retryable: true });
  await once(session.signal, 'abort');
  expect(await deletion).toBe('expiry');
  cluster.heal();
  expect(await client.get('/node')).toBeUndefined();
  expect((await client.status()).hasQuorum).toBe(true);
});

test('only clients of the cluster can be crashed or isolated', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  await using foreign = connect(cluster.endpoints);
  expect(() => cluster.isolateClient(foreign)).toThrow(errorWith('INVALID_ARGUMENT'));
  await expect(cluster.crashClient(foreign)).rejects.toEqual(errorWith('INVALID_ARGUMENT'));
});

test('with enforceTokens, a client may do only what its token allows', async () => {
  await using cluster = await startTestCluster({ members: 1, enforceTokens: true });
  const token = await cluster.createToken('orders');
  await cluster.createToken('orders');
  const orders = cluster.connect({ token });
  await orders.register('orders', TARGET);
  const me = await orders.group('/groups/orders/workers').join();
  await new Promise((resolve) => me.share(['a'], resolve));
  await expect(orders.register('billing', TARGET)).rejects.toEqual(errorWith('DENIED'));
  await expect(orders.group('/groups/billing/workers').join()).rejects.toEqual(errorWith('DENIED'));
  await expect(orders.lock('/locks/report').acquire()).rejects.toEqual(errorWith('DENIED'));
  await expect(cluster.connect().put('/config/orders/a', '')).rejects.toMatchObject({
    code: expect.stringMatching(/DENIED|UNAUTHENTICATED/),
  });
  await cluster.connect({ token: cluster.adminToken }).put('/config/billing/a', '');
});
