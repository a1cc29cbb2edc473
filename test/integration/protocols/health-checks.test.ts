/** Tests how native clients report health checks, and how each of them sees the results. */
import { describe, expect, onTestFinished, test } from 'vitest';
import type { CheckUpdate, Registration } from '../../../src/client/index.js';
import { InstanceState } from '../../../src/common/gen/index.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { INVISIBLE_CHARACTER, UNSAFE_TEXTS } from '../../support/cli/control-characters.js';
import { connect } from '../../support/client/connect.js';
import { ServiceCache } from '../../support/conformance/service-cache.js';
import { FaultProxy } from '../../support/fault-injection/tcp-proxy.js';
import { HealthFixture } from '../../support/protocols/native-health.js';

const { Catalog } = services;
const OUTPUT = '503: database unreachable';
const FAILING = { id: 'db', status: 'critical', output: OUTPUT } as const;
const PASSING = { id: 'db', status: 'passing' } as const;
const ENDPOINT = { address: '10.0.0.1', port: 80 };
const LONG_TIMEOUTS = { sessionTimeoutMs: 600_000, graceMs: 600_000 };

const fixture = new HealthFixture();

async function register(service: string, checks: readonly CheckUpdate[], options = {}) {
  const allOptions = { id: 'a', checks, ...LONG_TIMEOUTS, ...options };
  const registration = await fixture.client.register(service, ENDPOINT, allOptions);
  onTestFinished(() => registration.close());
  return registration;
}

const readInstance = async (service: string) =>
  (await fixture.client.instances(service)).instances[0]!;
const readRevision = async () => (await fixture.client.instances('none')).revision;

/** Opens a watch of the service, and returns a function that yields its next instance event. */
async function watch(service: string, options = {}) {
  const abort = new AbortController();
  onTestFinished(() => abort.abort());
  const stream = fixture.client.watchInstances(service, { ...options, signal: abort.signal });
  const events = stream[Symbol.asyncIterator]();
  const next = async () => {
    for (;;) {
      const { done, value } = await events.next();
      if (done) throw new Error('the watch has ended');
      if (value.type !== 'stale' && value.type !== 'live') return value;
    }
  };
  return { snapshot: await next(), next };
}

describe('the SDK', () => {
  test('an instance that registers with a critical check joins as DOWN', async () => {
    const { next } = await watch('initial');
    const registration = await register('initial', [FAILING]);
    const instance = { state: 'DOWN', checks: [{ ...FAILING, kind: 'custom' }] };
    expect(await next()).toMatchObject({ type: 'join', instance });
    expect(registration.instance).toMatchObject(instance);
    const listed = await readInstance('initial');
    expect(listed).toMatchObject(instance);
    expect((await watch('initial')).snapshot).toEqual(
      expect.objectContaining({ instances: [{ ...listed, cluster: expect.any(String) }] }),
    );
  });

  test.each([false, true])(
    'reportCheck writes only changes of status (static: %s)',
    async (isStatic) => {
      const service = `steady-${isStatic}`;
      const registration = await register(service, [PASSING], { static: isStatic });
      const revision = await readRevision();
      await registration.reportCheck({ ...PASSING, output: 'another output' });
      expect(await readRevision()).toBe(revision);
      expect(await registration.reportCheck(FAILING)).toMatchObject({ state: 'DOWN' });
      await registration.reportCheck({ ...FAILING, output: 'another output' });
      expect(await readRevision()).toBe(revision + 1);
      expect(await readInstance(service)).toMatchObject({ state: 'DOWN', checks: [FAILING] });
    },
  );

  test('the last of several concurrent reports wins, also if it restores the written status', async () => {
    const registration = await register('concurrent', [PASSING]);
    await Promise.all([registration.reportCheck(FAILING), registration.reportCheck(PASSING)]);
    expect(await readInstance('concurrent')).toMatchObject({ state: 'UP', checks: [PASSING] });
  });

  test('an update of other fields keeps the checks and the state that they imply', async () => {
    const registration = await register('updated', [FAILING]);
    const expected = { state: 'DOWN', weight: 7, checks: [FAILING] };
    expect(await registration.set({ weight: 7 })).toMatchObject(expected);
    expect(await readInstance('updated')).toMatchObject(expected);
  });

  test('a watch with a state filter sees a failing instance leave and a recovered one join', async () => {
    const registration = await register('filtered', []);
    const { next } = await watch('filtered', { filter: { states: ['UP'] } });
    await registration.reportCheck(FAILING);
    expect(await next()).toMatchObject({ type: 'leave', reason: 'filtered' });
    await registration.reportCheck({ id: 'db', status: 'warning' });
    expect(await next()).toMatchObject({ type: 'join', instance: { state: 'UP' } });
  });

  test('after a lost session, an instance with a failing check joins again as DOWN', async () => {
    const proxy = await FaultProxy.start({ target: fixture.harness.address });
    onTestFinished(() => proxy.close());
    await using client = connect(proxy.address);
    const options = { id: 'a', checks: [PASSING] };
    const registration = await client.register('lost', ENDPOINT, options);
    await registration.reportCheck(FAILING);
    const { next } = await watch('lost');
    proxy.refuse();
    proxy.closeConnections();
    await fixture.harness.advanceUntil(
      async () => (await fixture.client.admin.departures('lost')).length > 0,
    );
    proxy.heal();
    expect(await next()).toMatchObject({ type: 'leave' });
    expect(await next()).toMatchObject({
      type: 'join',
      instance: { state: 'DOWN', checks: [FAILING] },
    });
  });

  test.each([
    ['an unknown status', { id: 'x', status: 'ok' }, 'INVALID_ARGUMENT'],
    ['an unknown kind', { ...PASSING, kind: 'icmp' }, 'INVALID_ARGUMENT'],
    ['an unknown field', { ...PASSING, note: '' }, 'INVALID_ARGUMENT'],
    ['an empty ID', { ...PASSING, id: '' }, 'INVALID_ARGUMENT'],
    ['an object as output', { ...FAILING, output: {} }, 'INVALID_ARGUMENT'],
    ['a megabyte of output', { ...FAILING, output: 'x'.repeat(2 ** 20) }, 'TOO_LARGE'],
  ])('a check with %s is refused and not retained', async (_, fields, code) => {
    const check = fields as CheckUpdate;
    await expect(register('refused', [check])).rejects.toMatchObject({ code });
    const registration = await register('refused', []);
    await expect(registration.reportCheck(check)).rejects.toMatchObject({ code });
    expect((await registration.reportCheck(PASSING)).checks).toMatchObject([PASSING]);
  });

  test('a 17th check is refused, and the others can still be reported', async () => {
    const checks = Array.from({ length: 16 }, (_, i) => ({ ...PASSING, id: `c${i}` }));
    const registration = await register('full', checks);
    await expect(registration.reportCheck(FAILING)).rejects.toMatchObject({ code: 'TOO_LARGE' });
    expect((await registration.reportCheck({ ...FAILING, id: 'c3' })).state).toBe('DOWN');
  });
});

describe('gRPC', () => {
  test('lists and snapshots of instances with 5 MiB of check output stay within the message limit', async () => {
    const output = 'x'.repeat(4_096);
    const checks = Array.from({ length: 16 }, (_, i) => ({ ...FAILING, id: `c${i}`, output }));
    const requests = Array.from({ length: 80 }, (_, i) => {
      return { service: 'large', id: `i${i}`, ...ENDPOINT, static: true, checks };
    });
    for (const request of requests) await fixture.harness.call(Catalog.Register, request);
    const page = await fixture.harness.call(Catalog.Instances, { service: 'large' });
    expect(page.nextAfter).not.toBe('');
    expect((await fixture.client.instances('large')).instances).toHaveLength(80);
    expect((await watch('large')).snapshot).toHaveProperty('instances.length', 80);
  });

  test('ReportCheck changes a stream registration, and an unchanged status causes no write', async () => {
    const name = { service: 'stream', id: 'a' };
    const request = { ...name, ...ENDPOINT, ...LONG_TIMEOUTS, checks: [FAILING] };
    const stream = fixture.harness.openServerStream(Catalog.RegisterStream, request);
    onTestFinished(() => stream.cancel());
    const initial = { state: InstanceState.DOWN, instance: { checks: [FAILING] } };
    expect(await stream.next()).toMatchObject(initial);
    const report = () => fixture.harness.call(Catalog.ReportCheck, { ...name, check: PASSING });
    const { revision } = await report();
    expect(await stream.next()).toMatchObject({ state: InstanceState.UP, revision });
    expect(await report()).toMatchObject({ revision });
    expect(await readRevision()).toBe(revision);
  });

  test('ReportCheck fails with NO_NODE for an instance that another call registered', async () => {
    await register('foreign', []);
    const call = fixture.harness.call(Catalog.ReportCheck, {
      service: 'foreign',
      id: 'a',
      check: FAILING,
    });
    await expect(call).rejects.toMatchObject({ detail: { code: 'NO_NODE' } });
  });

  test('a Subscribe snapshot shows the new health of an instance that an earlier one encoded', async () => {
    const registration = await register('cached', [PASSING]);
    const readSnapshot = async () => {
      const request = { service: 'cached', appliesSplits: true };
      const stream = fixture.harness.openServerStream(Catalog.Subscribe, request);
      onTestFinished(() => stream.cancel());
      return (await stream.next()).snapshot!.instances;
    };
    expect(await readSnapshot()).toMatchObject([{ state: InstanceState.UP }]);
    await registration.reportCheck(FAILING);
    expect(await readSnapshot()).toMatchObject([{ state: InstanceState.DOWN, checks: [FAILING] }]);
  });
});

describe('REST', () => {
  const PATH = '/api/v1/services/rest';
  const put = (checks: unknown) =>
    fixture.request('http', `${PATH}/instances/a?ttl=10m`, { ...ENDPOINT, checks });

  test('a TTL registration carries checks, and only a renewal that changes them is written', async () => {
    const { instance, revision } = JSON.parse((await put([FAILING])).text);
    expect(instance).toMatchObject({ state: 'DOWN', checks: [{ ...FAILING, timedOut: false }] });
    // The response to a registration is built from its request, and so has no annotations.
    const listed = { ...instance, annotations: { neverPassed: 'true' } };
    expect(JSON.parse((await fixture.request('http', PATH)).text).instances).toEqual([listed]);
    await put([{ ...FAILING, output: 'another output' }]);
    expect(await readRevision()).toBe(revision);
    await put([PASSING]);
    expect(await readInstance('rest')).toMatchObject({ state: 'UP', checks: [PASSING] });
    await put([FAILING]);
    await put([]);
    expect(await readInstance('rest')).not.toHaveProperty('checks');
  });

  test.each([
    ['an unknown status', [{ id: 'db', status: 'ok' }], 400],
    ['an unknown field', [{ ...PASSING, note: '' }], 400],
    ['an object as ID', [{ ...PASSING, id: {} }], 400],
    ['null', [null], 400],
    ['one ID twice', [PASSING, PASSING], 400],
    [
      'a thousand entries',
      Array.from({ length: 1_000 }, (_, i) => ({ ...PASSING, id: `${i}` })),
      413,
    ],
  ])('a list of checks with %s is refused', async (_, checks, status) => {
    expect((await put(checks)).status).toBe(status);
  });
});

test("a ZooKeeper client's cache drops a failing instance and adds it again when it recovers", async () => {
  const registration = await register('curator', [PASSING]);
  const cache = await ServiceCache.open(fixture.address('zookeeper'), '/services/curator');
  onTestFinished(() => cache.close());
  expect(await cache.read()).toEqual([ENDPOINT]);
  for (const [check, expected] of [
    [FAILING, []],
    [PASSING, [ENDPOINT]],
  ] as const) {
    await registration.reportCheck(check);
    await expect.poll(() => cache.read()).toEqual(expected);
  }
});

describe('operators', () => {
  async function registerFailing(service: string, output = OUTPUT): Promise<Registration> {
    const registration = await register(service, [PASSING]);
    await registration.reportCheck({ ...FAILING, output });
    return registration;
  }

  test.each([
    'instances shown',
    'instances shown -o wide',
    'instances shown -o json',
    'why shown',
    'why shown/a',
    'why shown/a -o json',
    'events',
    'events -o json',
  ])('`rollcall %s` shows the output of the failing check', async (line) => {
    await registerFailing('shown');
    expect(await fixture.rollcall(line)).toContain(OUTPUT);
  });

  test('the web UI shows the failing check in the instance table and in the events', async () => {
    await registerFailing('viewed');
    const view = async (path: string) =>
      JSON.parse((await fixture.request('http', `/ui/views/${path}`)).text);
    const text = `db critical: ${OUTPUT}`;
    expect((await view('service?name=viewed')).instances).toMatchObject([
      { state: 'DOWN', health: text, failures: [text] },
    ]);
    expect((await view('events?find=viewed/a:%20check')).events).toMatchObject([
      { kind: 'health', text: `viewed/a: check db is critical: ${OUTPUT}` },
    ]);
  });

  test('the CLI escapes control characters in check output, and keeps the table narrow', async () => {
    await registerFailing('hostile', `${UNSAFE_TEXTS.join('')}\nforged${'x'.repeat(4_000)}`);
    for (const line of ['instances hostile -o wide', 'why hostile', 'why hostile/a', 'events'])
      expect(await fixture.rollcall(line)).not.toMatch(INVISIBLE_CHARACTER);
    const lines = (await fixture.rollcall('instances hostile')).trimEnd().split('\n');
    expect(lines).toHaveLength(2);
    expect(lines[1]!.length).toBeLessThan(150);
  });

  test('`rollcall why` does not attribute the DOWN of a failing check to a drained instance itself', async () => {
    await registerFailing('drained');
    await fixture.client.admin.drain('drained', 'a', { force: true });
    expect(await fixture.rollcall('why drained/a')).toContain(
      'because an operator has drained it, and a check fails.',
    );
  });

  test('a check that changes 100 times is three events', async () => {
    const registration = await register('flapping', [PASSING]);
    for (let i = 0; i < 100; i++) await registration.reportCheck(i % 2 === 0 ? FAILING : PASSING);
    const events: { service?: string }[] = JSON.parse(await fixture.rollcall('events -o json'));
    expect(events.filter(({ service }) => service === 'flapping')).toMatchObject([
      { status: 'critical', count: 1 },
      { status: 'passing', count: 1 },
      { type: 'health', id: 'a', check: 'db', status: 'passing', count: 98, output: OUTPUT },
    ]);
  });

  test('the CLI shows maintenance mode with its reason', async () => {
    const service = { Name: 'serviced', ID: 'a', Address: '10.0.0.1', Port: 80 };
    await fixture.request('consul', '/v1/agent/service/register', service);
    const path = '/v1/agent/service/maintenance/a?enable=true&reason=kernel+upgrade';
    expect((await fixture.request('consul', path, {})).status).toBe(200);
    const { id } = await readInstance('serviced');
    const lines = [
      'instances serviced',
      'instances serviced -o json',
      `why serviced/${id}`,
      'events',
    ];
    for (const line of lines)
      expect(await fixture.rollcall(line)).toMatch(/maintenance.*kernel upgrade/);
  });
});
