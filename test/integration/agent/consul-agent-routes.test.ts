/** Tests Consul's /v1/agent routes on the agent, with its registry and an in-process cluster. */
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startConsulApi } from '../../../src/agent/apis/consul.js';
import { AgentCatalog } from '../../../src/agent/catalog/agent-catalog.js';
import { loadConfig } from '../../../src/agent/config/load-config.js';
import type { AgentSettings } from '../../../src/agent/context.js';
import { TestRegistry } from '../../support/agent/registry.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const WEB = { Name: 'web', Port: 80, Check: { TTL: '1h' } };
const FILES = {
  'api.yaml': '{ service: api, id: blue, port: 81, checks: [{ id: beat, ttl: 1h }] }',
  'db.json': '{ "service": { "name": "db", "port": 82, "tags": ["primary"] } }',
};

const poll = <Value>(read: () => Promise<Value>) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS });

async function startAgent(files: object = {}, settings: Partial<AgentSettings> = {}) {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const dir = temporaryDirectory();
  for (const [name, text] of Object.entries(files)) writeFileSync(join(dir, name), text);
  const { services } = await loadConfig(dir, { host: 'host1', address: undefined });
  const { context, registry } = await new TestRegistry(cluster.endpoints).start(services, settings);
  const { instances, identities } = registry;
  const catalog = new AgentCatalog(context, identities);
  onTestFinished(() => catalog.close());
  const options = { listen: '127.0.0.1:0', catalog, instances, identities };
  const listener = await startConsulApi(context, options);
  onTestFinished(() => listener.close(0));
  const url = `http://${listener.address}/v1/agent/`;
  return {
    get: async (path: string) => (await (await fetch(url + path)).json()) as object,
    put: async (path: string, body: object = {}, headers: Record<string, string> = {}) => {
      const init = { method: 'PUT', body: JSON.stringify(body), headers };
      const response = await fetch(url + path, init);
      return `${response.status} ${await response.text()}`.trim();
    },
    /** Returns the instances that the cluster has. */
    list: async (service: string) =>
      (await context.client.instances(service)).instances.map(
        ({ id, address, state }) => `${id} ${address} ${state}`,
      ),
  };
}

test("a service is registered at the host's address, and follows its TTL check", async () => {
  const { get, put, list } = await startAgent();
  expect(await put('service/register', WEB, { 'x-forwarded-for': '10.9.9.9' })).toBe('200');
  expect(await list('web')).toEqual(['web@host1 10.0.0.1 DOWN']);
  expect(await put('check/pass/service:web?note=ok')).toBe('200');
  await poll(() => list('web')).toEqual(['web@host1 10.0.0.1 UP']);
  expect(await get('health/service/name/web')).toMatchObject([
    { AggregatedStatus: 'passing', Service: { ID: 'web', Address: '' } },
  ]);
  expect(await put('service/deregister/web')).toBe('200');
  await poll(() => list('web')).toEqual([]);
});

test('a check of localhost probes this host, without an allowlist', async () => {
  const server = createServer((_, response) => response.end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const HTTP = `http://localhost:${(server.address() as AddressInfo).port}/`;
  const { put, list } = await startAgent();
  expect(await put('service/register', { ...WEB, Check: { HTTP, Interval: '1s' } })).toBe('200');
  await poll(() => list('web')).toEqual(['web@host1 10.0.0.1 UP']);
});

test('script checks are refused', async () => {
  const { get, put } = await startAgent();
  const Check = { Name: 'script', Args: ['true'], Interval: '1s' };
  expect(await put('service/register', { ...WEB, Check })).toMatch(/^400 .*Args/);
  await put('service/register', WEB);
  expect(await put('check/register', { ...Check, ServiceID: 'web' })).toMatch(/^400 Args/);
  expect(Object.keys(await get('checks'))).toEqual(['service:web']);
});

test('services from files take heartbeats, and service and node maintenance', async () => {
  const { get, put, list } = await startAgent(FILES);
  expect(await get('services')).toMatchObject({ blue: { Port: 81 }, db: { Tags: ['primary'] } });
  expect(await put('check/pass/beat')).toBe('200');
  await poll(() => list('api')).toEqual(['blue 10.0.0.1 UP']);
  await poll(() => list('db')).toEqual(['db@host1 10.0.0.1 UP']);
  expect(await put('service/maintenance/blue?enable=true')).toBe('200');
  await poll(() => list('api')).toEqual(['blue 10.0.0.1 DOWN']);
  expect(await put('maintenance?enable=true&reason=kernel')).toBe('200');
  await poll(() => list('db')).toEqual(['db@host1 10.0.0.1 DOWN']);
  const checks = await get('checks');
  expect(checks).toMatchObject({ _node_maintenance: { Node: 'host1', Notes: 'kernel' } });
});

test("the health endpoints list node maintenance as the node's check", async () => {
  const { get, put } = await startAgent();
  const listModes = async (path: string) =>
    JSON.stringify(await get(`../health/${path}`)).match(/_\w+_maintenance/g);
  await put('service/register', WEB);
  await put('service/maintenance/web?enable=true&reason=kernel');
  await poll(() => listModes('node/host1')).toEqual(['_service_maintenance']);
  // The reason is the same, so only the scope changes.
  await put('maintenance?enable=true&reason=kernel');
  await poll(() => listModes('node/host1')).toEqual(['_node_maintenance']);
  await put('service/register', { Name: 'later', Port: 81 });
  await poll(() => listModes('service/later')).toEqual(['_node_maintenance']);
  await put('maintenance?enable=false');
  await poll(() => listModes('node/host1')).toEqual(['_service_maintenance']);
});

test.each([
  ['service ID', { ...WEB, ID: 'blue' }, 'api.yaml'],
  ['service ID under another name', { ...WEB, ID: 'db' }, 'db.json'],
  ['check ID', { ...WEB, Check: { CheckID: 'beat', TTL: '1h' } }, 'api.yaml'],
])("a registration with a file's %s is refused, and changes nothing", async (_, body, file) => {
  const { get, put, list } = await startAgent(FILES);
  const before = await get('services');
  expect(await put('service/register', body)).toMatch(new RegExp(`^403 .*${file}`));
  expect(await get('services')).toEqual(before);
  expect(await list('web')).toEqual([]);
});

test('a request that names a namespace is refused', async () => {
  const { put } = await startAgent();
  expect(await put('service/deregister/web?ns=prod')).toMatch(/^400 /);
});

test.each([
  ['10.0.0.1', '10.0.0.1'],
  [undefined, '127.0.0.1'],
])(
  'with the address setting %s, self and the catalog have the node host1 at %s',
  async (address, Addr) => {
    const { get, put } = await startAgent({}, { address });
    expect(await get('self')).toMatchObject({
      Config: { NodeName: 'host1', Server: false },
      Member: { Name: 'host1', Addr },
    });
    expect(await put('service/register', WEB)).toBe('200');
    await poll(() => get('../health/service/web')).toMatchObject([
      { Node: { Node: 'host1', Address: Addr } },
    ]);
    expect(await get('checks')).toMatchObject({ 'service:web': { Node: 'host1' } });
    expect(await get('host')).toMatchObject({ Host: { hostname: 'host1' } });
  },
);

test("a heartbeat with a token for a file's service that has none is refused with the file's name", async () => {
  const { put } = await startAgent(FILES);
  const response = await put('check/pass/beat', {}, { 'x-consul-token': 'rct_api.secret' });
  expect(response).toMatch(/^403 .*api\.yaml.*`token`/);
});

test('the host is a node with its own address, even without services', async () => {
  const { get, put } = await startAgent();
  await poll(() => get('../health/node/host1')).toMatchObject([
    { CheckID: 'serfHealth', Status: 'passing' },
  ]);
  expect(await get('members')).toMatchObject([{ Name: 'host1' }, { Tags: { role: 'consul' } }]);
  expect(await get('../catalog/service/consul')).toMatchObject([{ ServicePort: 8300 }]);
  const service = { Name: 'db', Address: 'db.example.com', Port: 1 };
  expect(await put('service/register', service, { 'x-consul-token': 'left-over' })).toBe('200');
  expect(await get('../catalog/service/db')).toMatchObject([
    { Node: 'host1', Address: '10.0.0.1' },
  ]);
});

test('node checks of a file and of the API apply to a service without a port', async () => {
  const service = { name: 'job', check: [{ ttl: '1h', status: 'passing' }] };
  const { get, put, list } = await startAgent({
    'job.json': JSON.stringify({ service, check: [{ id: 'disk', ttl: '1h' }] }),
  });
  const expectState = (state: string) =>
    poll(() => list('job')).toEqual([`job@host1 10.0.0.1 ${state}`]);
  await expectState('DOWN');
  expect(Object.keys(await get('services'))).toEqual(['job']);
  for (const [path, state] of [
    ['pass/disk', 'UP'],
    ['register', 'DOWN'],
    ['deregister/memory', 'UP'],
    ['fail/service:job', 'DOWN'],
  ] as const) {
    expect(await put(`check/${path}`, { Name: 'memory', TTL: '1h' })).toBe('200');
    await expectState(state);
  }
});
