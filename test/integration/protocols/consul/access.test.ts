/**
 * Tests that in `enforce` mode, the Consul and Eureka APIs reveal and change nothing without the
 * required permission.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CheckAllowlist } from '../../../../src/common/health/allowlist.js';
import { createConsulApi, startConsulServer } from '../../../../src/protocols/consul/server.js';
import { EUREKA_API, startEurekaServer } from '../../../../src/protocols/eureka/server.js';
import { connect } from '../../../support/client/connect.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { sendRaw } from '../../../support/protocols/http/raw-request.js';

const ROUTES = [
  ...createConsulApi({ allowlist: new CheckAllowlist(undefined), trustedProxies: [] }).routes,
  ...EUREKA_API.routes,
];
const PUBLIC_PATHS = ['/', '/v1/catalog/datacenters', '/v1/status/leader'];
const GRANTS = {
  web: ['register web'],
  reader: ['read web', 'read Shop', 'read gone'],
  upper: ['read DB', 'read NONE'],
};

let harness: Harness;
let admin: ReturnType<typeof connect>;
const tokens: Record<string, string> = {};

/** Sends a request such as "GET /v1/agent/self", authenticated with the token named `token`. */
function send(request: string, token?: string, body?: object) {
  const [method = '', path = ''] = request.split(' ');
  const { address } = harness.member.protocolServers[path.startsWith('/eureka') ? 2 : 1]!;
  const headers = token === undefined ? {} : { authorization: `Bearer ${tokens[token]}` };
  return sendRaw(address, path, { method, headers, body: body ? JSON.stringify(body) : '' });
}

const getStatus = async (request: string, token?: string) => (await send(request, token)).status;
const getResponseKeys = async (request: string, token: string) =>
  Object.keys(JSON.parse((await send(request, token)).body));
const registration = (Name: string) => ({ Name, Port: 80, Check: { TTL: '5m' } });

beforeAll(async () => {
  harness = await Harness.start({ extraListeners: [startConsulServer, startEurekaServer] });
  const bootstrapClient = connect(harness.address);
  tokens.admin = await bootstrapClient.admin.access.createToken('admin', { roles: ['admin'] });
  await bootstrapClient.close();
  admin = connect(harness.address, { token: tokens.admin });
  const { access } = admin.admin;
  for (const [name, grants] of Object.entries(GRANTS)) {
    await access.setRole(name, grants);
    tokens[name] = await access.createToken(name, { roles: [name] });
  }
  await admin.admin.createNamespace('staging');
  await access.setMode('enforce', { allowUnauthenticatedPeers: true, allowDeregistrations: true });
  for (const [name, token, query] of [
    ['web', 'web', ''],
    ['db', 'admin', ''],
    ['Shop', 'admin', ''],
    ['web', 'admin', '?ns=staging'],
  ] as const) {
    const request = `PUT /v1/agent/service/register${query}`;
    expect(await send(request, token, registration(name))).toMatchObject({ status: 200 });
  }
});
afterAll(async () => {
  await admin.close();
  await harness.stop();
});

test.each(ROUTES.map(({ verb, path }) => [verb, path]))(
  '%s %s without a token gets 403 unless it is public, whether or not the service exists',
  async (verb, path) => {
    for (const query of ['', '?ns=staging']) {
      const [present, absent] = await Promise.all(
        ['db', 'none'].map((name) =>
          send(`${verb} ${path.replace(/:\w+(\{.*\})?/g, name)}${query}`),
        ),
      );
      expect(present!.status).toBe(PUBLIC_PATHS.includes(path) ? 200 : 403);
      expect(present).toEqual(absent);
    }
  },
);

test('the Consul agent API lists only the services on which the token has a permission', async () => {
  expect(await getResponseKeys('GET /v1/agent/services', 'admin')).toEqual(['Shop', 'db', 'web']);
  expect(await getResponseKeys('GET /v1/agent/services', 'reader')).toEqual(['Shop', 'web']);
  expect(await getResponseKeys('GET /v1/agent/services', 'web')).toEqual(['web']);
  expect(await getResponseKeys('GET /v1/agent/checks', 'web')).toEqual(['service:web']);
});

test.each(['services', 'checks'])(
  '/v1/agent/%s returns 403 in a namespace where the token has no role',
  async (list) => {
    expect(await getStatus(`GET /v1/agent/${list}?ns=staging`, 'web')).toBe(403);
    expect(await getResponseKeys(`GET /v1/agent/${list}?ns=staging`, 'admin')).toHaveLength(1);
  },
);

test.each([
  'PUT /v1/agent/service/deregister/NAME',
  'PUT /v1/agent/service/maintenance/NAME?enable=true',
  'PUT /v1/agent/check/fail/service:NAME',
  'PUT /v1/agent/check/deregister/service:NAME',
  'GET /v1/agent/service/NAME',
  'GET /v1/agent/health/service/name/NAME',
  'GET /v1/health/service/NAME',
  'GET /eureka/apps/NAME',
])('%s does not reveal a service on which the token has no permission', async (request) => {
  const respond = async (name: string) => {
    const { status, body } = await send(request.replace('NAME', name), 'web');
    return { status, body: body.replaceAll(name, 'NAME') };
  };
  expect(await respond('db')).toEqual(await respond('none'));
  expect((await admin.instances('db')).instances).toHaveLength(1);
});

test.each(['/eureka/apps', '/v1/health/service', '/v1/catalog/service'])(
  '%s/NAME authorizes against the registered spelling of a case-insensitive service name',
  async (path) => {
    for (const name of ['WEB', 'SHOP', 'shop'])
      expect([name, await getStatus(`GET ${path}/${name}`, 'reader')]).toEqual([name, 200]);
    const emptyStatus = path.startsWith('/eureka') ? 404 : 200;
    expect(await getStatus(`GET ${path}/GONE`, 'reader')).toBe(emptyStatus);
    expect(await send(`GET ${path}/DB`, 'reader')).toEqual({
      status: 403,
      body: expect.not.stringContaining('db'),
    });
    expect(await send(`GET ${path}/DB`, 'upper')).toEqual(await send(`GET ${path}/NONE`, 'upper'));
  },
);

test('a token with only `register` can update and deregister its own Consul registration', async () => {
  const states = async () => (await admin.instances('web')).instances.map(({ state }) => state);
  for (const [request, expected] of [
    ['check/pass/service:web', ['UP']],
    ['maintenance?enable=true', ['DOWN']],
    ['maintenance?enable=false', ['UP']],
    ['service/maintenance/web?enable=true', ['DOWN']],
    ['service/maintenance/web?enable=false', ['UP']],
    ['service/deregister/web', []],
  ] as const) {
    const status = await getStatus(`PUT /v1/agent/${request}`, 'web');
    expect([request, status, await states()]).toEqual([request, 200, expected]);
    expect((await admin.instances('db')).instances[0]!.maintenance).toBeUndefined();
  }
});

test.each([
  ['only `read`', 'reader'],
  ['the same permissions as the owner', 'rival'],
])('a token with %s cannot change or remove the services of a catalog node', async (_, token) => {
  const { access } = admin.admin;
  tokens.rival ??= await access.createToken('rival', { roles: ['web'] });
  const node = { Node: 'external', Address: '10.0.0.1' };
  const body = { ...node, Service: { Service: 'web', Port: 80 } };
  expect((await send('PUT /v1/catalog/register', 'web', body)).status).toBe(200);
  const check = { ...node, Check: { Name: 'down', ServiceID: 'web' } };
  for (const change of [check, { ...body, Address: '10.0.0.2' }])
    expect((await send('PUT /v1/catalog/register', token, change)).status).toBe(403);
  expect((await send('PUT /v1/catalog/deregister', token, node)).status).toBe(403);
  expect((await admin.instances('web')).instances).toMatchObject([
    { address: '10.0.0.1', state: 'UP' },
  ]);
});

test("a token cannot take or block the service ID and check ID of another token's service", async () => {
  const { access } = admin.admin;
  await access.setRole('neighbor', ['register neighbor', 'read db']);
  tokens.neighbor = await access.createToken('neighbor', { roles: ['neighbor'] });
  const body = { ...registration('neighbor'), ID: 'db' };
  expect((await send('PUT /v1/agent/service/register', 'neighbor', body)).status).toBe(200);
  expect(await getStatus('PUT /v1/agent/check/pass/service:db', 'admin')).toBe(200);
  expect(await getStatus('PUT /v1/agent/service/deregister/db', 'neighbor')).toBe(200);
  expect((await admin.instances('db')).instances).toMatchObject([{ state: 'UP' }]);
  expect((await admin.instances('neighbor')).instances).toEqual([]);
});

test('SkipNodeUpdate does not give a service the node address that another token registered', async () => {
  const register = (token: string, Service: string, Address: string) =>
    send('PUT /v1/catalog/register', token, {
      Node: 'shared',
      Address,
      SkipNodeUpdate: true,
      Service: { Service, Port: 80 },
    });
  expect(await register('web', 'web', '10.6.6.6')).toMatchObject({ status: 200 });
  expect(await register('admin', 'payments', '10.0.0.1')).toMatchObject({ status: 200 });
  expect((await admin.instances('payments')).instances).toMatchObject([{ address: '10.0.0.1' }]);
});

test("a service's token may read the service `consul`, but not register a check of a node", async () => {
  const node = { Node: 'n', Address: '10.0.0.1' };
  const check = { Name: 'disk', TTL: '5m' };
  expect((await send('PUT /v1/agent/check/register', 'web', check)).status).toBe(403);
  for (const body of [node, { ...node, Check: { Name: 'disk' } }])
    expect((await send('PUT /v1/catalog/register', 'web', body)).status).toBe(403);
  const body = { ...node, Service: { Service: 'web', Port: 1 } };
  expect((await send('PUT /v1/catalog/register', 'web', body)).status).toBe(200);
  expect(await getStatus('GET /v1/health/service/consul', 'reader')).toBe(200);
  expect(await getStatus('GET /v1/status/leader?token=left-over')).toBe(403);
});
