/**
 * Tests that programs that register through the Consul agent API stay in the catalog as long as
 * they pass their TTL checks. Replays requests recorded from such programs.
 */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/errors.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';

/**
 * A TTL that outlasts the tests, so that only the instance under test times out. If several timed
 * out together, self-preservation would keep them listed.
 */
const LONG_TTL = '600s';

let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start();
});
afterAll(() => consul.stop());

const put = (path: string, body?: object) =>
  consul.request(path, { method: 'PUT', ...(body && { body: JSON.stringify(body) }) });
const register = (body: object) => put('/v1/agent/service/register', body);
const listInstances = async (service: string) => (await consul.client.instances(service)).instances;
const getHealth = async (name: string) => (await consul.request(`/v1/health/service/${name}`)).body;

test('a Consul registration reads back as it was sent, and appears in the catalog for other clients', async () => {
  const registration = {
    ID: 'web/1',
    Name: 'web',
    Port: 8080,
    Address: '10.0.0.5',
    Meta: { owner: 'ann' },
    Tags: ['urlprefix-/a', 'version=2', 'urlprefix-/a'],
    Weights: { Passing: 10 },
    Check: { TTL: LONG_TTL, Status: 'passing', Notes: null },
  };
  expect((await register(registration)).status).toBe(200);
  expect(await getHealth('web')).toMatchObject([
    {
      Service: {
        ID: 'web/1',
        Service: 'web',
        Address: '10.0.0.5',
        Port: 8080,
        Tags: registration.Tags,
        Meta: { owner: 'ann' },
        Weights: { Passing: 1_000 },
      },
      Checks: [{ CheckID: 'service:web/1', Status: 'passing' }],
    },
  ]);
  expect(await listInstances('web')).toMatchObject([
    { address: '10.0.0.5', weight: 1_000, state: 'UP', tags: { version: '2', owner: 'ann' } },
  ]);
  expect(Object.keys((await consul.request('/v1/agent/services')).body)).toEqual(['web/1']);
});

test.each([{ TTL: '20s', Status: 'passing' }, undefined])(
  'repeating an identical Consul registration does not change the index (check: %j)',
  async (Check) => {
    const name = Check ? 'again-checked' : 'again';
    const body = { Name: name, ID: 'a/b', Port: 1, ...(Check && { Check }) };
    await register(body);
    const { index } = await consul.request(`/v1/health/service/${name}`);
    await register(body);
    expect((await consul.request(`/v1/health/service/${name}`)).index).toBe(index);
    await put('/v1/agent/service/deregister/a%2Fb');
    expect(await getHealth(name)).toEqual([]);
  },
);

test("a Consul registration from localhost without an address gets the member's advertised address", async () => {
  const remoteConsul = await ConsulHarness.start({ clientAddress: '10.0.0.9:8655' });
  onTestFinished(() => remoteConsul.stop());
  for (const [Name, extraFields] of Object.entries({
    plain: {},
    checked: { Check: { TTL: '20s' } },
  })) {
    const body = JSON.stringify({ Name, Port: 1, ...extraFields });
    await remoteConsul.request('/v1/agent/service/register', { method: 'PUT', body });
    const [entry] = (await remoteConsul.request(`/v1/health/service/${Name}`)).body;
    expect(entry.Service.Address).toBe('10.0.0.9');
  }
});

test('a Consul registration with weight 10 gets ten times the weight of one without a weight', async () => {
  await register({ Name: 'weighed', ID: 'a', Port: 1 });
  await register({ Name: 'weighed', ID: 'b', Port: 2, Weights: { Passing: 10, Warning: 1 } });
  const [a, b] = (await getHealth('weighed')).map(
    (entry: { Service: { Weights: { Passing: number } } }) => entry.Service.Weights.Passing,
  );
  expect(b / a).toBe(10);
});

test('registering again through the Consul API keeps the check status and maintenance mode', async () => {
  const body = { Name: 'repeats', Port: 1, Check: { TTL: LONG_TTL } };
  const status = async () => (await getHealth('repeats'))[0].Checks[0].Status;
  await register(body);
  await put('/v1/agent/check/pass/service:repeats');
  await register(body);
  expect(await status()).toBe('passing');
  await put('/v1/agent/service/maintenance/repeats?enable=true&reason=disk');
  await register(body);
  await put('/v1/agent/check/pass/service:repeats');
  expect((await getHealth('repeats'))[0].Checks[0]).toMatchObject({ Output: 'DOWN: disk' });
});

test('a Consul registration accepts lowercase field names, and its TTL check starts as critical', async () => {
  await register({ name: 'small', id: 'a', port: 1, check: { ttl: LONG_TTL }, tags: null });
  const status = async () => (await getHealth('small'))[0].Checks[0].Status;
  expect(await status()).toBe('critical');
  expect((await put('/v1/agent/check/pass/service%3Aa')).status).toBe(200);
  expect(await status()).toBe('passing');
  await put('/v1/agent/check/update/service:a', { Status: 'critical', Output: 'no disk' });
  expect(await status()).toBe('critical');
  await put('/v1/agent/check/warn/service:a');
  expect(await status()).toBe('passing');
});

test('a Consul instance is removed when its TTL expires, and returns when its check passes again', async () => {
  await register({ Name: 'silent', Port: 1, Check: { TTL: '40s', Status: 'passing' } });
  await consul.harness.time.advance(42_000);
  await expect.poll(() => getHealth('silent')).toEqual([]);
  expect((await put('/v1/agent/check/pass/service:silent')).status).toBe(200);
  expect(await getHealth('silent')).toMatchObject([{ Checks: [{ Status: 'passing' }] }]);
  await put('/v1/agent/service/deregister/silent');
  expect((await put('/v1/agent/check/pass/service:silent')).status).toBe(500);
});

test('a Consul service without a check stays until deregistered, and deregistering twice is no error', async () => {
  await register({ Name: 'plain', Port: 1 });
  expect(await listInstances('plain')).toMatchObject([{ state: 'UP' }]);
  for (let i = 0; i < 2; i++)
    expect((await put('/v1/agent/service/deregister/plain')).status).toBe(200);
  expect(await listInstances('plain')).toEqual([]);
});

test.each([{ TTL: '20s', Status: 'passing' }, undefined])(
  'a Consul instance in maintenance mode is critical even while its check passes (check: %j)',
  async (Check) => {
    await register({ Name: 'kept-away', Port: 1, ...(Check && { Check }) });
    const path = '/v1/agent/service/maintenance/kept-away';
    expect((await put(`${path}?enable=true&reason=disk`)).status).toBe(200);
    if (Check) await put('/v1/agent/check/pass/service:kept-away');
    const [check] = (await getHealth('kept-away'))[0].Checks;
    expect(check).toMatchObject({ Status: 'critical', Output: 'DOWN: disk' });
    await put(`${path}?enable=false`);
    expect((await getHealth('kept-away'))[0].Checks[0].Status).toBe('passing');
    await put('/v1/agent/service/deregister/kept-away');
  },
);

test.each([
  [
    { Name: 'a', Port: 1, Check: { HTTP: 'http://10.0.0.1/', Interval: '10s' } },
    ['--consul-checks'],
  ],
  [{ Name: 'a', Port: 1, Check: { GRPC: '10.0.0.1:1' } }, ['GRPC']],
  [{ Name: 'a' }, ['Port']],
  [{ Name: 'a/b', Port: 1 }, ['/']],
  [{ Name: 'a', Port: 1, Tags: 'x' }, ['Tags']],
  [{ Name: 'a', Port: 1, Check: { TTL: 'soon' } }, ['TTL', 'soon']],
  [[], ['JSON']],
])('the invalid Consul registration %j is rejected with 400', async (body, mentions) => {
  const { status, body: errorText } = await register(body);
  expect([status, errorText]).toEqual([400, mentioning(...mentions)]);
});

test('a Consul registration with a cross-site Origin header is rejected with 403', async () => {
  const headers = { origin: 'https://example.org' };
  const body = JSON.stringify({ Name: 'page', Port: 1 });
  const path = '/v1/agent/service/register';
  expect((await consul.request(path, { method: 'PUT', headers, body })).status).toBe(403);
});
