/** Tests Consul's agent API, partly with requests that were recorded from real programs. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { CHECK_OUTPUT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';

const TTL = '600s';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start();
});
afterAll(() => consul.stop());

async function put(path: string, body?: object): Promise<void> {
  const { status, body: text } = await consul.put(`agent/${path}`, body);
  expect([path, status, text]).toEqual([path, 200, '']);
}

const register = (body: object) => put('service/register', body);
const get = async (path: string) => (await consul.request(`/v1/${path}`)).body;
const listInstances = async (service: string) => (await consul.client.instances(service)).instances;
const getStates = async (service: string) =>
  (await listInstances(service)).map(({ state }) => state);
const getCheck = async (id: string) => (await get('agent/checks'))[id];
const getCheckIds = async (name: string) =>
  Object.keys(await get(`agent/checks?filter=ServiceName=="${name}"`));

test('a Consul registration reads back as it was sent, and appears in the catalog for other clients', async () => {
  const fields = {
    ID: 'web/1',
    Port: 8080,
    Address: '10.0.0.5',
    Meta: { owner: 'ann', constructor: 'x' },
    Tags: ['urlprefix-/a', 'version=2', 'urlprefix-/a'],
    Weights: { Passing: 10, Warning: 3 },
    TaggedAddresses: { grpc: { Address: 'grpc://10.0.0.5:9000', Port: 9000 } },
    EnableTagOverride: true,
  };
  await register({ ...fields, Name: 'web', Check: { TTL, Status: 'passing', Notes: null } });
  const own = { Address: fields.Address, Port: fields.Port };
  const TaggedAddresses = { ...fields.TaggedAddresses, lan_ipv4: own, wan_ipv4: own };
  const service = { ...fields, Service: 'web', TaggedAddresses };
  expect(await get('health/service/web')).toMatchObject([
    {
      Service: service,
      Checks: [{ CheckID: 'serfHealth' }, { CheckID: 'service:web/1', Status: 'passing' }],
    },
  ]);
  const agentService = { ...service, Datacenter: 'dc1' };
  expect((await get('agent/services'))['web/1']).toEqual(agentService);
  for (const id of ['web/1', 'web%2F1'])
    expect(await get(`agent/service/${id}`)).toEqual({
      ...agentService,
      ContentHash: expect.any(String),
    });
  const [instance] = await listInstances('web');
  expect(instance).toMatchObject({ address: '10.0.0.5', weight: 1_000, state: 'UP' });
  expect(instance!.tags).toEqual({ 'urlprefix-/a': '', version: '2', ...fields.Meta });
});

test.each([{ TTL, Status: 'passing' }, undefined])(
  'repeating an identical Consul registration does not change the index (check: %j)',
  async (Check) => {
    const name = Check ? 'again-checked' : 'again';
    const body = { Name: name, ID: 'a/b', Port: 1, Check };
    await register(body);
    const { index } = await consul.request(`/v1/health/service/${name}`);
    await consul.harness.time.advance(10);
    await register(body);
    expect((await consul.request(`/v1/health/service/${name}`)).index).toBe(index);
    await put('service/deregister/a%2Fb');
    expect(await get(`health/service/${name}`)).toEqual([]);
  },
);

test("a Consul registration from localhost without an address gets the member's advertised address", async () => {
  const remoteConsul = await ConsulHarness.start({ clientAddress: '10.0.0.9:8655' });
  onTestFinished(() => remoteConsul.stop());
  await remoteConsul.put('agent/service/register', { Name: 'plain', Port: 1 });
  const [entry] = (await remoteConsul.request('/v1/health/service/plain')).body;
  expect([entry.Node.Address, entry.Service.Address]).toEqual(['10.0.0.9', '']);
});

test("agent/services on a member has another machine's address, because vmagent would use that of agent/self", async () => {
  const member = await ConsulHarness.start({ settings: { 'trusted-proxies': '127.0.0.1' } });
  onTestFinished(() => member.stop());
  const headers = { 'x-forwarded-for': '10.0.0.7' };
  await member.put('agent/service/register', { Name: 'a', Port: 1 }, headers);
  expect((await member.request('/v1/agent/services', { headers })).body.a.Address).toBe('10.0.0.7');
  expect((await member.request('/v1/health/service/a')).body).toMatchObject([
    { Node: { Address: '10.0.0.7' }, Service: { Address: '' } },
  ]);
});

test('a Consul registration accepts any spelling of field names, and its check starts as critical', async () => {
  const check = { ttl: TTL, deregister_critical_service_after: '5m' };
  await register({ name: 'small', id: 'a', PORT: 1, check, tags: null, enable_tag_override: true });
  expect(await get('agent/service/a')).toMatchObject({ Port: 1, EnableTagOverride: true });
  expect(await getCheck('service:a')).toMatchObject({ Status: 'critical', Type: 'ttl' });
});

test('each heartbeat route sets the status and output of a check with its own CheckID', async () => {
  await register({ Name: 'beats', Port: 1, Check: { CheckID: 'own:id', TTL, Notes: 'n' } });
  for (const [path, body, Status, Output, state] of [
    ['pass/own%3Aid?note=fine', undefined, 'passing', 'fine', 'UP'],
    ['warn/own:id?note=slow', undefined, 'warning', 'slow', 'UP'],
    ['fail/own:id', undefined, 'critical', '', 'DOWN'],
    ['update/own:id', { status: 'passing', output: 'ok' }, 'passing', 'ok', 'UP'],
  ] as const) {
    await put(`check/${path}`, body);
    expect(await getCheck('own:id')).toMatchObject({ Status, Output, Notes: 'n' });
    expect(await getStates('beats')).toEqual([state]);
    expect(await get('health/service/beats?passing')).toHaveLength(Status === 'passing' ? 1 : 0);
  }
});

test('a heartbeat with a megabyte of output is accepted, and the output is truncated visibly', async () => {
  await register({ Name: 'verbose', Port: 1, Check: { TTL } });
  await put('check/update/service:verbose', { Status: 'passing', Output: 'é'.repeat(2 ** 19) });
  const { Status, Output } = await getCheck('service:verbose');
  expect([Status, Output]).toEqual(['passing', mentioning('éé', 'truncated')]);
  expect(Buffer.byteLength(Output)).toBeLessThanOrEqual(CHECK_OUTPUT_BYTES_MAX);
});

test('"Check":{} means no check, and deregistering twice is no error', async () => {
  await register({ Name: 'plain', Port: 1, Check: {}, Checks: null });
  expect(await getStates('plain')).toEqual(['UP']);
  expect(await getCheckIds('plain')).toEqual([]);
  for (let i = 0; i < 2; i++) await put('service/deregister/plain');
  expect(await listInstances('plain')).toEqual([]);
});

test('registering again keeps the status, the other checks and maintenance mode, also under a new name', async () => {
  const body = { ID: 'repeats', Port: 1, Check: { TTL } };
  await register({ ...body, Name: 'before' });
  await put('check/pass/service:repeats');
  await put('check/register', { Name: 'extra', ServiceID: 'repeats', TTL, Status: 'warning' });
  await put('service/maintenance/repeats?enable=true&reason=disk');
  for (const Name of ['before', 'after']) {
    await register({ ...body, Name });
    expect(await get(`agent/checks?filter=ServiceName=="${Name}"`)).toMatchObject({
      'service:repeats': { Status: 'passing' },
      extra: { Status: 'warning' },
      '_service_maintenance:repeats': { Notes: 'disk' },
    });
  }
  expect(await listInstances('before')).toEqual([]);
});

test('replace-existing-checks removes the checks that the registration does not name', async () => {
  await register({ Name: 'replaced', Port: 1, Check: { CheckID: 'old', TTL } });
  const body = { Name: 'replaced', Port: 1, Check: { CheckID: 'new', TTL } };
  await put('service/register?replace-existing-checks=true', body);
  expect(await getCheckIds('replaced')).toEqual(['new']);
});

test.each(['same', 'renamed'])(
  'replace-existing-checks ends the maintenance mode of a service with the %s name',
  async (kind) => {
    const ID = `resumed-${kind}`;
    await register({ ID, Name: 'resumed-same', Port: 1 });
    await put(`service/maintenance/${ID}?enable=true`);
    await put('service/register?replace-existing-checks', { ID, Name: ID, Port: 1 });
    expect(await get(`agent/health/service/id/${ID}`)).toMatchObject({
      AggregatedStatus: 'passing',
    });
  },
);

test('a Warning weight of 0 reads back as written, and a check has an empty Definition', async () => {
  const Weights = { Passing: 2, Warning: 0 };
  await register({ Name: 'weightless', Port: 1, Weights, Check: { TTL } });
  const [{ Service, Checks }] = await get('health/service/weightless');
  expect([Service.Weights, Checks[1].Definition]).toEqual([Weights, {}]);
});

test('check/register of an existing check keeps its status, as go-zero needs, and check/deregister removes it', async () => {
  await register({ Name: 'zero', Port: 1, Checks: [{ CheckID: 'z', TTL, Status: 'passing' }] });
  await put('check/register', { ID: 'z', Name: 'renamed', ServiceID: 'zero', TTL });
  expect(await getCheck('z')).toMatchObject({ Name: 'renamed', Status: 'passing' });
  await put('check/fail/z');
  for (let i = 0; i < 2; i++) await put('check/deregister/z');
  expect([await getCheckIds('zero'), await getStates('zero')]).toEqual([[], ['UP']]);
});

test('a check ID that another service of the machine has moves to the new service', async () => {
  for (const Name of ['first', 'second'])
    await register({ Name, Port: 1, Check: { CheckID: 'shared', TTL } });
  await put('check/pass/shared');
  expect([await getCheckIds('first'), await getCheckIds('second')]).toEqual([[], ['shared']]);
});

test.each(['passing', 'critical'])(
  'service maintenance is a separate check, and ending it leaves a %s check as it is',
  async (Status) => {
    const Name = `maintained-${Status}`;
    await register({ Name, Port: 1, Check: { TTL, Status } });
    for (const reason of ['disk', 'later'])
      await put(`service/maintenance/${Name}?enable=true&reason=${reason}`);
    expect(await getCheck(`_service_maintenance:${Name}`)).toMatchObject({
      Status: 'critical',
      Notes: 'disk',
    });
    expect(await getCheck(`service:${Name}`)).toMatchObject({ Status });
    expect(await getStates(Name)).toEqual(['DOWN']);
    await put(`service/maintenance/${Name}?enable=false`);
    expect(await getCheckIds(Name)).toEqual([`service:${Name}`]);
    expect(await getStates(Name)).toEqual([Status === 'passing' ? 'UP' : 'DOWN']);
  },
);

test('node maintenance covers services that register later, and is separate from service maintenance', async () => {
  const node = await ConsulHarness.start();
  onTestFinished(() => node.stop());
  const getChecks = async () => (await node.request('/v1/agent/checks')).body;
  const countPassing = async () =>
    (await node.request('/v1/health/service/db?passing')).body.length;
  await node.put('agent/maintenance?enable=1&reason=kernel');
  expect(await getChecks()).toMatchObject({ _node_maintenance: { Notes: 'kernel' } });
  await node.put('agent/service/register', { Name: 'db', Port: 1 });
  await node.put('agent/service/maintenance/db?enable=false');
  expect(await countPassing()).toBe(0);
  await node.put('agent/service/maintenance/db?enable=true');
  await node.put('agent/maintenance?enable=false');
  expect(Object.keys(await getChecks())).toEqual(['_service_maintenance:db']);
  await node.put('agent/check/deregister/_service_maintenance:db');
  expect(await countPassing()).toBe(1);
});

test('agent/service/ID has a ContentHash that changes only with the definition', async () => {
  const registerAndHash = async (Port: number) => {
    await register({ Name: 'hashed', Port });
    const { body } = await consul.request('/v1/agent/service/hashed');
    return body.ContentHash;
  };
  const first = await registerAndHash(1);
  expect(first).toMatch(/^[\da-f]{16}$/);
  expect(await registerAndHash(2)).not.toBe(first);
  expect(await registerAndHash(1)).toBe(first);
});

test.each(['id', 'name'])(
  'agent/health/service/%s reports the health in its status',
  async (by) => {
    const Name = `by-${by}`;
    const path = `/v1/agent/health/service/${by}/${Name}`;
    expect((await consul.request(path)).status).toBe(404);
    await register({ Name, Port: 1, Check: { TTL } });
    for (const [change, status, health] of [
      [`check/pass/service:${Name}`, 200, 'passing'],
      [`check/warn/service:${Name}`, 429, 'warning'],
      [`check/fail/service:${Name}`, 503, 'critical'],
      [`service/maintenance/${Name}?enable=true`, 503, 'maintenance'],
    ] as const) {
      await put(change);
      const entry = { AggregatedStatus: health, Service: { ID: Name } };
      expect(await consul.request(path)).toMatchObject({
        status,
        body: by === 'id' ? entry : [entry],
      });
      const response = await consul.request(`${path}?format=text`);
      expect(response).toMatchObject({ status, body: health });
      expect(response.headers.get('x-consul-reason')).toBe(health);
    }
  },
);

test('filter= narrows agent/services, and is refused where it has no effect', async () => {
  for (const env of ['prod', 'test']) await register({ Name: env, Port: 1, Meta: { env } });
  expect(Object.keys(await get('agent/services?filter=Meta.env==prod'))).toEqual(['prod']);
  for (const path of ['services?filter=Nothing==1', 'members?filter=Name==a'])
    expect((await consul.request(`/v1/agent/${path}`)).status).toBe(400);
});

test('agent/self, members, host and version describe the member', async () => {
  const { Config, Member, Stats } = await get('agent/self');
  expect(Config).toMatchObject({ Datacenter: 'dc1', Revision: expect.any(String) });
  expect(Stats.consul.leader).toBe('true');
  expect(Member).toMatchObject({ Name: Config.NodeName, Addr: '127.0.0.1', Status: 1 });
  expect(await get('agent/members')).toEqual([Member]);
  expect((await get('agent/host')).Host).toEqual({ hostname: Config.NodeName });
  const version = { SHA: Config.Revision, BuildDate: '', HumanVersion: Config.Version, FIPS: '' };
  expect(await get('agent/version')).toEqual(version);
});

test("Consul 1.22's named ports read back, and the default one is the instance's port", async () => {
  const Ports = [
    { Name: 'admin', Port: 9000, Default: false },
    { Name: 'http', Port: 8080, Default: true },
  ];
  await register({ Name: 'multi', Address: '10.0.0.5', Ports });
  const service = await get('agent/service/multi');
  expect(service).toMatchObject({ Port: 8080, Ports });
  expect(await get('health/service/multi')).toMatchObject([{ Service: { Port: 8080, Ports } }]);
  expect(await get('catalog/service/multi')).toMatchObject([{ ServicePorts: Ports }]);
  expect(await listInstances('multi')).toMatchObject([
    { port: 8080, ports: { admin: 9000, http: 8080 } },
  ]);
  await register({ Name: 'multi', Port: service.Port, Ports: service.Ports });
});

const namedPort = (Name: string, Default: boolean, Port = 80) => ({ Name, Port, Default });

test.each([
  ['no default', { Ports: [namedPort('a', false)] }],
  ['two defaults', { Ports: [namedPort('a', true), namedPort('b', true)] }],
  ['one name twice', { Ports: [namedPort('a', true), namedPort('a', false)] }],
  ['a blank name', { Ports: [namedPort(' ', true)] }],
  ['port 0', { Ports: [namedPort('a', true, 0)] }],
  ['another Port', { Port: 81, Ports: [namedPort('a', true)] }],
])('named ports with %s are refused, as in Consul', async (_, fields) => {
  const response = await consul.put('agent/service/register', { Name: 'bad-ports', ...fields });
  expect(response).toMatchObject({ status: 400, body: mentioning('Ports') });
});

test.each([
  ['PUT check/pass/none', undefined, 500, 'CheckID "none" does not have associated TTL'],
  ['PUT check/update/none', {}, 400, "Invalid check status: ''"],
  ['PUT check/register', { TTL }, 400, 'Missing check name'],
  ['PUT check/register', { Name: 'c', TTL, ServiceID: 'x' }, 500, 'ServiceID "x" does not exist'],
  ['PUT service/register', { Port: 1 }, 400, 'Missing service name'],
  ['PUT service/maintenance/x?enable=true', undefined, 404, 'No service registered with ID "x"'],
  ['PUT maintenance', undefined, 400, 'Missing value for enable'],
  ['PUT maintenance?enable=yes', undefined, 400, 'Invalid value for enable: "yes"'],
  ['GET service/x', undefined, 404, 'unknown service ID: x'],
])(
  "%s with the body %j fails with Consul's status and text",
  async (request, body, status, text) => {
    const [method = '', path] = request.split(' ');
    const options = { method, ...(body && { body: JSON.stringify(body) }) };
    const response = await consul.request(`/v1/agent/${path}`, options);
    expect([response.status, response.body]).toEqual([status, text]);
  },
);

test('a Consul registration with a cross-site Origin header is rejected with 403', async () => {
  const headers = { origin: 'https://example.org' };
  const response = await consul.put('agent/service/register', { Name: 'page', Port: 1 }, headers);
  expect(response.status).toBe(403);
});

test('node maintenance covers a new service beside earlier ones only when it is enabled again', async () => {
  const node = await ConsulHarness.start();
  onTestFinished(() => node.stop());
  const listPassing = async () => (await node.request('/v1/health/service/db?passing')).body;
  await node.put('agent/service/register', { Name: 'web', Port: 1 });
  await node.put('agent/maintenance?enable=true');
  await node.put('agent/service/register', { Name: 'db', Port: 2 });
  expect(await listPassing()).toHaveLength(1);
  await node.put('agent/maintenance?enable=true');
  expect(await listPassing()).toEqual([]);
});
