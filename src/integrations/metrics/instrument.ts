/**
 * Views of services as metrics of a registry of prom-client, whichever copy of it the application has: nothing of the
 * library is loaded here. Refuses what would make a scrape wrong: two views of a service under one name.
 */
import type { Metric, Registry } from 'prom-client';
import type * as api from '../../client/index.js';
import { CallTimes } from '../../lib/latency-histogram.js';
import { checkNames } from '../../model/check-options.js';
import { RollcallError } from '../../model/errors.js';
import type { InstanceState } from '../../model/instance.js';

/** Where the metrics of a view go. */
export interface InstrumentOptions {
  /** Of the application's own prom-client, as in `register`. */
  readonly registry: MetricRegistry;
  /** Of every name. Default `rollcall_client`. */
  readonly prefix?: string | undefined;
}

/** The view of a service whose metrics are in a registry; disposed, they are no longer. */
export interface Instrumented extends Disposable {
  readonly service: string;
}

const PREFIX = 'rollcall_client';
const PREFIX_PATTERN = /^[a-zA-Z_:][a-zA-Z0-9_:]*$/;

const registered = new WeakMap<MetricRegistry, Map<string, Registered>>();

/**
 * Counts what becomes of the calls through a view, and shows its state when scraped. Several views of one client go
 * into one registry, each with its `service` as label; of one service only one goes under one prefix.
 */
export function instrument(discovery: api.Discovery, options: InstrumentOptions): Instrumented {
  const { registry, prefix = PREFIX } = check(discovery, options);
  const byPrefix = registered.get(registry) ?? new Map<string, Registered>();
  registered.set(registry, byPrefix);
  const found = byPrefix.get(prefix) ?? new Registered(registry, prefix);
  const view = found.add(discovery);
  byPrefix.set(prefix, found);
  return { service: discovery.service, [Symbol.dispose]: () => found.remove(view) };
}

function check(discovery: unknown, options: InstrumentOptions | undefined): InstrumentOptions {
  checkNames('instrument', options, { registry: true, prefix: true });
  const { registry, prefix = PREFIX } = options ?? {};
  if (typeof (discovery as api.Discovery | undefined)?.watchCalls !== 'function') {
    throw new RollcallError('INVALID_ARGUMENT', 'discovery must be a view of a service');
  }
  if (typeof registry?.registerMetric !== 'function') {
    throw new RollcallError('INVALID_ARGUMENT', 'registry must be a Registry of prom-client');
  }
  if (typeof prefix !== 'string' || !PREFIX_PATTERN.test(prefix)) {
    throw new RollcallError('INVALID_ARGUMENT', 'prefix must be letters, digits, _ and :');
  }
  return { registry, prefix };
}

/** What a Registry of prom-client is needed for, of whichever format. */
export type MetricRegistry = Pick<
  Registry,
  'registerMetric' | 'getSingleMetric' | 'removeSingleMetric'
>;

/**
 * The metrics under one prefix in one registry. A registry asks its metrics for nothing but `get`, which reads what is
 * there at that moment. Invariant: they are in the registry while there is a view, each once, also after the
 * application has cleared it.
 */
class Registered {
  readonly #registry: MetricRegistry;
  readonly #prefix: string;
  /** By service: one each, so that no series is told twice. */
  readonly #views = new Map<string, View>();
  readonly #metrics = new Map<string, Metric>();

  constructor(registry: MetricRegistry, prefix: string) {
    this.#registry = registry;
    this.#prefix = prefix;
  }

  add(discovery: api.Discovery): View {
    const missing = TABLE.filter((row) => !this.#has(row));
    const { service } = discovery;
    if (this.#open().some((view) => view.discovery.service === service)) {
      const why = `a view of ${service} is instrumented already: give this one another prefix`;
      throw new RollcallError('INVALID_ARGUMENT', why);
    }
    const view = new View(discovery);
    this.#views.set(service, view);
    for (const row of missing) this.#register(row);
    return view;
  }

  /** A view that was closed drops out by itself. */
  #open(): readonly View[] {
    for (const view of this.#views.values())
      if (view.discovery.state === 'CLOSED') this.#forget(view);
    return [...this.#views.values()];
  }

  #forget(view: View): void {
    view.stop();
    const { service } = view.discovery;
    if (this.#views.get(service) === view) this.#views.delete(service);
  }

  remove(view: View): void {
    this.#forget(view);
    if (this.#open().length > 0) return;
    for (const row of TABLE) {
      const name = this.#nameOf(row);
      if (this.#isOurs(name)) this.#registry.removeSingleMetric(name);
    }
  }

  /** Throws INVALID_ARGUMENT when there is one of that name, and it is not ours. */
  #has(row: Row): boolean {
    const name = this.#nameOf(row);
    if (this.#isOurs(name)) return true;
    if (this.#registry.getSingleMetric(name) === undefined) return false;
    const why = `the registry has another metric named ${name}: set a prefix`;
    throw new RollcallError('INVALID_ARGUMENT', why);
  }

  #isOurs(name: string): boolean {
    const found = this.#registry.getSingleMetric(name);
    return found !== undefined && found === this.#metrics.get(name);
  }

  #nameOf({ name }: Row): string {
    return `${this.#prefix}_${name}`;
  }

  #register(row: Row): void {
    const name = this.#nameOf(row);
    const metric = metricOf(name, row, () => this.#open());
    this.#metrics.set(name, metric);
    this.#registry.registerMetric(metric);
  }
}

/** Its `name` is read each time: for OpenMetrics a registry takes `_total` off, and adds it again. */
function metricOf(name: string, row: Row, views: () => readonly View[]): Metric {
  const { type, help, aggregator = 'sum' } = row;
  const metric = {
    name,
    help,
    type,
    get: async () => {
      const values = views().flatMap((view) => samplesOf(name, row, view));
      return { name: metric.name, help, type, values, aggregator };
    },
    reset: () => {},
  };
  return metric as unknown as Metric;
}

function samplesOf(name: string, { read }: Row, view: View) {
  const { service } = view.discovery;
  return read(view).map(({ suffix, labels, value }) => {
    const sample = { labels: { service, ...labels }, value };
    return suffix === undefined ? sample : { ...sample, metricName: name + suffix };
  });
}

/**
 * Every metric of a view: its name without the prefix, what it says, and how it is read. Labels are the service and
 * words from short fixed lists, never an instance; `docs/guides/balancing.md` lists them, and a test holds the two together.
 */
interface Sample {
  /** Follows the name of the metric, as in `_bucket`. */
  readonly suffix?: string;
  readonly labels: Readonly<Record<string, string | number>>;
  readonly value: number;
}

interface Row {
  readonly name: string;
  readonly type: 'counter' | 'gauge' | 'histogram';
  /** Besides `service`. */
  readonly label?: string;
  readonly help: string;
  /** How those of several processes are put together. Default: they are added. */
  readonly aggregator?: 'max';
  readonly read: (view: View) => readonly Sample[];
}

type Words<T extends string> = Readonly<Record<T, 0>>;

const STATES: Words<Exclude<api.DiscoveryState, 'CLOSED'>> = {
  PENDING: 0,
  LIVE: 0,
  STALE: 0,
  CONFIRMED_EMPTY: 0,
};
const BREAKERS: Words<api.BreakerState> = { CLOSED: 0, OPEN: 0, HALF_OPEN: 0 };
const INSTANCES: Words<InstanceState> = { STARTING: 0, UP: 0, DRAINING: 0, DOWN: 0 };

export const TABLE: readonly Row[] = [
  {
    name: 'requests_total',
    type: 'counter',
    label: 'result',
    help: 'Requests to instances that have ended, retries among them.',
    read: ({ tally }) => by('result', tally.requests),
  },
  {
    name: 'retries_total',
    type: 'counter',
    help: 'Requests that were sent again, to another instance.',
    read: ({ tally }) => one(tally.retries),
  },
  {
    name: 'refused_total',
    type: 'counter',
    label: 'code',
    help: 'Requests that found no instance to use.',
    read: ({ tally }) => by('code', tally.refused),
  },
  {
    name: 'request_seconds',
    type: 'histogram',
    label: 'le',
    help: 'Duration of requests, cancelled ones excluded.',
    read: ({ tally }) => histogram(tally.times),
  },
  {
    name: 'health_events_total',
    type: 'counter',
    label: 'type',
    help: 'Events of client-side health: ejections, changes of breakers, panic.',
    read: ({ tally }) => by('type', tally.health),
  },
  {
    name: 'requests_active',
    type: 'gauge',
    help: 'Requests under way.',
    read: ({ description: { instances } }) =>
      one(instances.reduce((sum, { active }) => sum + active, 0)),
  },
  {
    name: 'instances',
    type: 'gauge',
    label: 'state',
    help: 'Known instances by state, not counting suspects.',
    read: ({ description: { instances } }) => {
      const confirmed = instances.filter(({ suspect }) => !suspect);
      return by('state', counted(INSTANCES, confirmed, 'state'));
    },
  },
  {
    name: 'instances_suspect',
    type: 'gauge',
    help: 'Listed instances that timed out or were restored from a backup, and have not registered since.',
    read: ({ description: { instances } }) =>
      one(instances.filter(({ suspect }) => suspect).length),
  },
  {
    name: 'instances_ejected',
    type: 'gauge',
    help: 'Instances ejected for their errors.',
    read: ({ description: { instances } }) =>
      one(instances.filter(({ ejectedForMs }) => ejectedForMs > 0).length),
  },
  {
    name: 'instance_breakers',
    type: 'gauge',
    label: 'state',
    help: 'Known instances by the state of their breaker.',
    read: ({ description: { instances } }) => by('state', counted(BREAKERS, instances, 'breaker')),
  },
  {
    name: 'breaker',
    type: 'gauge',
    label: 'state',
    help: 'The breaker of the service as a whole: 1 for the state it is in.',
    read: ({ description }) => by('state', { ...BREAKERS, [description.breaker]: 1 }),
  },
  {
    name: 'panic',
    type: 'gauge',
    help: '1 while so few instances are healthy that all are used.',
    read: ({ description: { isPanic } }) => one(isPanic ? 1 : 0),
  },
  {
    name: 'view_state',
    type: 'gauge',
    label: 'state',
    help: 'How far the list can be trusted: 1 for the state it is in.',
    read: ({ description: { state } }) => by('state', { ...STATES, [state]: 1 }),
  },
  {
    name: 'list_age_seconds',
    type: 'gauge',
    aggregator: 'max',
    help: 'Time since the list was last known to be current; 0 while it is LIVE.',
    read: ({ description: { ageMs } }) => one(ageMs / 1000),
  },
];

function one(value: number): readonly Sample[] {
  return [{ labels: {}, value }];
}

function by(label: string, values: Readonly<Record<string, number>>): readonly Sample[] {
  return Object.entries(values).map(([word, value]) => ({ labels: { [label]: word }, value }));
}

/** Words that are not in the list are not counted: no server makes series by what it says. */
function counted<K extends string>(
  words: Readonly<Record<string, 0>>,
  things: readonly Readonly<Record<K, string>>[],
  key: K,
): Record<string, number> {
  const counts: Record<string, number> = { ...words };
  for (const { [key]: word } of things) if (Object.hasOwn(counts, word)) counts[word]!++;
  return counts;
}

function histogram({ buckets, sumUs, count }: CallTimes): readonly Sample[] {
  const none = { labels: {} };
  return [
    ...buckets.map(({ le, count: value }) => ({ suffix: '_bucket', labels: { le }, value })),
    { ...none, suffix: '_sum', value: sumUs / 1_000_000 },
    { ...none, suffix: '_count', value: count },
  ];
}

/**
 * What has happened in one view since it was instrumented: numbers, added to where it happens and read when scraped.
 * Invariant: a call costs a few additions, and nothing here grows.
 */
class Tally {
  readonly requests: Record<api.CallResult, number> = {
    ok: 0,
    client_error: 0,
    error: 0,
    cancelled: 0,
  };
  readonly refused: Record<NonNullable<api.CallEvent['code']>, number> = {
    NO_INSTANCE: 0,
    OVERLOADED: 0,
  };
  readonly health: Record<api.HealthEvent['type'], number> = {
    ejected: 0,
    readmitted: 0,
    opened: 0,
    'half-opened': 0,
    closed: 0,
    panic: 0,
    calm: 0,
  };
  retries = 0;
  /** Cancelled ones excluded, and what somebody reported and is no duration. */
  readonly times = new CallTimes();

  call({ result, code, latencyMs, attempt }: api.CallEvent): void {
    if (result === 'refused') {
      if (code !== undefined) this.refused[code]++;
      return;
    }
    this.requests[result]++;
    if (attempt > 1) this.retries++;
    const isDuration = latencyMs >= 0 && latencyMs < Number.POSITIVE_INFINITY;
    if (result !== 'cancelled' && isDuration) this.times.add(latencyMs, result === 'error');
  }
}

class View {
  readonly discovery: api.Discovery;
  readonly tally = new Tally();
  readonly #watching: readonly Disposable[];
  #description: api.DiscoveryDescription | undefined;

  constructor(discovery: api.Discovery) {
    this.discovery = discovery;
    this.#watching = [
      discovery.watchCalls((call) => this.tally.call(call)),
      discovery.watchHealth(({ type }) => this.tally.health[type]++),
    ];
  }

  /** Taken once for all that is read in one turn, as a scrape does. */
  get description(): api.DiscoveryDescription {
    if (this.#description === undefined) {
      this.#description = this.discovery.describe();
      queueMicrotask(() => {
        this.#description = undefined;
      });
    }
    return this.#description;
  }

  stop(): void {
    for (const each of this.#watching) each[Symbol.dispose]();
  }
}
