/** Tests the web UI's views of hosts and subscribers, and the data of its instance table. */
import { randomBytes } from 'node:crypto';
import { expect, onTestFinished, test } from 'vitest';
import { formatAgentLabel } from '../../../../src/common/codec/agent-label.js';
import { InstanceState } from '../../../../src/common/gen/index.js';
import type { Views } from '../../../../src/common/model/ui-views.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { announceHost } from '../../../support/agent/announce-host.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';

async function setUp() {
  const harness = await Harness.start({ extraListeners: [startHttpServer] });
  onTestFinished(() => harness.stop());
  const origin = `http://${harness.member.protocolServers[1]!.address}`;
  const request = (path: string) => fetch(`${origin}/ui/views/${path}`);
  const getView = async <Name extends keyof Views>(name: Name, query = '') =>
    (await (await request(`${name}?${query}`)).json()) as Views[Name];
  const connectAs = (label: string) => {
    const client = connect(harness.address, { label });
    onTestFinished(() => client.close());
    return client;
  };
  return { harness, origin, request, getView, connectAs };
}

const at = (address: string) => ({ address, port: 80 });

test('the host views list each host with its agent, its instances and their checks', async () => {
  const { harness, request, getView, connectAs } = await setUp();
  const checks = [{ id: 'disk', status: 'critical', output: 'no space\nleft' }] as const;
  const client = connectAs('shop');
  await client.register('web', at('10.0.0.1'), { id: 'a' });
  await client.register('db', at('172.17.0.2'), { id: 'a', host: 'ONE', checks });
  await client.register('web', at('10.0.0.2'), { id: 'b' });
  await announceHost([harness.address], 'one', '10.0.0.1');
  await announceHost([harness.address], 'idle', '10.0.0.9');
  expect((await getView('hosts')).rows).toMatchObject([
    { name: 'one', state: 'DEGRADED', up: 1, failure: 'db: disk critical: no space left' },
    { name: '10.0.0.2', state: 'UP', services: ['web'], agents: [] },
    { name: 'idle', instances: 0, agents: [{ address: '10.0.0.9', isUp: true }] },
  ]);
  expect(await getView('hosts', 'find=DB')).toMatchObject({ rows: [{ name: 'one' }], all: 3 });
  expect((await getView('host', 'name=one')).instances).toMatchObject([
    { service: 'db', state: 'DOWN', checks: [{ status: 'critical', output: 'no space left' }] },
    { service: 'web', id: 'a', state: 'UP' },
  ]);
  expect((await request('host?name=10.0.0.1')).status).toBe(404);
});

test('the REST API previews, rejects, forces and lifts the drain of a host', async () => {
  const { origin, getView, connectAs } = await setUp();
  const client = connectAs('shop');
  for (const service of ['web', 'db', 'mail']) await client.register(service, at('h'), { id: 'a' });
  await client.register('web', at('other'), { id: 'b' });
  await client.admin.drain('mail', 'a', { force: true });
  const send = async (method: string, path: string, body = {}) =>
    (await fetch(`${origin}/api/v1/${path}`, { method, body: JSON.stringify(body) })).json();
  expect(await send('PUT', 'drain-preview', { host: 'h' })).toMatchObject({
    impacts: [
      { service: 'db', up: 1, remaining: 0, warning: expect.stringContaining('db') },
      { service: 'mail', up: 0, remaining: 0, warning: '' },
      { service: 'web', up: 2, remaining: 1, warning: '' },
    ],
  });
  await send('PUT', 'services/web/instances/c?ttl=10m', { ...at('10.0.0.3'), host: 'h' });
  expect(await send('PUT', 'hosts/h/drain')).toMatchObject({
    status: 409,
    code: 'CONFIRMATION_REQUIRED',
  });
  await send('PUT', 'hosts/h/drain', { force: true, for: '1h', reason: 'reboot' });
  const { host } = await getView('host', 'name=h');
  expect(host).toMatchObject({ state: 'DRAINING', drain: { reason: 'reboot' } });
  await send('DELETE', 'hosts/h/drain');
  expect(await (await fetch(`${origin}/api/v1/hosts?host=h`)).json()).toMatchObject({
    hosts: [
      {
        drain: null,
        instances: [{ state: 'UP' }, { state: 'DRAINING' }, { state: 'UP' }, { id: 'c' }],
      },
    ],
  });
});

test('5,000 hosts are paged and filtered, with the unhealthy one first', async () => {
  const { harness, getView, connectAs } = await setUp();
  const addHost = async (i: number) => {
    const stream = harness.stream();
    const host = `host${String(i).padStart(4, '0')}`;
    stream.send({
      operations: [{ id: 1, open: { secret: randomBytes(16), timeoutMs: 600_000 } }],
    });
    await stream.response(1);
    const instance = {
      service: `s${i % 50}`,
      id: `i${i}`,
      ...at(host),
      state: i === 4_321 ? InstanceState.DOWN : InstanceState.UP,
    };
    stream.send({
      operations: [
        { id: 2, seq: 1, register: instance },
        { id: 3, seq: 2, announceHost: { host, agentId: 'first', address: host } },
      ],
    });
    await stream.response(3);
    stream.end();
  };
  for (let start = 0; start < 5_000; start += 50)
    await Promise.all(Array.from({ length: 50 }, (_, i) => addHost(start + i)));
  const { rows, all } = await getView('hosts');
  expect([all, rows.length]).toEqual([5_000, 200]);
  expect(rows[0]).toMatchObject({ name: 'host4321', state: 'DOWN' });
  const lastPage = await getView('hosts', 'from=4800');
  expect(lastPage.rows.at(-1)).toMatchObject({ name: 'host4999', instances: 1 });
  expect((await getView('hosts', 'find=host123')).matching).toBe(10);
  const hosts = await connectAs('cli').admin.hosts();
  expect(hosts.map(({ instances }) => instances.length)).toEqual(Array(5_000).fill(1));
});

test('watchers have a name and a protocol, and are no dependency without calls', async () => {
  const { origin, getView, connectAs } = await setUp();
  const [shop, agent] = [connectAs('shop v2'), connectAs(formatAgentLabel('one'))];
  await agent.register('web', at('h'), { id: 'a' });
  await agent.register('mail', at('h'), { id: 'a' });
  await shop.register('shop', at('h'), { id: 'a' });
  const called = ['a', 'b', 'c', 'db', 'web'];
  for (const service of called.slice(0, -1)) await agent.register(service, at('h'), { id: 'a' });
  for (const service of called) await shop.discover(service).ready();
  for (const client of [agent, connectAs('mail')]) await client.discover('web').ready();
  const headers = { accept: 'text/event-stream', 'user-agent': 'curl/8' };
  const { body } = await fetch(`${origin}/api/v1/services/web`, { headers });
  onTestFinished(() => body!.cancel());
  expect(await getView('service', 'name=web&links=true')).toMatchObject({
    subscribers: [
      { name: '127.0.0.1', protocol: 'sse', userAgent: 'curl/8', services: [] },
      { name: 'agent one', host: 'one', services: [] },
      { name: 'mail', protocol: 'sdk', services: ['mail'] },
      { name: 'shop v2', protocol: 'sdk', services: ['shop'] },
    ],
    dependencies: { inbound: [], outbound: [] },
  });
});

test('call reports link services in both directions with rates, and a mirror is not listed', async () => {
  const { getView, connectAs } = await setUp();
  const mirror = connectAs('rollcall mirror');
  for (const service of ['orders', 'mail']) await mirror.register(service, at('h'), { id: 'a' });
  await mirror.discover('orders').ready();
  for (const id of ['1', '2']) await connectAs(`shop ${id}`).register('shop', at('h'), { id });
  const callCounts = { 'shop 1': 20, 'shop 2': 20, [formatAgentLabel('one')]: 20, cron: 10 };
  for (const [label, count] of Object.entries(callCounts)) {
    const client = connectAs(label);
    const orders = await client.discover('orders').ready();
    for (let i = 0; i < count; i++) orders.acquire().report(i === 0 ? 'error' : 'ok', 1);
    await client.close();
  }
  const { inbound } = (await getView('service', 'name=orders&links=true')).dependencies!;
  expect(inbound).toMatchObject([
    { name: 'shop', route: 'services/shop?tab=subscribers', failedShare: expect.closeTo(0.05) },
    { name: 'agent one', route: 'hosts/one' },
    { name: 'cron', route: '' },
  ]);
  expect(inbound[0]!.perSecond / inbound[2]!.perSecond).toBeCloseTo(4);
  expect((await getView('service', 'name=shop&links=true')).dependencies).toMatchObject({
    inbound: [],
    outbound: [{ name: 'orders' }],
  });
});

test('a client that watches the whole catalog is listed with the service *', async () => {
  const { harness, connectAs } = await setUp();
  const watch = connectAs('mirror').watch('/services', { scope: 'subtree' });
  await watch[Symbol.asyncIterator]().next();
  const { subscribers } = harness.member.service.subscribers({ service: '', limit: 10 });
  expect(subscribers).toMatchObject([{ services: ['*'], watches: 1 }]);
});

test('the instance filter matches tags, and a clean stop is not a loss', async () => {
  const { getView, connectAs } = await setUp();
  const client = connectAs('shop');
  await client.register('web', at('h'), { id: 'a', tags: { team: 'shop' } });
  await client.register('web', at('h'), { id: 'b' });
  await client.register('web', at('h'), { id: 'c' });
  await client.deregister('web', 'c');
  expect(await getView('service', 'name=web&find=team%3Dshop')).toMatchObject({
    instances: [{ id: 'a' }],
    departures: [{ id: 'c', isLoss: false }],
  });
});

test('only an exact filter selects the targets of a bulk action', async () => {
  const { getView, connectAs } = await setUp();
  const client = connectAs('shop');
  for (const id of ['n1', 'n10', 'n11', 'gone'])
    await client.register('web', at('h'), { id, tags: { version: id.slice(1) } });
  for (const id of ['n11', 'gone']) await client.admin.drain('web', id);
  await client.deregister('web', 'gone');
  const select = async (find: string) => {
    const { matching, groups, drainedIds } = await getView(
      'service',
      `name=web&group=zone&find=${find}`,
    );
    return [matching, groups![0]!.drainableIds, drainedIds];
  };
  expect(await select('version%3D1')).toEqual([1, ['n1'], []]);
  expect(await select('n*')).toEqual([3, ['n1', 'n10'], ['n11']]);
  expect(await select('n')).toEqual([3, [], []]);
  expect(await select('')).toEqual([3, ['n1', 'n10'], ['gone', 'n11']]);
});
