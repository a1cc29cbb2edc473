/** Tests the agent's catalog through Consul's API. */
import { mkdtemp, readdir, rm, writeFile } from 'node:fs/promises';
import { get as httpGet } from 'node:http';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import type { ClientOptions } from '../../../src/client/index.js';
import { startConsulServer } from '../../../src/protocols/consul/server.js';
import { startAgentCatalog } from '../../support/agent/catalog.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { eventually, Harness, NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const WEB = '/v1/health/service/web';
const POLL = { timeout: WAIT_TIMEOUT_MS, interval: 20 };

async function get(address: string, path: string, token = '') {
  const response = await fetch(`http://${address}${path}`, {
    headers: { 'x-consul-token': token },
  });
  const { status, headers } = response;
  const text = await response.text();
  const json = status === 200 ? JSON.parse(text) : undefined;
  const ports = Array.isArray(json) ? json.map((entry) => entry.Service?.Port) : undefined;
  const isStale = headers.get('x-consul-knownleader') === 'false';
  return { status, text, json, ports, isStale, headers, index: headers.get('x-consul-index') };
}

async function startAgent(endpoints: string | readonly string[], options?: ClientOptions) {
  const agent = await startAgentCatalog(endpoints, options);
  onTestFinished(agent.close);
  const read = (path: string, token?: string) => get(agent.address, path, token);
  /** Starts a blocking query at the current index, and resolves once the agent has received it. */
  const block = async (path: string, token?: string) => {
    const { index } = await expectRead(path, { status: 200, isStale: false }, token);
    const method = path.includes('/service/') ? 'waitForChange' : 'waitForAnyChange';
    using spy = vi.spyOn(agent.catalog, method);
    const response = read(`${path}?index=${index}&wait=5m`, token);
    await vi.waitFor(() => expect(spy).toHaveBeenCalled(), POLL);
    return { index, response };
  };
  const expectRead = (path: string, expected: object, token?: string) =>
    vi.waitFor(async () => {
      const response = await read(path, token);
      expect(response).toMatchObject(expected);
      return response;
    }, POLL);
  return { ...agent, read, block, expectRead };
}

async function startCluster() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect({ timeoutMs: WAIT_TIMEOUT_MS });
  const register = (service: string, port: number) =>
    client.register(service, { address: '10.0.0.2', port }, { id: `i${port}`, static: true });
  await register('web', 80);
  return { cluster, client, register, endpoints: cluster.endpoints };
}

async function createCacheDir(): Promise<string> {
  const directory = await mkdtemp(join(tmpdir(), 'rollcall-test-'));
  onTestFinished(() => rm(directory, { recursive: true }));
  return directory;
}

/** Returns a cache directory in which an agent has stored the service `web`. */
async function fillCache(endpoints: readonly string[]): Promise<string> {
  const cacheDir = await createCacheDir();
  const agent = await startAgent(endpoints, { cacheDir });
  await agent.expectRead(WEB, { ports: [80], isStale: false });
  await vi.waitFor(
    async () => expect(await readdir(cacheDir)).toEqual([expect.stringMatching(/\.instances$/)]),
    POLL,
  );
  await agent.close();
  return cacheDir;
}

describe('with a cluster that is up', () => {
  test('blocking queries share one subscription, and return when the service changes', async () => {
    const { endpoints, register } = await startCluster();
    const agent = await startAgent(endpoints);
    const queries = [await agent.block(WEB), await agent.block(WEB)];
    expect(agent.context.client.describe().watches).toHaveLength(1);
    await register('other', 1);
    await register('web', 81);
    for (const { index, response } of queries) {
      expect(await response).toMatchObject({ ports: [80, 81], isStale: false });
      expect(Number((await response).index)).toBeGreaterThan(Number(index));
    }
  });

  test('a blocking query without a change returns the same index after its wait', async () => {
    const agent = await startAgent((await startCluster()).endpoints);
    const { index, response } = await agent.block(WEB);
    await agent.time.advance(330_000);
    expect(await response).toMatchObject({ ports: [80], index });
  });

  test('a blocking query on all services returns when one appears', async () => {
    const { endpoints, register } = await startCluster();
    const { response } = await (await startAgent(endpoints)).block('/v1/catalog/services');
    await register('db', 5432);
    expect((await response).json).toEqual({ consul: [], db: [], web: [] });
  });

  test('a service without instances is an empty list, and names ignore case', async () => {
    const agent = await startAgent((await startCluster()).endpoints);
    await agent.expectRead('/v1/health/service/none', { json: [], isStale: false });
    await agent.expectRead('/v1/health/service/WEB', { ports: [80] });
  });

  test('a consistent read sees the preceding write', async () => {
    const { endpoints, register } = await startCluster();
    const agent = await startAgent(endpoints);
    await agent.expectRead(WEB, { ports: [80] });
    await register('web', 81);
    expect((await agent.read(`${WEB}?consistent`)).ports).toEqual([80, 81]);
  });

  test('an idle subscription is released, and one with a reader is kept', async () => {
    const agent = await startAgent((await startCluster()).endpoints);
    await agent.expectRead(WEB, { isStale: false, status: 200 });
    const subscription = agent.catalog.watch('db', { identities: [] }, () => {});
    await agent.time.advance(3_700_000);
    expect(agent.context.client.describe().discoveries).toMatchObject([{ service: 'db' }]);
    subscription.stop();
  });

  test('the status routes name the leader and the members', async () => {
    const agent = await startAgent((await startCluster()).endpoints);
    await agent.expectRead('/v1/status/leader', { json: '127.0.0.1:8300' });
    await agent.expectRead('/v1/status/peers', { json: ['127.0.0.1:8300'] });
  });

  test('other namespaces get 501 and a pointer to a member', async () => {
    const agent = await startAgent((await startCluster()).endpoints);
    expect(await agent.read(`${WEB}?ns=other`)).toMatchObject({
      status: 501,
      text: expect.stringContaining('a member'),
    });
  });

  test('a foreign Host header is rejected, also with a token', async () => {
    const { address } = await startAgent((await startCluster()).endpoints);
    const headers = { host: 'attacker.example', 'x-consul-token': 'any' };
    const status = await new Promise((resolve) =>
      httpGet(`http://${address}/v1/catalog/datacenters`, { headers }, (response) =>
        resolve(response.resume().statusCode),
      ),
    );
    expect(status).toBe(403);
  });
});

describe('with a cluster that is down', () => {
  test('a known service is served as stale until the cluster returns, and an unknown one fails', async () => {
    const { cluster, endpoints } = await startCluster();
    const agent = await startAgent(endpoints);
    await agent.expectRead(WEB, { ports: [80], isStale: false });
    await agent.expectRead('/v1/catalog/services', { json: { web: [] }, isStale: false });
    await cluster.kill('r1');
    const { headers, index } = await agent.expectRead(WEB, { ports: [80], isStale: true });
    expect(Number(headers.get('x-consul-lastcontact'))).toBeGreaterThan(0);
    await agent.expectRead('/v1/catalog/services', { json: { web: [] }, isStale: true });
    const paths = ['/v1/health/service/db', `${WEB}?consistent`];
    const failures = await Promise.all(paths.map((path) => agent.read(path)));
    expect(failures).toMatchObject([{ status: 500 }, { status: 500 }]);
    expect((await agent.read('/v1/status/leader')).json).toBe('');
    await agent.time.advance(3_700_000);
    expect((await agent.read(WEB)).ports).toEqual([80]);
    const blocked = agent.read(`${WEB}?index=${index}`);
    await cluster.restart('r1');
    expect(await blocked).toMatchObject({ ports: [80], isStale: false });
  });

  test('a restarted agent serves its disk cache as stale, also to a client with a token', async () => {
    const { cluster, endpoints } = await startCluster();
    const cacheDir = await fillCache(endpoints);
    await cluster.kill('r1');
    const agent = await startAgent(endpoints, { cacheDir });
    await agent.expectRead(WEB, { ports: [80], isStale: true });
    expect(await agent.read(WEB, 'rct_web.secret')).toMatchObject({ ports: [80], isStale: true });
    await agent.expectRead('/v1/health/service/WEB', { ports: [80] });
    expect((await agent.read('/v1/catalog/services')).status).toBe(500);
  });
});

describe('with a bad disk cache', () => {
  const createLogger = () => ({ ...NOOP_LOGGER, warn: vi.fn() });
  const expectWarning = ({ warn }: ReturnType<typeof createLogger>, fields: object) =>
    vi.waitFor(
      () => expect(warn).toHaveBeenCalledWith(expect.objectContaining(fields), expect.any(String)),
      POLL,
    );

  test('a damaged file is logged, and the lookup fails instead of returning no instances', async () => {
    const { cluster, endpoints } = await startCluster();
    const cacheDir = await fillCache(endpoints);
    const file = join(cacheDir, (await readdir(cacheDir))[0]!);
    await writeFile(file, 'garbage');
    await cluster.kill('r1');
    const logger = createLogger();
    const agent = await startAgent(endpoints, { cacheDir, logger });
    expect(await agent.read(WEB)).toMatchObject({
      status: 500,
      text: expect.stringContaining('"web"'),
    });
    await expectWarning(logger, { file });
  });

  test("another cluster's file is logged and ignored", async () => {
    const cacheDir = await fillCache((await startCluster()).endpoints);
    const { endpoints, register } = await startCluster();
    await register('web', 81);
    const logger = createLogger();
    const agent = await startAgent(endpoints, { cacheDir, logger });
    await agent.context.client.ready();
    await agent.expectRead(WEB, { ports: [80, 81] });
    await expectWarning(logger, { service: 'web', reason: expect.any(String) });
  });

  test('a failed write is logged, and lookups go on', async () => {
    const cacheDir = join(await createCacheDir(), 'file');
    await writeFile(cacheDir, '');
    const logger = createLogger();
    const agent = await startAgent((await startCluster()).endpoints, { cacheDir, logger });
    await agent.expectRead(WEB, { ports: [80] });
    await vi.waitFor(
      () =>
        expect(logger.warn).toHaveBeenCalledWith({ error: expect.anything() }, expect.any(String)),
      POLL,
    );
    expect((await agent.read(WEB)).ports).toEqual([80]);
  });
});

async function startMember() {
  const harness = await Harness.start({ extraListeners: [startConsulServer] });
  await eventually(() => harness.member.service.clusterVersion >= 7);
  const token = (await harness.readDataFile('owner.token')).trim();
  const owner = connect(harness.address, { token });
  onTestFinished(async () => {
    await owner.close();
    await harness.stop();
  });
  return { harness, owner, consul: harness.member.protocolServers[1]!.address };
}

test('a Consul registration has the same ID, tags, metadata and weights as on a member', async () => {
  const { harness, consul } = await startMember();
  const agent = await startAgent(harness.address);
  for (const Tags of [['a=1', 'a=2'], ['b']]) {
    const service = {
      Name: 'web',
      ID: 'web/1',
      Address: '10.0.0.2',
      Port: 80,
      Tags,
      Meta: { m: '1' },
    };
    const body = JSON.stringify(service);
    await fetch(`http://${consul}/v1/agent/service/register`, { method: 'PUT', body });
    expect((await get(consul, WEB)).json).toMatchObject([{ Service: { ID: 'web/1', Tags } }]);
    for (const path of [WEB, '/v1/catalog/service/web', '/v1/catalog/services'])
      await agent.expectRead(path, { text: (await get(consul, path)).text });
  }
});

describe('with access control', () => {
  async function startEnforcing() {
    const { harness, owner } = await startMember();
    const { access } = owner.admin;
    for (const service of ['web', 'db'])
      await owner.register(service, { address: '10.0.0.2', port: 80 }, { id: 'a', static: true });
    await access.setRole('web-reader', ['read web']);
    const token = await access.createToken('app', { roles: ['web-reader'] });
    const agentToken = await access.createToken('agent', { roles: ['caller'] });
    await access.setRoles('cert:ann', ['admin']);
    await access.setMode('enforce', { allowUnauthenticatedPeers: true });
    return { access, token, agent: await startAgent(harness.address, { token: agentToken }) };
  }

  test('a token reads only its services, an invalid one none, and a client without one all', async () => {
    const { agent, token } = await startEnforcing();
    await agent.expectRead('/v1/health/service/db', { ports: [80] });
    await agent.expectRead(WEB, { ports: [80] }, token);
    expect((await agent.read('/v1/health/service/db', token)).status).toBe(403);
    for (let i = 0; i < 3; i++) expect((await agent.read(WEB, `${token}x`)).status).toBe(403);
    await agent.expectRead('/v1/catalog/services', { text: '{"consul":[],"db":[],"web":[]}\n' });
    expect((await agent.read('/v1/catalog/services', token)).json).toEqual({ consul: [], web: [] });
  });

  test('revoking a token ends its blocking queries and its later reads', async () => {
    const { agent, access, token } = await startEnforcing();
    const queries = [
      await agent.block(WEB, token),
      await agent.block('/v1/catalog/services', token),
    ];
    await access.remove('token', 'app');
    for (const { response } of queries) expect((await response).status).toBe(403);
    expect((await agent.read(WEB, token)).status).toBe(403);
    expect((await agent.read(WEB)).ports).toEqual([80]);
  });

  test('removing a permission ends a blocking query, and granting it again allows reads', async () => {
    const { agent, access, token } = await startEnforcing();
    const { response } = await agent.block(WEB, token);
    await access.setRole('web-reader', ['read db']);
    expect((await response).status).toBe(403);
    await access.setRole('web-reader', ['read web']);
    expect((await agent.read(WEB, token)).ports).toEqual([80]);
  });
});
