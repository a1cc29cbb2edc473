/** Tests the agent's HTTP listener. The conformance matrix covers its routing. */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { json } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { startHttpApi } from '../../../src/agent/apis/http.js';
import type { Client } from '../../../src/client/index.js';
import { startAgentApis } from '../../support/agent/apis.js';
import { errorWith } from '../../support/assertions/errors.js';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { EventStream } from '../../support/protocols/http/harness.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

type Agent = Awaited<ReturnType<typeof startAgentApis>>;

let harness: Harness;
let admin: Client;
let agent: Agent;
let notReadyReason: string | undefined;

beforeAll(async () => {
  harness = await Harness.start();
  await eventually(() => harness.member.service.clusterVersion >= 7);
  admin = connect(harness.address, { token: (await harness.readDataFile('owner.token')).trim() });
  const token = await admin.admin.access.createToken('agent', { roles: ['service'] });
  await admin.admin.access.createToken('operator', { roles: ['admin'] });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await register('web', 'a');
  agent = await startAgentApis([harness.address], { token, getReadiness: () => notReadyReason });
});

afterAll(async () => {
  await agent.close();
  await admin.close();
  await harness.stop();
});

const poll = <T>(read: () => T) => expect.poll(read, { timeout: WAIT_TIMEOUT_MS, interval: 10 });
const register = (service: string, id: string) =>
  admin.register(service, { address: '10.0.0.1', port: id.charCodeAt(0) }, { id });
const request = (path: string, init: RequestInit = {}, { at }: Agent = agent) =>
  fetch(`http://${at.http}${path}`, init);
const readJson = async (path: string, init?: RequestInit) =>
  (await (await request(path, init)).json()) as Record<string, unknown>;
const withToken = (token: string) => ({ headers: { authorization: `Bearer ${token}` } });

async function watch(service: string, init: RequestInit = {}, target = agent) {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const response = await request(
    `/api/v1/services/${service}?watch=true`,
    { ...init, signal: abort.signal },
    target,
  );
  expect(response.status).toBe(200);
  return new EventStream(response, abort);
}

test('GET /services lists the services with their health', async () => {
  expect((await readJson('/api/v1/services')).services).toContainEqual(
    expect.objectContaining({ service: 'web', up: 1, reason: 'ok' }),
  );
});

test('an event stream reports the undrain of an instance that changed while drained', async () => {
  const registration = await register('drained', 'a');
  await admin.admin.drain('drained', 'a', { force: true });
  await registration.set({ tags: { version: '2' } });
  const events = await watch('drained');
  await events.next('snapshot');
  await admin.admin.undrain('drained', 'a');
  await register('drained', 'b');
  const { changes } = (await events.next('changes'))!.data;
  expect(changes).toContainEqual(
    expect.objectContaining({ instance: expect.objectContaining({ id: 'a', state: 'UP' }) }),
  );
});

test('a long poll and an event stream both receive a new instance', async () => {
  await register('cart', 'a');
  const events = await watch('cart');
  expect((await events.next('snapshot'))?.data).toMatchObject({ instances: [{ id: 'a' }] });
  const { changed } = await readJson('/api/v1/services/cart');
  using waitForChange = vi.spyOn(agent.options.catalog, 'waitForChange');
  const longPoll = readJson(`/api/v1/services/cart?after=${changed}&wait=1m`);
  await poll(() => waitForChange).toHaveBeenCalled();
  await register('cart', 'b');
  expect(await longPoll).toMatchObject({ instances: [{ id: 'a' }, { id: 'b' }] });
  expect((await events.next('changes'))?.data).toMatchObject({
    changes: [{ type: 'JOIN', instance: { id: 'b' } }],
  });
});

test('GET /prometheus lists the instances of all services', async () => {
  expect(await readJson('/api/v1/prometheus')).toContainEqual({
    targets: ['10.0.0.1:97'],
    labels: expect.objectContaining({ __meta_rollcall_service: 'web' }),
  });
});

test.each([
  '/services',
  '/services/web',
  '/services/web/pick',
  '/services/web?watch=true',
  '/prometheus',
])('GET %s with a token that the cluster rejects fails with 401', async (path) => {
  expect((await request(`/api/v1${path}`, withToken('wrong'))).status).toBe(401);
});

test("a token's event stream ends when the token is revoked", async () => {
  const token = await admin.admin.access.createToken('caller', { roles: ['service'] });
  const events = await watch('web', withToken(token));
  expect(await events.next('snapshot')).toBeDefined();
  await admin.admin.access.remove('token', 'caller');
  expect((await events.next('problem'))?.data).toMatchObject({ code: 'UNAUTHENTICATED' });
});

test.each([
  ['PUT', '/api/v1/services/web/instances/b'],
  ['DELETE', '/api/v1/services/web'],
  ['PUT', '/api/v1/nodes/config'],
  ['GET', '/ui/'],
])('%s %s fails with an error that points to the members', async (method, path) => {
  expect(await readJson(path, { method })).toMatchObject({
    status: 501,
    code: 'UNIMPLEMENTED',
    detail: expect.stringContaining('member'),
  });
});

test.each(['/services', '/services/web', '/nodes/config'])(
  'GET %s in a namespace is rejected',
  async (path) => {
    const headers = { 'rollcall-namespace': 'other' };
    expect(await readJson(`/api/v1${path}`, { headers })).toMatchObject({ code: 'UNIMPLEMENTED' });
  },
);

test('the OpenAPI document has only the routes of the agent', async () => {
  const { paths } = await readJson('/api/v1/openapi.json');
  expect(Object.keys(paths as object).map((path) => path.replace('/api/v1', ''))).toEqual([
    '/services',
    '/services/{service}',
    '/services/{service}/pick',
    '/prometheus',
    '/nodes/{path}',
  ]);
});

test.each(['/api/v1/services/web', '/metrics'])(
  'GET %s under a foreign host name is denied, even with a token',
  async (path) => {
    const headers = { host: 'rebound.example', authorization: 'Bearer any' };
    const [response] = (await once(
      get(`http://${agent.at.http}${path}`, { headers }),
      'response',
    )) as [IncomingMessage];
    expect(await json(response)).toMatchObject({ status: 403, reason: 'HOST_NOT_ALLOWED' });
  },
);

test('/readyz responds with 503 and the reason while the agent is not ready', async () => {
  notReadyReason = 'starting';
  const response = await request('/readyz');
  expect([response.status, await response.text()]).toEqual([503, 'starting\n']);
  notReadyReason = undefined;
  expect((await request('/readyz')).status).toBe(200);
});

test('/metrics counts the requests', async () => {
  await request('/api/v1/services/web/pick');
  expect(await (await request('/metrics')).text()).toContain(
    'rollcall_agent_http_requests_total{method="HTTP/GET /services/{service}/pick",code="OK"}',
  );
});

test('while the cluster is down, cached responses carry Age and unknown services fail with 503', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  await cluster
    .connect({ timeoutMs: WAIT_TIMEOUT_MS })
    .register('web', { address: '10.0.0.1', port: 80 });
  await using ownAgent = await startAgentApis(cluster.endpoints);
  const paths = [
    '/services/web',
    '/services/web/pick',
    '/services/web?watch=true',
    '/prometheus?service=web',
  ];
  const read = async (path: string) => {
    const { status, headers, body } = await request(`/api/v1${path}`, {}, ownAgent);
    await body?.cancel();
    return { status, age: headers.get('age') };
  };
  for (const path of paths) await poll(() => read(path)).toEqual({ status: 200, age: null });
  await cluster.kill('r1');
  for (const path of paths)
    await poll(() => read(path)).toEqual({ status: 200, age: expect.stringMatching(/^\d+$/) });
  expect((await read('/services/other')).status).toBe(503);
  await cluster.restart('r1');
});

test('the listener rejects an address that is not loopback', async () => {
  await expect(
    startHttpApi(agent.context, { ...agent.options, listen: '0.0.0.0:0' }),
  ).rejects.toEqual(errorWith('INVALID_ARGUMENT'));
});
