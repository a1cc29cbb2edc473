/** Tests that every loss and return of a right to read reaches open watches (guarantee W11). */
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { FORCE, startRevocationCluster } from '../../support/revocation/cluster.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const CLOSED = [{ scheme: 'ip', id: '192.0.2.1', permissions: 31 }];
const OPEN = [{ scheme: 'world', id: 'anyone', permissions: 31 }];

async function start() {
  const cluster = await startRevocationCluster();
  const token = await cluster.access.createToken('shop', { roles: ['app'] });
  await cluster.enforce();
  const options = { token, learnMembers: false, logger: NOOP_LOGGER };
  const client = connect(cluster.listeners.grpc, options);
  onTestFinished(() => client.close());
  const register = (service: string, id: string) =>
    cluster.admin.register(service, { address: '10.0.0.1', port: 80 }, { id, static: true });
  const poll = (read: () => unknown) =>
    expect.poll(() => cluster.time.advance(100).then(read), { timeout: WAIT_TIMEOUT_MS });
  return { ...cluster, client, token, register, poll };
}

test('a view of a service that an ACL hides is STALE, and catches up when the ACL is opened', async () => {
  const { admin, client, register, poll } = await start();
  await Promise.all([register('web', 'a'), register('db', 'a')]);
  const [web, db] = await Promise.all(['web', 'db'].map((name) => client.discover(name).ready()));
  const otherStates = new Set<string>();
  db.subscribe(({ state }) => otherStates.add(state));
  let latest: unknown;
  web.subscribe(({ state, error, instances }) => {
    latest = [state, error?.code, instances.map(({ id }) => id)];
  });
  await admin.setAcl('/services/web', CLOSED);
  await poll(() => latest).toEqual(['STALE', 'DENIED', ['a']]);
  await register('web', 'b');
  await admin.deregister('web', 'a');
  await admin.setAcl('/services/web', OPEN);
  await poll(() => latest).toEqual(['LIVE', undefined, ['b']]);
  expect([...otherStates]).toEqual(['LIVE']);
});

test('a value reports a node that is created hidden, and gets it when the ACL is opened', async () => {
  const { admin, client, poll } = await start();
  const value = client.value('/config');
  await poll(() => value.state).toBe('CONFIRMED_EMPTY');
  await admin.create('/config', 'x', { acl: CLOSED });
  await poll(() => value.error?.code).toBe('DENIED');
  await admin.setAcl('/config', OPEN);
  await poll(() => [value.value, value.error]).toEqual(['x', undefined]);
});

test('a watch follows the role that lets its client bypass ACLs', async () => {
  const { admin, access, client, poll } = await start();
  await admin.create('/a/closed', '', { acl: CLOSED, parents: true });
  let paths: unknown;
  client.watch('/a', { scope: 'children' }).subscribe((event) => {
    if (event.type === 'snapshot') paths = event.nodes.map(({ path }) => path);
  });
  await poll(() => paths).toEqual([]);
  await access.setRole('app', ['admin /']);
  await poll(() => paths).toEqual(['/a/closed']);
  await access.setRole('app', ['read /'], FORCE);
  await poll(() => paths).toEqual([]);
});

test("the agent's lists follow the ACL of a service", async () => {
  const { admin, token, register, poll, startAgent } = await start();
  await register('web', 'a');
  const agent = await startAgent();
  const get = async (path: string, pick: (body) => unknown) => {
    const headers = { 'x-consul-token': token };
    const response = await fetch(`http://${agent.addresses.consul}/v1/${path}`, { headers });
    return response.ok ? pick(await response.json()) : response.status;
  };
  const read = async () => [
    await get('health/service/web', (entries) => entries.map(({ Service }) => Service.ID).sort()),
    await get('catalog/services', (services) => 'web' in services),
  ];
  await poll(read).toEqual([['a'], true]);
  await admin.setAcl('/services/web', CLOSED);
  await poll(read).toEqual([403, false]);
  await register('web', 'b');
  await admin.setAcl('/services/web', OPEN);
  await poll(read).toEqual([['a', 'b'], true]);
});
