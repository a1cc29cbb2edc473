/**
 * Prometheus metrics of a member. Event counters are incremented where the event occurs. Metrics
 * derived from the member's state (defined in `metric-definitions.ts`) are read from one snapshot
 * per scrape.
 */
import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { TIMER_MS_MAX } from '../../../common/lib/time/system-clock.js';
import { RecentMax, registerCustomMetric, type Sample } from './custom-collector.js';
import { registerEventLoopLag } from './event-loop-lag.js';
import { METRIC_TABLE, type PathFilter } from './metric-definitions.js';
import type { ScrapeSnapshot } from './scrape-snapshot.js';
import { type CompletedRequest, SlowRequests } from './slow-requests.js';

type ExpiryReason = 'timeout' | 'grace' | 'revoked';

const PREFIX = 'rollcall_';
const FSYNC_SECONDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1,
];
const PUSH_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5];
/** Default metrics of prom-client that are gauges but have counter names. They are removed. */
const MISNAMED_DEFAULT_METRICS = ['handles', 'requests', 'resources'].map(
  (kind) => `${PREFIX}nodejs_active_${kind}_total`,
);

export type Metrics = ReturnType<typeof createMetrics>;

/** A registry whose output depends on what the scraper may read. */
class ScrapeRegistry extends Registry {
  /** The filter of the latest scrape. A scrape starts all its collectors before it yields. */
  mayRead: PathFilter | undefined;

  override metrics(mayRead?: PathFilter): Promise<string> {
    this.mayRead = mayRead;
    return super.metrics();
  }
}

export function createMetrics(version = 'unknown') {
  const registry = new ScrapeRegistry();
  const setSource = registerTable(registry);
  const requests = registerRequests(registry);
  const slowRequestLog = new SlowRequests();
  const listenerMetrics = registerListenerMetrics(registry);
  const certificate = registerCertificate(registry);
  const backups = registerBackups(registry);
  const events = createEventMetrics(registry);
  // prom-client's event loop monitor cannot be disabled, so it gets the longest possible interval.
  collectDefaultMetrics({
    register: registry,
    prefix: PREFIX,
    eventLoopMonitoringPrecision: TIMER_MS_MAX,
  });
  const eventLoopLag = registerEventLoopLag(registry, PREFIX);
  for (const name of MISNAMED_DEFAULT_METRICS) registry.removeSingleMetric(name);
  const buildInfoOptions = {
    name: 'rollcall_build_info',
    help: 'Always 1. The label gives the running version.',
  };
  new Gauge({ ...buildInfoOptions, labelNames: ['version'], registers: [registry] }).set(
    { version },
    1,
  );
  return {
    registry,
    ...requests,
    /** Records a request that took longer than SLOW_REQUEST_MS. */
    slow: (request: CompletedRequest): void => slowRequestLog.record(request, Date.now()),
    slowest: slowRequestLog,
    eventLoopLag,
    ...listenerMetrics,
    /** Sets the source of the certificate metrics. Called if the member has a certificate. */
    certificate,
    /** Sets the source of the backup metrics. Called if the member takes automatic backups. */
    backups,
    /**
     * Sets the function that reads the member's state for each Prometheus scrape. Called once the
     * member is running.
     */
    setSource,
    ...events,
  };
}

type SnapshotSource = () => ScrapeSnapshot | Promise<ScrapeSnapshot>;

/**
 * Registers the metrics that are read from the member's state. A scrape collects metrics in
 * registration order, so the first metric takes a state snapshot and the others reuse it.
 */
function registerTable(registry: ScrapeRegistry): (source: SnapshotSource) => void {
  let source: SnapshotSource | undefined;
  let pendingSnapshot: ReturnType<SnapshotSource> | undefined;
  Object.entries(METRIC_TABLE).forEach(([name, { type, help, values }], i) => {
    const read = async () => {
      if (i === 0) pendingSnapshot = source?.();
      const { mayRead } = registry;
      const snapshot = await pendingSnapshot;
      return snapshot === undefined ? [] : values(snapshot, mayRead);
    };
    registerCustomMetric(registry, { name: PREFIX + name, type, help, values: read });
  });
  return (newSource) => {
    source = newSource;
  };
}

function createEventMetrics(registry: Registry) {
  const registers = [registry];
  const inFlightGauge = new Gauge({
    name: 'rollcall_requests_in_flight',
    help: 'Requests in flight.',
    registers,
  });
  const fsync = createLatencyMetric(registry, {
    name: 'log_fsync',
    help: 'Duration of durable (fsync) writes to the Raft log.',
    maxHelp: 'Longest write to the Raft log in the last one to two minutes.',
    buckets: FSYNC_SECONDS,
  });
  const pushLag = createLatencyMetric(registry, {
    name: 'push_lag',
    help: 'Time from applying a change to sending it to subscribers.',
    maxHelp: 'Longest time from applying a change to sending it, in the last one to two minutes.',
    buckets: PUSH_SECONDS,
  });
  const denials = createLabelledCounter(registers, {
    name: 'access_denials_total',
    help: 'Requests that lacked a grant: refused, or only reported because rules are not enforced.',
    label: 'result',
    values: ['refused', 'reported'],
  });
  const failedLoginCounter = new Counter({
    name: 'rollcall_access_logins_failed_total',
    help: 'Tokens rejected as invalid, revoked or expired.',
    registers,
  });
  return {
    inFlight: (delta: number) => inFlightGauge.inc(delta),
    fsync,
    /** Records the time from applying a change to writing it to a subscriber's connection. */
    pushLag,
    sessionExpired: createLabelledCounter<ExpiryReason>(registers, {
      name: 'sessions_expired_total',
      help: 'Sessions that the cluster ended, by reason.',
      label: 'reason',
      values: ['timeout', 'grace', 'revoked'],
    }),
    /** Counts a failed token authentication. */
    loginFailed: () => failedLoginCounter.inc(),
    /** Counts a DNS query by its result. */
    dnsQuery: createLabelledCounter<DnsQueryResult>(registers, {
      name: 'dns_queries_total',
      help: 'DNS queries, by result: answered, refused, failed because the catalog is unavailable, or ignored because of rate limiting.',
      label: 'result',
      values: ['answered', 'refused', 'failed', 'ignored'],
    }),
    xdsUpdate: createLabelledCounter<'sent' | 'rejected'>(registers, {
      name: 'xds_updates_total',
      help: 'Updates sent to xDS clients, and those of them that a client rejected.',
      label: 'result',
      values: ['sent', 'rejected'],
    }),
    accessDenied: (isRefused: boolean) => denials(isRefused ? 'refused' : 'reported'),
  };
}

interface LatencyMetricOptions {
  /** Metric name without the prefix and the unit suffix. */
  readonly name: string;
  readonly help: string;
  readonly maxHelp: string;
  readonly buckets: number[];
}

const PENDING_OBSERVATIONS_MAX = 256;

/**
 * Registers a latency histogram and a gauge for its recent maximum. Returns a function that records
 * a duration.
 */
function createLatencyMetric(
  registry: Registry,
  { name, help, maxHelp, buckets }: LatencyMetricOptions,
) {
  const options = { name: `${PREFIX}${name}_seconds`, help, buckets, registers: [registry] };
  // An observation takes a tenth of a millisecond in a quiet member, which a notification would
  // wait for. They are therefore made in batches, and before a scrape.
  const pending: number[] = [];
  const collect = (): void => {
    for (const seconds of pending.splice(0)) histogram.observe(seconds);
  };
  const histogram = new Histogram({ ...options, collect });
  const recentMax = new RecentMax(performance.now());
  const values = () => [{ value: recentMax.read(performance.now()), labels: {} }];
  registerCustomMetric(registry, {
    name: `${PREFIX}${name}_max_seconds`,
    help: maxHelp,
    type: 'gauge',
    values,
  });
  return (seconds: number): void => {
    if (pending.push(seconds) >= PENDING_OBSERVATIONS_MAX) collect();
    recentMax.observe(seconds);
  };
}

interface LabelledCounterOptions<Value extends string> {
  readonly name: string;
  readonly help: string;
  readonly label: string;
  readonly values: readonly Value[];
}

/**
 * Registers a counter with one label. All label values start at 0, so that rate() sees the first
 * increment.
 */
function createLabelledCounter<Value extends string>(
  registers: Registry[],
  { name, help, label, values }: LabelledCounterOptions<Value>,
): (value: Value) => void {
  const counter = new Counter({ name: PREFIX + name, help, labelNames: [label], registers });
  const countersByLabel = new Map(values.map((value) => [value, counter.labels(value)]));
  for (const labelledCounter of countersByLabel.values()) labelledCounter.inc(0);
  return (value) => countersByLabel.get(value)!.inc();
}

type DnsQueryResult = 'answered' | 'refused' | 'failed' | 'ignored';

interface ListenerStats {
  readonly connections: number;
  /**
   * Number of watches as counted by this protocol's clients. It may differ from the number of
   * internal watches, because one client watch can map to zero or several of them.
   */
  readonly watches: number;
}

/** A connection that emits 'close' once. */
interface CloseEmitter {
  once(event: 'close', listener: () => void): unknown;
}

/**
 * Registers per-protocol gauges, read from each protocol adapter at scrape time. After an
 * in-process restart, the new adapter replaces the previous one.
 */
function registerListenerMetrics(registry: Registry) {
  const statsByProtocol = new Map<string, () => ListenerStats>();
  const gauge = (name: string, help: string, read: (source: ListenerStats) => number): void => {
    const values = () =>
      [...statsByProtocol].map(([protocol, readStats]) => ({
        value: read(readStats()),
        labels: { protocol },
      }));
    registerCustomMetric(registry, { name, help, type: 'gauge', values });
  };
  gauge(
    'rollcall_listener_connections',
    'Open connections, by protocol.',
    (source) => source.connections,
  );
  gauge(
    'rollcall_listener_watches',
    'Watches set by clients, by protocol.',
    (source) => source.watches,
  );
  const labels = { labelNames: ['protocol'], registers: [registry] };
  const helpSuffix = 'from clients without TLS, which `--tls require` would reject';
  const gaugeOptions = {
    name: 'rollcall_listener_plaintext_connections',
    help: `Open connections ${helpSuffix}.`,
  };
  const plaintextGauge = new Gauge({ ...gaugeOptions, ...labels });
  const counterOptions = {
    name: 'rollcall_listener_plaintext_connections_total',
    help: `Total connections ${helpSuffix}.`,
  };
  const plaintextCounter = new Counter({ ...counterOptions, ...labels });
  return {
    /** Registers a protocol adapter that reports its own connection and watch counts. */
    registerListener: (name: string, read: () => ListenerStats): void =>
      void statsByProtocol.set(name, read),
    /** Counts a client connection without TLS on the given protocol. */
    plaintext: (protocol: string, connection: CloseEmitter): void => {
      plaintextCounter.inc({ protocol });
      plaintextGauge.inc({ protocol });
      connection.once('close', () => plaintextGauge.dec({ protocol }));
    },
  };
}

/** The state of the reloadable certificate files. */
interface CertificateSource {
  /** The certificate in use. Its expiry time is in milliseconds since the Unix epoch. */
  readonly current: { readonly expiresAt: number };
  /** The reason why the latest certificate files were rejected, if they were. */
  readonly reloadError: string | undefined;
}

/**
 * Registers gauges that have no value until their source is set. Returns the function that sets the
 * source.
 */
function registerDeferredGauges<TSource>(
  registry: Registry,
  gauges: Readonly<Record<string, readonly [help: string, read: (source: TSource) => number]>>,
): (newSource: TSource) => void {
  let source: TSource | undefined;
  for (const [name, [help, read]] of Object.entries(gauges)) {
    const values = () => (source === undefined ? [] : [{ value: read(source), labels: {} }]);
    registerCustomMetric(registry, { name: PREFIX + name, help, type: 'gauge', values });
  }
  return (newSource) => {
    source = newSource;
  };
}

/** Registers the metrics for the member's TLS certificate. */
function registerCertificate(registry: Registry) {
  return registerDeferredGauges<CertificateSource>(registry, {
    certificate_expiry_seconds: [
      'Time until the certificate in use expires; negative if it has expired.',
      ({ current }) => (current.expiresAt - Date.now()) / 1000,
    ],
    certificate_refused: [
      '1 while the latest certificate files are invalid and the previous ones stay in use.',
      ({ reloadError: error }) => (error === undefined ? 0 : 1),
    ],
  });
}

interface BackupStatus {
  readonly ageMs: number;
  readonly everyMs: number;
}

function registerBackups(registry: Registry) {
  return registerDeferredGauges<BackupStatus>(registry, {
    backup_age_seconds: [
      "Time since this member's last automatic backup, or since startup if there is none.",
      ({ ageMs }) => ageMs / 1000,
    ],
    backup_interval_seconds: [
      'Time between two automatic backups of this member.',
      ({ everyMs }) => everyMs / 1000,
    ],
  });
}

const LATENCY_BUCKETS_SECONDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const;

/**
 * Maximum number of distinct method labels in request metrics; CODES_MAX does the same for result
 * codes. Both sets are fixed in the code, so these limits only keep a bug from causing unbounded
 * cardinality.
 */
const METHODS_MAX = 200;
const CODES_MAX = 64;
const OVERFLOW_LABEL = 'other';

type MethodStats = ReturnType<typeof emptyStats>;

function emptyStats(method: string) {
  return {
    method,
    codes: new Map<string, number>(),
    /**
     * Non-cumulative counts: element i counts the requests in latency bucket i, and the last
     * element counts those above all bounds.
     */
    buckets: new Float64Array(LATENCY_BUCKETS_SECONDS.length + 1),
    recentMax: new RecentMax(performance.now()),
    sum: 0,
    count: 0,
  };
}

/**
 * Registers request counts and latencies by method. They are updated on every request, so they are
 * stored in plain arrays and converted to Prometheus samples only at scrape time.
 */
function registerRequests(registry: Registry) {
  const methods = new Map<string, MethodStats>();
  const forEachMethod = (toSamples: (stats: MethodStats) => Sample[]) => () =>
    [...methods.values()].flatMap(toSamples);
  registerCustomMetric(registry, {
    name: 'rollcall_requests_total',
    help: 'Completed requests, by method and result code.',
    type: 'counter',
    values: forEachMethod(({ method, codes }) =>
      [...codes].map(([code, value]) => ({ value, labels: { method, code } })),
    ),
  });
  registerCustomMetric(registry, {
    name: 'rollcall_request_seconds',
    help: 'Time from the arrival of a request to its response.',
    type: 'histogram',
    values: forEachMethod(latencySamples),
  });
  registerCustomMetric(registry, {
    name: 'rollcall_request_max_seconds',
    help: 'Longest request latency in the last one to two minutes.',
    type: 'gauge',
    values: forEachMethod(({ method, recentMax }) => {
      return [{ value: recentMax.read(performance.now()), labels: { method } }];
    }),
  });
  return {
    /** Records a completed request. `code` is OK or an error code. */
    request: (method: string, code: string, seconds: number): void =>
      recordRequest(methods.get(method) ?? getOrCreateStats(methods, method), code, seconds),
    /** Returns the total number of completed requests and the longest recent latency. */
    totals: () => {
      const allStats = [...methods.values()];
      const nowMs = performance.now();
      return {
        count: allStats.reduce((sum, { count }) => sum + count, 0),
        longestMs: 1_000 * Math.max(0, ...allStats.map(({ recentMax }) => recentMax.read(nowMs))),
      };
    },
  };
}

function recordRequest(stats: MethodStats, code: string, seconds: number): void {
  const hasOwnLabel = stats.codes.has(code) || stats.codes.size < CODES_MAX;
  const codeLabel = hasOwnLabel ? code : OVERFLOW_LABEL;
  stats.codes.set(codeLabel, (stats.codes.get(codeLabel) ?? 0) + 1);
  let i = 0;
  while (i < LATENCY_BUCKETS_SECONDS.length && seconds > LATENCY_BUCKETS_SECONDS[i]!) i++;
  stats.buckets[i]!++;
  stats.sum += seconds;
  stats.count++;
  stats.recentMax.observe(seconds);
}

function getOrCreateStats(methods: Map<string, MethodStats>, method: string): MethodStats {
  const methodLabel = methods.size < METHODS_MAX ? method : OVERFLOW_LABEL;
  return methods.getOrInsertComputed(methodLabel, () => emptyStats(methodLabel));
}

/**
 * Converts a method's latency counts to histogram samples, whose buckets are cumulative in
 * Prometheus.
 */
function latencySamples({ method, buckets, sum, count }: MethodStats): Sample[] {
  const metricName = 'rollcall_request_seconds_bucket';
  let cumulativeCount = 0;
  const bucketSamples = LATENCY_BUCKETS_SECONDS.map((le, i) => {
    cumulativeCount += buckets[i]!;
    return { metricName, value: cumulativeCount, labels: { method, le } };
  });
  return [
    ...bucketSamples,
    { metricName, value: count, labels: { method, le: '+Inf' } },
    { metricName: 'rollcall_request_seconds_sum', value: sum, labels: { method } },
    { metricName: 'rollcall_request_seconds_count', value: count, labels: { method } },
  ];
}
