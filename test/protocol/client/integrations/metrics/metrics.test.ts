/**
 * Tests the Prometheus metrics that the SDK exports about discovery views (a client's live lists of
 * service instances) and about the calls made through them.
 */
import { readFileSync } from 'node:fs';
import { Counter, Registry } from 'prom-client';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import type { Client, DiscoverOptions, Discovery } from '../../../../../src/client/index.js';
import { instrument } from '../../../../../src/client/integrations/metrics/index.js';
import { METRIC_DEFINITIONS } from '../../../../../src/client/integrations/metrics/instrument.js';
import {
  encodeInstance,
  instancePath,
  markAsSuspect,
} from '../../../../../src/common/codec/instance.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import { spec } from '../../../../support/builders/instance.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
  client = cluster.connect();
});

afterAll(() => cluster.close());

let serviceCount = 0;

/**
 * Registers a new service with one instance per given ID, and returns a Discovery that tracks those
 * instances.
 */
async function createView(
  ids: readonly string[],
  options: DiscoverOptions = {},
): Promise<Discovery> {
  const service = `s${++serviceCount}`;
  for (const [i, id] of ids.entries()) {
    await client.register(service, { address: '127.0.0.1', port: 8_000 + i }, { id });
  }
  const discovery = client.discover(service, { policy: 'round-robin', ...options });
  return discovery.ready({ min: ids.length });
}

/** Returns the service's metric lines, without the metric prefix and the `service` label. */
async function scrape(registry: Registry, { service }: { service: string }): Promise<string[]> {
  const lines = (await registry.metrics()).split('\n');
  const serviceLabel = `service="${service}"`;
  const serviceLines = lines.filter(
    (line) => /^rollcall_client/.test(line) && line.includes(serviceLabel),
  );
  return serviceLines.map((line) =>
    line
      .replace('rollcall_client_', '')
      .replace(`${serviceLabel},`, '')
      .replace(`{${serviceLabel}}`, ''),
  );
}

/**
 * Wraps `watchCalls` and `watchHealth` without changing their behavior, and returns a function that
 * counts the active listeners.
 */
function countListeners(discovery: Discovery): () => number {
  const subscriptions = new Set<object>();
  const withCounting = <T>(watch: (listener: T) => Disposable) => {
    return (listener: T): Disposable => {
      const subscription = watch(listener);
      subscriptions.add(subscription);
      return {
        [Symbol.dispose]: () => {
          subscriptions.delete(subscription);
          subscription[Symbol.dispose]();
        },
      };
    };
  };
  discovery.watchCalls = withCounting(discovery.watchCalls.bind(discovery));
  discovery.watchHealth = withCounting(discovery.watchHealth.bind(discovery));
  return () => subscriptions.size;
}

test('client metrics count requests by result, and count retries', async () => {
  const registry = new Registry();
  const discovery = await createView(['a', 'b']);
  using _ = instrument(discovery, { registry });
  await discovery.run(async () => 'well');
  const failFirstAttempt = async (_: unknown, { attempt }: { attempt: number }) => {
    if (attempt === 1) throw new Error('broken');
  };
  await discovery.run(failFirstAttempt, { idempotent: true });
  discovery.acquire()[Symbol.dispose]();
  discovery.acquire({ attempt: 2 }).report('error', 7);
  expect(await scrape(registry, discovery)).toEqual(
    expect.arrayContaining([
      'requests_total{result="ok"} 2',
      'requests_total{result="error"} 2',
      'requests_total{result="cancelled"} 1',
      'retries_total 2',
    ]),
  );
});

test('client metrics count failures to select an instance, by error code', async () => {
  const registry = new Registry();
  const discovery = await createView(['a'], { balancing: { limits: { maxRequests: 1 } } });
  using _ = instrument(discovery, { registry });
  expect(() => discovery.acquire({ exclude: ['a'] })).toThrow();
  using _held = discovery.acquire();
  expect(() => discovery.acquire()).toThrow();
  expect(() => discovery.acquire()).toThrow();
  expect(await scrape(registry, discovery)).toEqual(
    expect.arrayContaining([
      'rejected_total{code="NO_INSTANCE"} 1',
      'rejected_total{code="OVERLOADED"} 2',
      'requests_active 1',
      'requests_total{result="ok"} 0',
    ]),
  );
});

test('the latency histogram has cumulative buckets and ignores cancelled requests', async () => {
  const registry = new Registry();
  const discovery = await createView(['a']);
  using _ = instrument(discovery, { registry });
  for (const latencyMs of [0, 1, 1.5, 100, 60_000, Number.NaN, -1]) {
    discovery.acquire().report('ok', latencyMs);
  }
  discovery.acquire().report('cancelled', 3);
  const lines = await scrape(registry, discovery);
  const histogramLines = lines.filter((line) => line.startsWith('request_seconds'));
  expect(histogramLines).toHaveLength(20);
  expect(histogramLines).toEqual(
    expect.arrayContaining([
      'request_seconds_bucket{le="0.0008"} 1',
      'request_seconds_bucket{le="0.0016"} 3',
      'request_seconds_bucket{le="0.1024"} 4',
      'request_seconds_bucket{le="26.2144"} 4',
      'request_seconds_bucket{le="+Inf"} 5',
      'request_seconds_sum 60.1025',
      'request_seconds_count 5',
    ]),
  );
});

test('client metrics report ejections, circuit breakers and panic mode as gauges and as event counters', async () => {
  const registry = new Registry();
  const balancing = { ejection: { consecutiveErrors: 2 }, breaker: { minCalls: 4 } };
  const discovery = await createView(['a', 'b', 'c', 'd', 'e'], { balancing });
  using _ = instrument(discovery, { registry });
  const allExcept = (id: string) =>
    ['a', 'b', 'c', 'd', 'e'].filter((candidate) => candidate !== id);
  for (let i = 0; i < 40; i++) discovery.acquire({ exclude: allExcept('a') }).report('ok', 1);
  // Only one instance may be ejected, so the second is removed by its breaker.
  for (const id of ['b', 'c']) {
    const inFlight = Array.from({ length: 4 }, () => discovery.acquire({ exclude: allExcept(id) }));
    for (const pick of inFlight) pick.report('error');
  }
  expect(await scrape(registry, discovery)).toEqual(
    expect.arrayContaining([
      'health_events_total{type="ejected"} 1',
      'health_events_total{type="opened"} 1',
      'health_events_total{type="panic"} 0',
      'instances_ejected 1',
      'instance_breakers{state="OPEN"} 1',
      'instance_breakers{state="CLOSED"} 4',
      'breaker{state="CLOSED"} 1',
      'breaker{state="OPEN"} 0',
      'panic 0',
    ]),
  );
});

test('client metrics report whether the discovered instance list is live or stale, its age, and the number of instances in each state', async () => {
  const registry = new Registry();
  const discovery = await createView(['a', 'b']);
  using _ = instrument(discovery, { registry });
  const { service } = discovery;
  await client.register(service, { address: '127.0.0.1', port: 9 }, { id: 'c', state: 'STARTING' });
  for await (const { instances } of discovery) if (instances.length === 3) break;
  // Poll, because a process stall marks the instance list as stale until the server next confirms
  // that it is current.
  await expect
    .poll(() => scrape(registry, discovery))
    .toEqual(
      expect.arrayContaining([
        'instances{state="UP"} 2',
        'instances{state="STARTING"} 1',
        'instances{state="DOWN"} 0',
        'instances_suspect 0',
        'view_state{state="LIVE"} 1',
        'view_state{state="STALE"} 0',
        'list_age_seconds 0',
      ]),
    );
});

test('client metrics count a timed-out instance that is still listed as suspect, not as UP', async () => {
  const registry = new Registry();
  const discovery = await createView(['a']);
  using _ = instrument(discovery, { registry });
  const data = encodeInstance(spec({ service: discovery.service, id: 'b' }));
  await client.create(instancePath(discovery.service, 'b'), markAsSuspect(data, 'session')!);
  await expect
    .poll(() => scrape(registry, discovery))
    .toEqual(expect.arrayContaining(['instances{state="UP"} 1', 'instances_suspect 1']));
});

describe('a metrics registry', () => {
  test('one metrics registry holds the metrics of several discovered services, labelled by service', async () => {
    const registry = new Registry();
    const [firstView, secondView] = [await createView(['a']), await createView(['a', 'b'])];
    using _ = instrument(firstView, { registry });
    using _second = instrument(secondView, { registry });
    expect(await scrape(registry, firstView)).toContain('instances{state="UP"} 1');
    expect(await scrape(registry, secondView)).toContain('instances{state="UP"} 2');
    const names = (await registry.metrics()).match(/^# TYPE \S+/gm)!;
    expect(new Set(names).size).toBe(METRIC_DEFINITIONS.length);
    expect(names).toHaveLength(METRIC_DEFINITIONS.length);
  });

  test('instrumenting a second Discovery with the same service and metric prefix throws until the first Discovery is closed', async () => {
    const registry = new Registry();
    const first = await createView(['a']);
    const second = client.discover(first.service);
    instrument(first, { registry });
    expect(() => instrument(second, { registry })).toThrow(
      errorWith('INVALID_ARGUMENT', first.service),
    );
    instrument(second, { registry, prefix: 'batch' });
    expect(await registry.metrics()).toContain(`batch_panic{service="${first.service}"} 0`);
    await first.close();
    expect(await scrape(registry, first)).toEqual([]);
    const third = client.discover(first.service);
    instrument(third, { registry });
    expect(await scrape(registry, third)).toContain('retries_total 0');
  });

  test('disposing the instrumentation removes the metrics and listeners of its Discovery', async () => {
    const registry = new Registry();
    const discovery = await createView(['a']);
    const listeners = countListeners(discovery);
    const instrumented = instrument(discovery, { registry });
    expect(listeners()).toBe(2);
    instrumented[Symbol.dispose]();
    instrumented[Symbol.dispose]();
    expect(listeners()).toBe(0);
    expect(registry.getMetricsAsArray()).toEqual([]);
    discovery.acquire().report('ok');
    using _ = instrument(discovery, { registry });
    expect(await scrape(registry, discovery)).toContain('requests_total{result="ok"} 0');
  });

  test('after a metrics registry is cleared, instrumenting another Discovery restores the metrics of those instrumented earlier', async () => {
    const registry = new Registry();
    const [firstView, secondView] = [await createView(['a']), await createView(['a'])];
    using _ = instrument(firstView, { registry });
    registry.clear();
    using _second = instrument(secondView, { registry });
    expect(await scrape(registry, firstView)).toContain('instances{state="UP"} 1');
  });

  test('instrument() throws and leaves the registry unchanged if a metric name is already taken', async () => {
    const registry = new Registry();
    const name = 'rollcall_client_panic';
    new Counter({ name, help: 'Registered by another library.', registers: [registry] });
    const discovery = await createView(['a']);
    expect(() => instrument(discovery, { registry })).toThrow(errorWith('INVALID_ARGUMENT', name));
    expect(registry.getMetricsAsArray()).toHaveLength(1);
  });

  test('an OpenMetrics registry does not repeat the _total suffix of counters across scrapes', async () => {
    const registry = new Registry();
    registry.setContentType(Registry.OPENMETRICS_CONTENT_TYPE as never);
    const [firstView, secondView] = [await createView(['a']), await createView(['a'])];
    using _ = instrument(firstView, { registry });
    await registry.metrics();
    using _second = instrument(secondView, { registry });
    const text = await registry.metrics();
    expect(text).toContain(`rollcall_client_retries_total{service="${firstView.service}"} 0`);
    expect(text).not.toContain('total_total');
    expect(text.match(/^# TYPE rollcall_client_retries counter$/gm)).toHaveLength(1);
  });
});

test('instrument() rejects invalid arguments with an error that names the argument', async () => {
  const registry = new Registry();
  const discovery = await createView(['a']);
  const untypedInstrument = instrument as (discovery: unknown, options: unknown) => unknown;
  expect(() => untypedInstrument(undefined, { registry })).toThrow(/discovery/);
  expect(() => untypedInstrument(client, { registry })).toThrow(/discovery/);
  expect(() => untypedInstrument(discovery, undefined)).toThrow(/registry/);
  expect(() => untypedInstrument(discovery, { registry: {} })).toThrow(/registry/);
  for (const prefix of ['', '1a', 'a-b', 7]) {
    expect(() => untypedInstrument(discovery, { registry, prefix })).toThrow(/prefix/);
  }
  expect(registry.getMetricsAsArray()).toEqual([]);
});

test('no client metric label contains an instance ID', async () => {
  const registry = new Registry();
  const discovery = await createView(['named-a', 'named-b']);
  using _ = instrument(discovery, { registry });
  for (let i = 0; i < 20; i++) discovery.acquire().report('error');
  expect(await registry.metrics()).not.toContain('named-');
});

test('docs/reference/balancing.md lists every client metric with its type, labels and help text', () => {
  const file = new URL('../../../../../docs/reference/balancing.md', import.meta.url);
  const rows = readFileSync(file, 'utf8').match(/^\| `rollcall_client_.*$/gm);
  const expectedRows = METRIC_DEFINITIONS.map(({ name, type, label = '', help }) => {
    const labels = label === '' ? 'service' : `service, ${label}`;
    return `| \`rollcall_client_${name}\` | ${type} | ${labels} | ${help} |`;
  });
  expect(rows).toEqual(expectedRows);
});
