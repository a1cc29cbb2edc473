/** Tests Consul's KV and sessions through the agent: credentials, permissions and failover. */
import { expect, onTestFinished, test } from 'vitest';
import { startConsulApi } from '../../../src/agent/apis/consul.js';
import type { LocalInstances } from '../../../src/agent/local-instances.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { KvClient } from '../../support/protocols/consul/kv.js';

async function startSecured() {
  const consul = await ConsulHarness.start({ time: systemTime });
  onTestFinished(() => consul.stop());
  const token = await consul.client.admin.access.createToken('admin', { roles: ['admin'] });
  const client = connect(consul.harness.address, { token });
  onTestFinished(() => client.close());
  const { access } = client.admin;
  await client.admin.createNamespace('staging');
  await access.setMode('enforce', { allowUnauthenticatedPeers: true, allowDeregistrations: true });
  const agent = await startAgentApis([consul.harness.address], { token });
  onTestFinished(agent.close);
  const createToken = async (name: string, writable: string) => {
    await access.setRole(name, ['read /kv', `write ${writable}`]);
    return access.createToken(name, { roles: [name] });
  };
  const as = (text: string) => new KvClient(agent.at.consul, { 'x-consul-token': text });
  return { agent, access, createToken, as, root: as(token) };
}

test("a request has its own token or the default one, and never the agent's", async () => {
  const { agent, createToken, as } = await startSecured();
  for (const token of ['', 'leftover']) expect((await as(token).put('a/x')).status).toBe(403);
  const token = await createToken('a', '/kv/a');
  const context = { ...agent.context, readConsulToken: () => token };
  const listener = await startConsulApi(context, {
    ...agent.options,
    instances: {} as LocalInstances,
  });
  onTestFinished(() => listener.close(0));
  for (const kv of [as(token), new KvClient(listener.address)])
    expect([(await kv.put('a/x')).status, (await kv.put('b/x')).status]).toEqual([200, 403]);
});

test('a session is closed to other namespaces and tokens, and outlasts its token', async () => {
  const { access, createToken, as, root } = await startSecured();
  const [owner, peer, other] = [
    as(await createToken('a', '/kv/a')),
    as(await createToken('a2', '/kv/a')),
    as(await createToken('b', '/kv/b')),
  ];
  await expect(as(await createToken('c', '/c')).createSession()).rejects.toThrow('403');
  const id = await owner.createSession();
  expect((await owner.put(`a/lock?acquire=${id}`)).body).toBe(true);
  const denied = [
    owner.put(`b/lock?acquire=${id}`),
    other.put(`b/lock?acquire=${id}`),
    other.put(`a/lock?release=${id}`),
    other.session('renew', id),
    other.session('destroy', id),
  ];
  for (const response of denied) expect((await response).status).toBe(403);
  expect((await root.put(`x?ns=staging&acquire=${id}`)).body).toMatch(/^invalid session/);
  expect((await root.session('renew', `${id}?ns=staging`)).status).toBe(404);
  await root.session('destroy', `${id}?ns=staging`);
  await access.remove('token', 'a', { allowDeregistrations: true });
  expect((await peer.session('renew', id)).body).toMatchObject([{ Node: 'host-a' }]);
});

test('a leftover token counts as none until access control is enforced', async () => {
  const { access, as } = await startSecured();
  await access.setMode('report');
  expect((await as('leftover').put('a/x')).status).toBe(200);
  expect((await as('leftover').send('GET', '/v1/catalog/services')).status).toBe(200);
});

test("a lock has one holder in a namespace, and is independent of another namespace's", async () => {
  const { root } = await startSecured();
  const acquire = async (ns: string) => {
    const { ID } = (await root.send('PUT', `/v1/session/create?ns=${ns}`)).body;
    return (await root.put(`lock?ns=${ns}&acquire=${ID}`)).body;
  };
  expect([await acquire('staging'), await acquire('staging'), await acquire('default')]).toEqual([
    true,
    false,
    true,
  ]);
});

test('a request whose token cannot be forwarded does not run in the namespace of the agent', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  await cluster.connect().admin.createNamespace('staging');
  const { access } = cluster.connect({ namespace: 'staging' }).admin;
  const token = await access.createToken('a', { roles: ['admin'] });
  // This address reaches loopback, but does not count as safe for tokens.
  const agent = await startAgentApis([cluster.endpoints[0]!.replace('127.0.0.1', '0.0.0.0')]);
  onTestFinished(agent.close);
  const put = async (text: string) =>
    (await new KvClient(agent.at.consul, { 'x-consul-token': text }).put('x')).status;
  expect([await put(token), await put('leftover')]).toEqual([403, 200]);
});

test('writes that arrive after their member hangs are applied once, through another', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const proxy = await FaultProxy.start({ target: cluster.endpoints[0]! });
  onTestFinished(() => proxy.close());
  // The agent starts with the proxy, and learns the member's own address as a second endpoint.
  const agent = await startAgentApis([proxy.address]);
  onTestFinished(agent.close);
  const kv = new KvClient(agent.at.consul);
  for (const key of ['first', 'second']) await kv.put(key);
  proxy.blackhole();
  const responses = await Promise.all([kv.put('a?cas=0'), kv.put('b?cas=0')]);
  expect(responses.map(({ body }) => body)).toEqual([true, true]);
});
