/** Tests that an instance with several Consul checks is passing only while all of them pass. */
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { disableSuspects } from '../../../support/client/disable-suspects.js';
import { checkStatus, runChecksUntil, serve } from '../../../support/protocols/consul/checks.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { FastForwardClock } from '../../../support/time/fast-forward-clock.js';

const time = new FastForwardClock();
let consul: ConsulHarness;
beforeAll(async () => {
  consul = await ConsulHarness.start({ checks: '127.0.0.1', time });
});
afterAll(() => consul.stop());

async function put(path: string, body?: object): Promise<void> {
  const options = { method: 'PUT', body: JSON.stringify(body) };
  expect(await consul.request(`/v1/agent/${path}`, options)).toMatchObject({ status: 200 });
}

const register = (Name: string, Checks: readonly object[]) =>
  put('service/register', { Name, Port: 1, Checks });

const getStatus = (name: string) => checkStatus(consul, name);
const expectAfterChecks = (name: string, status: string) =>
  runChecksUntil(consul, () => getStatus(name), status);

test.each([1, 2])(
  'an instance is critical while HTTP check %i of two fails, and then recovers',
  async (failing) => {
    let failingPath = '';
    const { port } = await serve(({ url }, response) => {
      response.writeHead(url === failingPath ? 500 : 200).end();
    });
    const name = `http-${failing}`;
    await register(
      name,
      [1, 2].map((check) => ({ HTTP: `http://127.0.0.1:${port}/${check}`, Interval: '1s' })),
    );
    onTestFinished(() => put(`service/deregister/${name}`));
    await expectAfterChecks(name, 'passing');
    failingPath = `/${failing}`;
    await expectAfterChecks(name, 'critical');
    failingPath = '';
    await expectAfterChecks(name, 'passing');
  },
);

const ttlChecks = (failing?: number, TTL = '10m') =>
  [1, 2].map((check) => ({ TTL, Status: check === failing ? 'critical' : 'passing' }));

const EITHER_ORDER = [
  { failing: 1, other: 2 },
  { failing: 2, other: 1 },
];

test.each(EITHER_ORDER)(
  'an instance is critical while TTL check $failing of two fails, even if the other passes',
  async ({ failing, other }) => {
    const name = `ttl-${failing}`;
    await register(name, ttlChecks());
    await expect.poll(() => getStatus(name)).toBe('passing');
    await put(`check/fail/service:${name}:${failing}`);
    await put(`check/pass/service:${name}:${other}`);
    expect(await getStatus(name)).toBe('critical');
    // Neither maintenance nor registering again resets the checks.
    for (const enable of [true, false]) await put(`service/maintenance/${name}?enable=${enable}`);
    expect(await getStatus(name)).toBe('critical');
    await register(name, ttlChecks());
    await put(`check/pass/service:${name}:${other}`);
    expect(await getStatus(name)).toBe('critical');
    await put(`check/pass/service:${name}:${failing}`);
    expect(await getStatus(name)).toBe('passing');
  },
);

test.each(EITHER_ORDER)(
  'an instance registered with TTL check $failing of two critical is critical until that one passes',
  async ({ failing, other }) => {
    const name = `initial-${failing}`;
    await register(name, ttlChecks(failing));
    expect(await getStatus(name)).toBe('critical');
    await put(`check/pass/service:${name}:${other}`);
    expect(await getStatus(name)).toBe('critical');
    await put(`check/pass/service:${name}:${failing}`);
    expect(await getStatus(name)).toBe('passing');
  },
);

test('an expired instance with two TTL checks is critical until both pass again', async () => {
  await disableSuspects(consul.harness.address, 'expired');
  await register('expired', ttlChecks(undefined, '40s'));
  await time.advance(42_000);
  expect(await getStatus('expired')).toBe('critical');
  await put('check/pass/service:expired:1');
  expect(await getStatus('expired')).toBe('critical');
  await put('check/pass/service:expired:2');
  expect(await getStatus('expired')).toBe('passing');
});

test('each TTL check has its own TTL', async () => {
  await disableSuspects(consul.harness.address, 'own-ttl');
  await register(
    'own-ttl',
    ['30s', '10m'].map((TTL) => ({ TTL, Status: 'passing' })),
  );
  await time.advance(20_000);
  await put('check/pass/service:own-ttl:2');
  await time.advance(12_000);
  const { body } = await consul.request('/v1/health/checks/own-ttl');
  expect(body).toMatchObject([{ Status: 'critical' }, { Status: 'passing' }]);
});

test('a TCP check and a TTL check, as Kratos registers them, must both pass', async () => {
  const { server, port } = await serve((_, response) => response.end());
  await register('kratos', [
    { TCP: `127.0.0.1:${port}`, Interval: '1s', Timeout: '5s' },
    { CheckID: 'service:kratos', TTL: '10m', DeregisterCriticalServiceAfter: '600s' },
  ]);
  const probe = '/v1/agent/check/pass/service:kratos:1';
  expect((await consul.request(probe, { method: 'PUT' })).status).toBe(500);
  expect(await getStatus('kratos')).toBe('critical');
  await put('check/update/service:kratos', { Status: 'passing', Output: 'pass' });
  await expectAfterChecks('kratos', 'passing');
  server.close();
  await expectAfterChecks('kratos', 'critical');
  await put('check/pass/service:kratos');
  expect(await getStatus('kratos')).toBe('critical');
});
