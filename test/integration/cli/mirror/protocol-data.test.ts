/** Tests that Consul and Eureka clients see a mirror's copies as they were registered. */
import { once } from 'node:events';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { ClusterSource } from '../../../../src/cli/commands/mirror/cluster-source.js';
import { fromConsulEntry } from '../../../../src/cli/commands/mirror/consul-source.js';
import { Mirror } from '../../../../src/cli/commands/mirror/reconciler.js';
import type { MirrorSource } from '../../../../src/cli/commands/mirror/source-interface.js';
import type { Client } from '../../../../src/client/index.js';
import { decodeInstance } from '../../../../src/common/codec/instance.js';
import type { Instance } from '../../../../src/common/model/instance.js';
import { startConsulServer } from '../../../../src/protocols/consul/server.js';
import { startEurekaServer } from '../../../../src/protocols/eureka/server.js';
import { errorWith } from '../../../support/assertions/errors.js';
import { connect } from '../../../support/client/connect.js';
import { KvClient } from '../../../support/protocols/consul/kv.js';
import { EurekaApi } from '../../../support/protocols/eureka.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

const TARGET = { address: '10.0.0.1', port: 80 };
const COPY = { ...TARGET, tags: { 'mirrored-from': 'old' } };
const protocolData = { protocol: 'eureka', json: '{"vipAddress":"shop"}' } as const;

beforeEach(() => {
  for (const stream of [process.stdout, process.stderr]) {
    const spy = vi.spyOn(stream, 'write').mockReturnValue(true);
    onTestFinished(() => spy.mockRestore());
  }
});

async function startMember() {
  const harness = await Harness.start({ extraListeners: [startConsulServer, startEurekaServer] });
  const client = connect(harness.address);
  onTestFinished(async () => {
    await client.close();
    await harness.stop();
  });
  const [, consul, eureka] = harness.member.protocolServers.map(({ address }) => address);
  const { address } = harness;
  return { address, client, consul: new KvClient(consul!), eureka: new EurekaApi(eureka!) };
}

/** Runs a mirror until the test ends or the returned function is called. */
function startMirror(client: Client, source: MirrorSource): () => Promise<void> {
  const controller = new AbortController();
  const running = new Mirror(client, source, 'old').run(controller.signal);
  const stop = () => {
    controller.abort();
    return running;
  };
  onTestFinished(stop);
  return stop;
}

async function waitForCopy(client: Client, id: string, matches = (_: Instance) => true) {
  for await (const event of client.watch(`/services/web/${id}`, { scope: 'node' })) {
    const changed = event.type === 'change' ? event.changes.map(({ node }) => node) : [];
    const nodes = event.type === 'snapshot' ? event.nodes : changed;
    const instance = nodes.map((node) => decodeInstance(node)!).find(matches);
    if (instance !== undefined) return instance;
  }
  throw new Error('the watch ended');
}

test("a copy from another cluster has Consul's ID, tags and checks, and follows their changes", async () => {
  const [source, target] = [await startMember(), await startMember()];
  const Check = { CheckID: 'db', TTL: '1h', Status: 'passing' };
  const service = { ID: 'a', Name: 'web', Port: 80, Tags: ['urlprefix-/a', 'v=1'] };
  const body = JSON.stringify({ ...service, Check });
  await source.consul.send('PUT', '/v1/agent/service/register', body);
  startMirror(target.client, new ClusterSource([source.address]));
  await waitForCopy(target.client, 'old-a@127.0.0.1');
  await source.consul.send('PUT', '/v1/agent/check/fail/db?note=unreachable');
  await waitForCopy(target.client, 'old-a@127.0.0.1', ({ state }) => state === 'DOWN');
  expect((await target.consul.send('GET', '/v1/health/service/web')).body).toMatchObject([
    {
      Service: { ID: 'a', Tags: service.Tags },
      Checks: [
        { CheckID: 'serfHealth' },
        { CheckID: 'db', Status: 'critical', Output: 'unreachable' },
      ],
    },
  ]);
});

test.each(['passing', 'critical'])(
  'the %s `serfHealth` of copies from Consul is one check of their node, also during a drain',
  async (Status) => {
    const { client, consul } = await startMember();
    const instances = [80, 81].map((Port) =>
      fromConsulEntry({
        Node: { Node: 'n', Address: '127.0.0.1' },
        Service: { ID: `${Port}`, Service: 'web', Address: '', Port },
        Checks: [{ CheckID: 'serfHealth', Status }],
      }),
    );
    startMirror(client, {
      name: 'consul',
      graceMs: 0,
      async *watch(signal) {
        yield () => ({ instances, unusable: [], identity: 'anonymous' });
        if (!signal.aborted) await once(signal, 'abort');
      },
    });
    for (const { id } of instances) await waitForCopy(client, `old-${id}`);
    await client.admin.drain('web', 'old-80@n', { force: true });
    expect((await consul.send('GET', '/v1/health/state/any?filter=Node==n')).body).toMatchObject([
      { CheckID: 'serfHealth', ServiceID: '', Status },
      { ServiceID: '80', Status: 'critical' },
      { ServiceID: '81', Status },
    ]);
  },
);

test("a copy from another cluster follows a change of Eureka's VIP address alone", async () => {
  const [source, target] = [await startMember(), await startMember()];
  await source.eureka.register({ vipAddress: 'shop' });
  startMirror(target.client, new ClusterSource([source.address]));
  const first = await waitForCopy(target.client, 'old-a');
  expect(await target.eureka.getInstance('/apps/WEB/old-a')).toMatchObject({ vipAddress: 'shop' });
  await source.eureka.register({ vipAddress: 'cart' });
  await waitForCopy(target.client, 'old-a', ({ revision }) => revision > first.revision);
  expect((await target.eureka.list('/vips/cart')).instances).toMatchObject([{ hostName: 'h' }]);
});

test('a mirror whose source is unreachable takes over a copy with its protocol data', async () => {
  const { client, address, eureka } = await startMember();
  const { instance } = await client.register('web', COPY, { id: 'old-a', protocolData });
  await using nextClient = connect(address);
  const stop = startMirror(nextClient, new ClusterSource(['127.0.0.1:1']));
  await waitForCopy(client, 'old-a', ({ incarnation }) => incarnation > instance.incarnation);
  expect(await eureka.getInstance('/apps/WEB/old-a')).toMatchObject({ vipAddress: 'shop' });
  await stop();
});

test('protocol data is rejected without the tag mirrored-from, and for an unknown protocol', async () => {
  const { client } = await startMember();
  await expect(client.register('web', TARGET, { protocolData })).rejects.toEqual(
    errorWith('INVALID_ARGUMENT', 'mirrored-from'),
  );
  const unknown = { protocol: 'nacos' as 'consul', json: '{}' };
  await expect(client.register('web', COPY, { protocolData: unknown })).rejects.toEqual(
    errorWith('INVALID_ARGUMENT', 'nacos'),
  );
});

test('a copy with protocol data requires the operate permission', async () => {
  const { client, address } = await startMember();
  const adminToken = await client.admin.access.createToken('admin', { roles: ['admin'] });
  await using admin = connect(address, { token: adminToken });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  const token = await admin.admin.access.createToken('web', { service: 'web' });
  await using web = connect(address, { token });
  await expect(web.register('web', COPY, { protocolData })).rejects.toEqual(
    errorWith('DENIED', 'operate'),
  );
  await (await web.register('web', COPY)).close();
  await admin.register('web', COPY, { id: 'a', protocolData });
  expect(await admin.getProtocolData('/services/web/a')).toEqual(protocolData);
});

test('a service without a port is copied, and a node check only as the state of its instances', async () => {
  const [source, target] = [await startMember(), await startMember()];
  await source.consul.send('PUT', '/v1/agent/service/register', '{"ID":"a","Name":"web"}');
  await source.consul.send('PUT', '/v1/agent/check/register', '{"Name":"disk","TTL":"1h"}');
  const stop = startMirror(target.client, new ClusterSource([source.address]));
  expect(await waitForCopy(target.client, 'old-a@127.0.0.1')).toMatchObject({
    port: 0,
    state: 'DOWN',
  });
  await stop();
  expect((await target.client.instances('_hosts')).instances).toEqual([]);
});
