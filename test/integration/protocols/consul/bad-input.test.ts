/** Tests that Consul's write endpoints refuse invalid and unsupported fields by name. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CHECKS_PER_INSTANCE_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start({ checks: '127.0.0.1' });
});
afterAll(() => consul.stop());

const REGISTER = 'agent/service/register';
const withValue = (names: string, value: unknown) =>
  Object.fromEntries(names.split(' ').map((name) => [name, value]));

/** Every field of a check in Consul's Go client, with zero values apart from a TTL. */
const CHECK = {
  ...withValue('CheckID Name Notes Status HTTP Method Body TCP UDP GRPC H2PING TLSServerName', ''),
  ...withValue('Script Shell DockerContainerID AliasNode AliasService OSService', ''),
  ...withValue('Interval Timeout DeregisterCriticalServiceAfter', '0s'),
  ...withValue('TLSSkipVerify GRPCUseTLS TCPUseTLS H2PingUseTLS DisableRedirects', false),
  ...withValue(
    'SuccessBeforePassing FailuresBeforeWarning FailuresBeforeCritical OutputMaxSize',
    0,
  ),
  ...withValue('Args ScriptArgs', []),
  Header: { Accept: ['a'] },
  TTL: '10m',
};
const SERVICE = {
  ...withValue('Address Kind SocketPath Namespace Partition', ''),
  ID: 'typed',
  Port: 1,
  Tags: ['a'],
  Meta: { a: 'b' },
  TaggedAddresses: { lan: { Address: '10.0.0.1', Port: 1 } },
  Weights: { Passing: 1, Warning: 0 },
  EnableTagOverride: false,
  ...withValue('Proxy Connect Locality', {}),
};
const NODE = { Node: 'n', Address: '10.0.0.1', Datacenter: 'dc1' };
const CATALOG_CHECK = {
  ...withValue('Node CheckID Status Notes Output ServiceName Type', ''),
  Name: 'c',
  ServiceID: 'typed',
  ServiceTags: ['a'],
  Definition: {},
};

/** Returns copies of `value` in which one field at any depth has a wrong type, with its path. */
function* withWrongTypes(value: unknown, path: string[] = []): Generator<[string, unknown]> {
  const isDuration = /^\d+[sm]$/.test(String(value)) && typeof value === 'string';
  for (const wrong of [{ a: 1 }, {}, [1], [], 'x', 1, true]) {
    const hasSameType =
      typeof wrong === typeof value && Array.isArray(wrong) === Array.isArray(value);
    if (!hasSameType && !(isDuration && wrong === 1)) yield [path.join('.') || 'body', wrong];
  }
  if (typeof value !== 'object' || value === null) return;
  for (const [key, item] of Object.entries(value))
    for (const [name, wrong] of withWrongTypes(item, [...path, key]))
      yield [
        name,
        Array.isArray(value) ? value.with(Number(key), wrong) : { ...value, [key]: wrong },
      ];
}

test.each([
  [REGISTER, { ...SERVICE, Name: 'typed', Check: CHECK, Checks: [{ TTL: '10m' }] }],
  ['agent/check/register', { ...CHECK, Name: 'c', ID: '', ServiceID: 'typed' }],
  ['agent/check/update/c', { Status: 'passing', Output: '' }],
  [
    'catalog/register',
    {
      ...NODE,
      ID: '',
      SkipNodeUpdate: false,
      ...withValue('NodeMeta TaggedAddresses', { a: 'b' }),
      Service: { ...SERVICE, Service: 'typed', CreateIndex: 0, ModifyIndex: 0 },
      Check: CATALOG_CHECK,
      Checks: [],
    },
  ],
  ['catalog/deregister', { ...NODE, ServiceID: '', CheckID: '' }],
])('%s accepts zero values, and names any field of a wrong type in a 400', async (path, body) => {
  expect(await consul.put(path, body)).toMatchObject({ status: 200 });
  for (const [name, wrongBody] of withWrongTypes(body)) {
    const response = await consul.put(path, wrongBody);
    expect([name, response.status, response.body]).toEqual([name, 400, mentioning(name)]);
  }
});

async function expectRefused(fields: object, mentions: readonly string[]): Promise<void> {
  const { status, body } = await consul.put(REGISTER, { Name: 'refused', Port: 1, ...fields });
  expect([status, body]).toEqual([400, mentioning(...mentions)]);
  expect((await consul.request('/v1/health/service/refused')).body).toEqual([]);
}

test.each([
  [{ Port: -1 }, ['Port']],
  [{ Port: 65_536 }, ['Port']],
  [{ Port: 1.5 }, ['Port']],
  [{ Name: 'a/b' }, ['/']],
  [{ Address: '0.0.0.0' }, ['address', '0.0.0.0']],
  [{ Weights: { Warning: 1 } }, ['Weights', 'Passing']],
  [{ Weights: { Passing: 70_000 } }, ['Weights.Passing', '65535']],
  [{ Kind: 'connect-proxy' }, ['Kind']],
  [{ Connect: { sidecar_service: {} } }, ['SidecarService']],
  [{ Connect: { Native: true } }, ['Connect']],
  [{ Proxy: { DestinationServiceName: 'db' } }, ['Proxy']],
  [{ SocketPath: '/run/a' }, ['SocketPath']],
  [{ Namespace: 'other' }, ['Namespace', 'other']],
  [{ Partition: 'other' }, ['Partition']],
  [{ Prot: 80 }, ['Prot']],
  [{ Checks: [null] }, ['Checks.0']],
  [{ Checks: [{}] }, ['TTL']],
])('the registration with %j is refused with 400', expectRefused);

const TCP = { TCP: '127.0.0.1:1', Interval: '1s' };
const HTTP = { HTTP: 'http://127.0.0.1/', Interval: '1s' };

test.each([
  ...['Script', 'DockerContainerID', 'AliasService', 'AliasNode', 'H2PING', 'UDP', 'OSService'].map(
    (name): [object, string[]] => [{ [name]: 'x', Interval: '1s' }, [name, 'TTL']],
  ),
  [{ Args: ['true'], Interval: '1s' }, ['Args']],
  [{ TTL: 'soon' }, ['TTL', 'soon']],
  [{ TTL: '5' }, ['TTL', '5']],
  [{ TTL: -1 }, ['TTL', '-1']],
  [{ TTL: '10ms' }, ['TTL', '0.01s']],
  [{ TTL: '1000h' }, ['TTL', '48h']],
  [{ TTL: '5s', Status: 'up' }, ['Status', 'up']],
  [{ TTL: '5s', OutputMaxSize: 10_000 }, ['OutputMaxSize', '4096']],
  [{ TTL: '5s', CheckID: '_node_maintenance' }, ['CheckID', 'reserved']],
  [{ ...TCP, TTL: '5s' }, ['Interval', 'TTL']],
  [{ ...TCP, Interval: '' }, ['Interval']],
  [{ ...TCP, Interval: '10ms' }, ['Interval', '0.01s']],
  [{ ...TCP, Timeout: '5m' }, ['Timeout', '300s']],
  [{ ...TCP, TCPUseTLS: true }, ['TCPUseTLS']],
  [{ ...TCP, FailuresBeforeWarning: 1, FailuresBeforeCritical: 3 }, ['FailuresBeforeWarning']],
  [{ ...TCP, TCP: '127.0.0.1' }, ['TCP', '127.0.0.1']],
  [{ GRPC: 'nowhere', Interval: '1s' }, ['GRPC', 'nowhere']],
  [{ ...HTTP, HTTP: 'file:///etc/passwd' }, ['http://', 'file:///etc/passwd']],
  [{ ...HTTP, Method: 'GET /' }, ['method', 'GET /']],
  [{ ...HTTP, Header: { a: ['b\r\nc: d'] } }, ['header a']],
  [{ ...HTTP, TLSServerName: 'web' }, ['TLSServerName']],
])('the check %j is refused with 400', (Check, mentions) => expectRefused({ Check }, mentions));

test('a thousand checks are refused, whether they come at once or one by one', async () => {
  const limit = String(CHECKS_PER_INSTANCE_MAX);
  await expectRefused({ Checks: Array(1_000).fill({ TTL: '10m' }) }, ['Checks', limit]);
  const Checks = Array(CHECKS_PER_INSTANCE_MAX).fill({ TTL: '10m' });
  expect((await consul.put(REGISTER, { Name: 'full', Port: 1, Checks })).status).toBe(200);
  const check = { Name: 'more', ServiceID: 'full', TTL: '10m' };
  const { status, body } = await consul.put('agent/check/register', check);
  expect([status, body]).toEqual([413, mentioning(limit)]);
});

test.each(['CheckID', 'Notes', 'Body'])(
  'a check with a huge %s is refused with 413',
  async (name) => {
    const Check = { ...HTTP, [name]: 'x'.repeat(50_000) };
    expect((await consul.put(REGISTER, { Name: 'huge', Port: 1, Check })).status).toBe(413);
  },
);

test.each([
  ['is not JSON', '{"Name":'],
  ['is nested deeply', `{"Name":"a","Port":1,"X":${'['.repeat(30_000)}${']'.repeat(30_000)}}`],
  ['has a Meta key __proto__', '{"Name":"a","Port":1,"Meta":{"__proto__":"x"}}'],
])('a body that %s is refused with 400', async (_, body) => {
  expect((await consul.request(`/v1/${REGISTER}`, { method: 'PUT', body })).status).toBe(400);
});

test("a query for a peer's instances is refused, and does not get the local ones", async () => {
  expect((await consul.request('/v1/health/service/web?peer=other')).status).toBe(400);
});

test.each([
  ['?partition=other', {}, 400],
  ['', { 'x-consul-partition': 'other' }, 400],
  ['', { 'x-consul-namespace': 'other' }, 400],
  ['?partition=default', { 'x-consul-partition': 'default', 'x-consul-namespace': 'default' }, 200],
])(
  'a request for "%s" with %o gets %i, and never the data of another',
  async (query, headers, status) => {
    for (const [method, path] of [
      ['GET', 'health/service/web'],
      ['GET', 'catalog/services'],
      ['GET', 'agent/services'],
      ['GET', 'session/list'],
      ['PUT', 'kv/a'],
    ])
      expect((await consul.request(`/v1/${path}${query}`, { method, headers })).status, path).toBe(
        status,
      );
  },
);
