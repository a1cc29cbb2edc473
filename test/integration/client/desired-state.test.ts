/** Tests that a registration's health reaches the catalog, whatever else happens to its fields. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { Client, DesiredInstance, RegisterOptions } from '../../../src/client/index.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';

const TARGET = { address: '10.0.0.1', port: 80 };
const LARGE_TAGS = { a: 'x'.repeat(250), b: 'x'.repeat(250) };
const OVER_QUOTA = errorWith('QUOTA_EXCEEDED');

let cluster: TestCluster;
let operator: Client;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  operator = cluster.connect();
});
afterAll(() => cluster.close());

async function register(service: string, options: RegisterOptions = {}) {
  const client = cluster.connect();
  onTestFinished(() => client.close());
  const registration = await client.register(service, TARGET, { id: 'a', ...options });
  const read = async () => (await operator.instances(service)).instances[0];
  return { registration, read };
}

async function registerWithQuota(service: string) {
  const registered = await register(service);
  await operator.admin.setQuota(`/services/${service}`, { maxBytes: 400 });
  return registered;
}

test.each(['DOWN', 'DRAINING'] as const)(
  'the state %s is written although the cluster rejects the fields',
  async (state) => {
    const { registration, read } = await registerWithQuota(state.toLowerCase());
    await expect(registration.update({ ...TARGET, tags: LARGE_TAGS })).rejects.toEqual(OVER_QUOTA);
    await registration.setState(state);
    expect(await read()).toMatchObject({ state, tags: {} });
  },
);

test('a change of state succeeds beside a rejected change of the same tick', async () => {
  const { registration, read } = await registerWithQuota('same-tick');
  const down = registration.setState('DOWN');
  await expect(registration.set({ tags: LARGE_TAGS })).rejects.toEqual(OVER_QUOTA);
  await down;
  expect(await read()).toMatchObject({ state: 'DOWN' });
});

test('after a lost session, an instance whose new fields are rejected returns with the old ones', async () => {
  const proxy = await FaultProxy.start({ target: cluster.endpoints[0]! });
  onTestFinished(() => proxy.close());
  await using client = connect(proxy.address, { learnMembers: false });
  const options = { id: 'a', sessionTimeoutMs: 2_000 };
  const registration = await client.register('lost', TARGET, options);
  await operator.admin.setQuota('/services/lost', { maxBytes: 400 });
  await expect(registration.update({ ...TARGET, tags: LARGE_TAGS })).rejects.toEqual(OVER_QUOTA);
  const countInstances = async () => (await operator.instances('lost')).instances.length;
  proxy.refuse();
  proxy.closeConnections('reset');
  await expect.poll(countInstances).toBe(0);
  proxy.heal();
  await expect.poll(countInstances).toBe(1);
  await expect.poll(() => registration.error).toEqual(OVER_QUOTA);
  expect(registration.state).toBe('REGISTERED');
});

test('repeating a state restores it after another client has changed the instance', async () => {
  const { registration, read } = await register('edited');
  const { data } = (await operator.get('/services/edited/a'))!;
  await registration.setState('DOWN');
  await operator.set('/services/edited/a', data);
  await expect.poll(() => registration.instance.state).toBe('UP');
  await registration.setState('DOWN');
  expect(await read()).toMatchObject({ state: 'DOWN' });
});

test.each([undefined, 0, 65_536])('an update with the port %s changes nothing', async (port) => {
  const { registration, read } = await register(`port-${port}`);
  const update = registration.update({ ...TARGET, port } as DesiredInstance);
  await expect(update).rejects.toEqual(errorWith('INVALID_ARGUMENT'));
  await registration.set({ weight: 9 });
  expect(await read()).toMatchObject({ ...TARGET, weight: 9 });
});

test('an update keeps the result of a periodic check', async () => {
  const checks = [{ id: 'db', probe: () => Promise.reject(new Error('no database')) }];
  const { registration, read } = await register('probed', { checks });
  await expect.poll(async () => (await read())?.checks).toMatchObject([{ status: 'critical' }]);
  await registration.update({ ...TARGET, checks: [] });
  expect(await read()).toMatchObject({ state: 'DOWN', checks: [{ id: 'db' }] });
});

test('ready() stops waiting when its timeout passes or its signal aborts', async () => {
  await register('taken');
  const options = { id: 'a', retry: 'always' } as const;
  await using client = cluster.connect();
  const registration = await client.register('taken', { ...TARGET, port: 81 }, options);
  await expect(registration.ready({ timeoutMs: 1 })).rejects.toEqual(errorWith('TIMEOUT'));
  await expect(registration.ready({ signal: AbortSignal.abort() })).rejects.toEqual(
    errorWith('ABORTED'),
  );
});
