/**
 * Exports client-side metrics of discovered services to a prom-client registry. It works with the
 * application's own copy of prom-client and never loads the library itself. It rejects two
 * `Discovery` objects for one service under the same prefix, which would produce duplicate series.
 */
import type { Metric, Registry } from 'prom-client';
import { CallTimes } from '../../../common/lib/latency-histogram.js';
import { validateOptionNames } from '../../../common/model/check-options.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { InstanceState } from '../../../common/model/instance.js';
import type {
  BreakerState,
  CallEvent,
  CallResult,
  Discovery,
  DiscoveryDescription,
  DiscoveryState,
  HealthEvent,
} from '../../index.js';

/** Options for `instrument`. */
export interface InstrumentOptions {
  /** A registry from the application's own prom-client, such as its default `register`. */
  readonly registry: MetricRegistry;
  /** The prefix of every metric name. Default `rollcall_client`. */
  readonly prefix?: string | undefined;
}

/**
 * A handle for an instrumented `Discovery`. Disposing it removes that service's metrics from the
 * registry.
 */
export interface Instrumented extends Disposable {
  readonly service: string;
}

const DEFAULT_PREFIX = 'rollcall_client';
const PREFIX_PATTERN = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;

const metricSetsByRegistry = new WeakMap<MetricRegistry, Map<string, MetricSet>>();

/**
 * Exports Prometheus metrics for a service view: the results of calls made through it, and its
 * state at scrape time. Several views can share a registry, each labeled with its `service`, but a
 * service can have only one view per prefix.
 *
 * @throws {RollcallError} INVALID_ARGUMENT for invalid options, a service that is already
 *   instrumented, or a metric name that is already taken.
 * @example
 * ```ts
 * import { register } from 'prom-client';
 *
 * using metrics = instrument(client.discover('orders'), { registry: register });
 * ```
 */
export function instrument(discovery: Discovery, options: InstrumentOptions): Instrumented {
  const { registry, prefix = DEFAULT_PREFIX } = validateArguments(discovery, options);
  const metricSetsByPrefix = metricSetsByRegistry.getOrInsertComputed(
    registry,
    () => new Map<string, MetricSet>(),
  );
  const metricSet = metricSetsByPrefix.get(prefix) ?? new MetricSet(registry, prefix);
  const view = metricSet.add(discovery);
  metricSetsByPrefix.set(prefix, metricSet);
  return { service: discovery.service, [Symbol.dispose]: () => metricSet.remove(view) };
}

function validateArguments(
  discovery: unknown,
  options: InstrumentOptions | undefined,
): InstrumentOptions {
  validateOptionNames('instrument', options, { registry: true, prefix: true });
  const { registry, prefix = DEFAULT_PREFIX } = options ?? {};
  if (typeof (discovery as Discovery | undefined)?.watchCalls !== 'function') {
    throw invalidArgument('discovery must be a Discovery returned by client.discover()');
  }
  if (typeof registry?.registerMetric !== 'function') {
    throw invalidArgument('registry must be a prom-client Registry');
  }
  if (typeof prefix !== 'string' || !PREFIX_PATTERN.test(prefix)) {
    throw invalidArgument('prefix must contain only letters, digits, _ and :');
  }
  return { registry, prefix };
}

/**
 * The methods of a prom-client `Registry` that `instrument` needs. Both the Prometheus and the
 * OpenMetrics format work.
 */
export type MetricRegistry = Pick<
  Registry,
  'registerMetric' | 'getSingleMetric' | 'removeSingleMetric'
>;

/**
 * The metrics under one prefix in one registry. The registry only calls each metric's `get`, which
 * reads the current values. Invariant: each metric is registered exactly once while any service is
 * instrumented, even after the application has cleared the registry.
 */
class MetricSet {
  readonly #registry: MetricRegistry;
  readonly #prefix: string;
  /**
   * The instrumented `Discovery` objects by service name. There is one per service, so that no
   * series is exported twice.
   */
  readonly #views = new Map<string, InstrumentedView>();
  readonly #metrics = new Map<string, Metric>();

  constructor(registry: MetricRegistry, prefix: string) {
    this.#registry = registry;
    this.#prefix = prefix;
  }

  add(discovery: Discovery): InstrumentedView {
    const missingDefinitions = METRIC_DEFINITIONS.filter(
      (definition) => !this.#isRegistered(definition),
    );
    const { service } = discovery;
    if (this.#listOpenViews().some((view) => view.discovery.service === service)) {
      const message = `a view of ${service} is already instrumented: use another prefix for this one`;
      throw invalidArgument(message);
    }
    const view = new InstrumentedView(discovery);
    this.#views.set(service, view);
    for (const definition of missingDefinitions) this.#register(definition);
    return view;
  }

  /**
   * Returns the instrumented `Discovery` objects that are still open, and drops the closed ones.
   */
  #listOpenViews(): readonly InstrumentedView[] {
    for (const view of this.#views.values())
      if (view.discovery.state === 'CLOSED') this.#removeView(view);
    return [...this.#views.values()];
  }

  #removeView(view: InstrumentedView): void {
    view.stop();
    const { service } = view.discovery;
    if (this.#views.get(service) === view) this.#views.delete(service);
  }

  remove(view: InstrumentedView): void {
    this.#removeView(view);
    if (this.#listOpenViews().length > 0) return;
    for (const definition of METRIC_DEFINITIONS) {
      const name = this.#getMetricName(definition);
      if (this.#isOwnMetric(name)) this.#registry.removeSingleMetric(name);
    }
  }

  /**
   * Returns whether this metric is already registered. Throws INVALID_ARGUMENT if another metric
   * has its name.
   */
  #isRegistered(definition: MetricDefinition): boolean {
    const name = this.#getMetricName(definition);
    if (this.#isOwnMetric(name)) return true;
    if (this.#registry.getSingleMetric(name) === undefined) return false;
    const message = `the registry already has a metric named ${name}: set a different prefix`;
    throw invalidArgument(message);
  }

  #isOwnMetric(name: string): boolean {
    const existingMetric = this.#registry.getSingleMetric(name);
    return existingMetric !== undefined && existingMetric === this.#metrics.get(name);
  }

  #getMetricName({ name }: MetricDefinition): string {
    return `${this.#prefix}_${name}`;
  }

  #register(definition: MetricDefinition): void {
    const name = this.#getMetricName(definition);
    const metric = createMetric(name, definition, () => this.#listOpenViews());
    this.#metrics.set(name, metric);
    this.#registry.registerMetric(metric);
  }
}

/**
 * Creates a prom-client metric that is computed at scrape time. Its `name` is read on each scrape,
 * because an OpenMetrics registry strips the `_total` suffix and adds it back.
 */
function createMetric(
  name: string,
  definition: MetricDefinition,
  views: () => readonly InstrumentedView[],
): Metric {
  const { type, help, aggregator = 'sum' } = definition;
  const metric = {
    name,
    help,
    type,
    get: async () => {
      const values = views().flatMap((view) => collectSamples(name, definition, view));
      return { name: metric.name, help, type, values, aggregator };
    },
    reset: () => {},
  };
  return metric as unknown as Metric;
}

function collectSamples(name: string, { read }: MetricDefinition, view: InstrumentedView) {
  const { service } = view.discovery;
  return read(view).map(({ suffix, labels, value }) => {
    const sample = { labels: { service, ...labels }, value };
    return suffix === undefined ? sample : { ...sample, metricName: name + suffix };
  });
}

/** One sample of a metric. */
interface Sample {
  /** A suffix for the metric name, such as `_bucket`. */
  readonly suffix?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

interface MetricDefinition {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** The metric's label in addition to `service`. */
  readonly label?: string;
  readonly help: string;
  /** How the values of several processes are aggregated. The default is the sum. */
  readonly aggregator?: 'max';
  readonly read: (view: InstrumentedView) => readonly Sample[];
}

type ZeroCounts<T extends string> = Readonly<Record<T, 0>>;

const VIEW_STATES: ZeroCounts<Exclude<DiscoveryState, 'CLOSED'>> = {
  PENDING: 0,
  LIVE: 0,
  STALE: 0,
  CONFIRMED_EMPTY: 0,
};
const BREAKER_STATES: ZeroCounts<BreakerState> = { CLOSED: 0, OPEN: 0, HALF_OPEN: 0 };
const INSTANCE_STATES: ZeroCounts<InstanceState> = { STARTING: 0, UP: 0, DRAINING: 0, DOWN: 0 };

/**
 * Definitions of the per-service client metrics: the name without the prefix, the help text, and
 * how to read the value. Labels are the service and values from short fixed lists, never an
 * instance. `docs/reference/balancing.md` lists the metrics, and a test keeps the two in sync.
 */
export const METRIC_DEFINITIONS: readonly MetricDefinition[] = [
  {
    name: 'requests_total',
    type: 'counter',
    label: 'result',
    help: 'Completed requests to instances, including retries.',
    read: ({ counters }) => samplesByLabel('result', counters.requests),
  },
  {
    name: 'retries_total',
    type: 'counter',
    help: 'Requests that were retried on another instance.',
    read: ({ counters }) => singleSample(counters.retries),
  },
  {
    name: 'rejected_total',
    type: 'counter',
    label: 'code',
    help: 'Requests that were rejected because no instance was available.',
    read: ({ counters }) => samplesByLabel('code', counters.rejected),
  },
  {
    name: 'request_seconds',
    type: 'histogram',
    label: 'le',
    help: 'Request duration in seconds, excluding cancelled requests.',
    read: ({ counters }) => histogramSamples(counters.times),
  },
  {
    name: 'health_events_total',
    type: 'counter',
    label: 'type',
    help: 'Client-side health events: outlier ejections, circuit breaker transitions and panic mode.',
    read: ({ counters }) => samplesByLabel('type', counters.health),
  },
  {
    name: 'requests_active',
    type: 'gauge',
    help: 'Requests in flight.',
    read: ({ description: { instances } }) =>
      singleSample(instances.reduce((sum, { active }) => sum + active, 0)),
  },
  {
    name: 'instances',
    type: 'gauge',
    label: 'state',
    help: 'Known instances by state, not counting suspects.',
    read: ({ description: { instances } }) => {
      const nonSuspectInstances = instances.filter(({ suspect }) => !suspect);
      return samplesByLabel('state', countByLabel(INSTANCE_STATES, nonSuspectInstances, 'state'));
    },
  },
  {
    name: 'instances_suspect',
    type: 'gauge',
    help: 'Listed instances that timed out or were restored from a backup, and have not registered since.',
    read: ({ description: { instances } }) =>
      singleSample(instances.filter(({ suspect }) => suspect).length),
  },
  {
    name: 'instances_ejected',
    type: 'gauge',
    help: 'Instances ejected by outlier detection.',
    read: ({ description: { instances } }) =>
      singleSample(instances.filter(({ ejectedForMs }) => ejectedForMs > 0).length),
  },
  {
    name: 'instance_breakers',
    type: 'gauge',
    label: 'state',
    help: 'Known instances by circuit breaker state.',
    read: ({ description: { instances } }) =>
      samplesByLabel('state', countByLabel(BREAKER_STATES, instances, 'breaker')),
  },
  {
    name: 'breaker',
    type: 'gauge',
    label: 'state',
    help: 'State of the service-wide circuit breaker: 1 for the current state.',
    read: ({ description }) =>
      samplesByLabel('state', { ...BREAKER_STATES, [description.breaker]: 1 }),
  },
  {
    name: 'panic',
    type: 'gauge',
    help: '1 in panic mode, when no instance is healthy and all are used.',
    read: ({ description: { isPanic } }) => singleSample(isPanic ? 1 : 0),
  },
  {
    name: 'view_state',
    type: 'gauge',
    label: 'state',
    help: 'Freshness of the instance list: 1 for the current state.',
    read: ({ description: { state } }) => samplesByLabel('state', { ...VIEW_STATES, [state]: 1 }),
  },
  {
    name: 'list_age_seconds',
    type: 'gauge',
    aggregator: 'max',
    help: 'Seconds since the instance list was last known to be current; 0 while it is LIVE.',
    read: ({ description: { ageMs } }) => singleSample(ageMs / 1000),
  },
];

function singleSample(value: number): readonly Sample[] {
  return [{ labels: {}, value }];
}

function samplesByLabel(
  label: string,
  values: Readonly<Record<string, number>>,
): readonly Sample[] {
  return Object.entries(values).map(([labelValue, value]) => ({
    labels: { [label]: labelValue },
    value,
  }));
}

/**
 * Counts items by label value. Unknown values are ignored, so that a server cannot create new
 * series through the data that it registers.
 */
function countByLabel<K extends string>(
  zeroCounts: Readonly<Record<string, 0>>,
  items: readonly Readonly<Record<K, string>>[],
  key: K,
): Record<string, number> {
  const counts: Record<string, number> = { ...zeroCounts };
  for (const { [key]: labelValue } of items)
    if (Object.hasOwn(counts, labelValue)) counts[labelValue]!++;
  return counts;
}

function histogramSamples({ buckets, sumUs, count }: CallTimes): readonly Sample[] {
  const noLabels = { labels: {} };
  return [
    ...buckets.map(({ le, count: value }) => ({ suffix: '_bucket', labels: { le }, value })),
    { ...noLabels, suffix: '_sum', value: sumUs / 1_000_000 },
    { ...noLabels, suffix: '_count', value: count },
  ];
}

/**
 * Call counters for one service since it was instrumented. They are incremented on each event and
 * read at scrape time. Invariant: a call costs a few additions, and memory use does not grow.
 */
class CallCounters {
  readonly requests: Record<CallResult, number> = {
    ok: 0,
    client_error: 0,
    error: 0,
    cancelled: 0,
  };
  readonly rejected: Record<NonNullable<CallEvent['code']>, number> = {
    NO_INSTANCE: 0,
    OVERLOADED: 0,
  };
  readonly health: Record<HealthEvent['type'], number> = {
    ejected: 0,
    readmitted: 0,
    opened: 0,
    'half-opened': 0,
    closed: 0,
    panic: 0,
    'panic-ended': 0,
  };
  retries = 0;
  /**
   * The latency histogram. It excludes cancelled calls and reported latencies that are not valid
   * durations.
   */
  readonly times = new CallTimes();

  recordCall({ result, code, latencyMs, attempt }: CallEvent): void {
    if (result === 'rejected') {
      if (code !== undefined) this.rejected[code]++;
      return;
    }
    this.requests[result]++;
    if (attempt > 1) this.retries++;
    const isDuration = latencyMs >= 0 && latencyMs < Number.POSITIVE_INFINITY;
    if (result !== 'cancelled' && isDuration) this.times.add(latencyMs, result === 'error');
  }
}

class InstrumentedView {
  readonly discovery: Discovery;
  readonly counters = new CallCounters();
  readonly #subscriptions: readonly Disposable[];
  #description: DiscoveryDescription | undefined;

  constructor(discovery: Discovery) {
    this.discovery = discovery;
    this.#subscriptions = [
      discovery.watchCalls((call) => this.counters.recordCall(call)),
      discovery.watchHealth(({ type }) => this.counters.health[type]++),
    ];
  }

  /**
   * A snapshot of the `Discovery`'s state. It is cached until the next microtask, so that all
   * metrics of one scrape share it.
   */
  get description(): DiscoveryDescription {
    if (this.#description === undefined) {
      this.#description = this.discovery.describe();
      queueMicrotask(() => {
        this.#description = undefined;
      });
    }
    return this.#description;
  }

  stop(): void {
    for (const subscription of this.#subscriptions) subscription[Symbol.dispose]();
  }
}
