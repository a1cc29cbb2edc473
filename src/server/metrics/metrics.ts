/**
 * Prometheus metrics of a member. Events are counted where they occur, at the cost of an addition.
 * The member's state (`metric-table.ts`) is read once per scrape, as one snapshot.
 */
import { Counter, collectDefaultMetrics, Gauge, Histogram, Registry } from 'prom-client';
import { RecentMax, register, type Sample } from './custom-collector.js';
import { TABLE } from './metric-table.js';
import type { Reading } from './scrape-snapshot.js';
import { type SlowAnswer, SlowRequests } from './slow-requests.js';

type ExpiryReason = 'timeout' | 'grace' | 'revoked';

const PREFIX = 'rollcall_';
const FSYNC_SECONDS = [
  0.0001, 0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.5, 1,
];
const PUSH_SECONDS = [0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 5];
/** Default metrics of prom-client that are gauges but have counter names. They are removed. */
const MISNAMED = ['handles', 'requests', 'resources'].map(
  (what) => `${PREFIX}nodejs_active_${what}_total`,
);

export type Metrics = ReturnType<typeof createMetrics>;

export function createMetrics(version = 'unknown') {
  const registry = new Registry();
  const setSource = registerTable(registry);
  const requests = registerRequests(registry);
  const slowest = new SlowRequests();
  const doors = registerDoors(registry);
  const certificate = registerCertificate(registry);
  const backups = registerBackups(registry);
  const events = createEventMetrics(registry);
  collectDefaultMetrics({ register: registry, prefix: PREFIX });
  for (const name of MISNAMED) registry.removeSingleMetric(name);
  const info = { name: 'rollcall_build_info', help: 'Always 1. The label gives the running version.' };
  new Gauge({ ...info, labelNames: ['version'], registers: [registry] }).set({ version }, 1);
  return {
    registry,
    ...requests,
    /** Records a request that took longer than SLOW_REQUEST_MS. */
    slow: (answer: SlowAnswer): void => slowest.note(answer, Date.now()),
    slowest,
    ...doors,
    /** Sets the source of the certificate metrics. Called if the member has a certificate. */
    certificate,
    /** Sets the source of the backup metrics. Called if the member takes automatic backups. */
    backups,
    /** Sets the source of scrape snapshots. Called once the member is running. */
    setSource,
    ...events,
  };
}

type Source = () => Reading | Promise<Reading>;

/**
 * Registers the metric table. A scrape collects metrics in registration order, so the first one
 * takes the snapshot that all share.
 */
function registerTable(registry: Registry): (source: Source) => void {
  let source: Source | undefined;
  let taken: ReturnType<Source> | undefined;
  Object.entries(TABLE).forEach(([name, { type, help, values }], i) => {
    const read = async () => {
      if (i === 0) taken = source?.();
      const reading = await taken;
      return reading === undefined ? [] : values(reading);
    };
    register(registry, { name: PREFIX + name, type, help, values: read });
  });
  return (wanted) => {
    source = wanted;
  };
}

function createEventMetrics(registry: Registry) {
  const registers = [registry];
  const inFlight = new Gauge({
    name: 'rollcall_requests_in_flight',
    help: 'Requests in flight.',
    registers,
  });
  const fsync = createTimed(registry, {
    name: 'log_fsync',
    help: 'Duration of durable (fsync) writes to the Raft log.',
    longest: 'Longest write to the Raft log in the last one to two minutes.',
    buckets: FSYNC_SECONDS,
  });
  const pushLag = createTimed(registry, {
    name: 'push_lag',
    help: 'Time from applying a change to sending it to subscribers.',
    longest:
      'Longest time from applying a change to sending it, in the last one to two minutes.',
    buckets: PUSH_SECONDS,
  });
  const lacks = createCounts(registers, {
    name: 'access_denials_total',
    help: 'Requests that lacked a grant: refused, or only reported because rules are not enforced.',
    label: 'result',
    values: ['refused', 'reported'],
  });
  const logins = new Counter({
    name: 'rollcall_access_logins_failed_total',
    help: 'Tokens rejected as invalid, revoked or expired.',
    registers,
  });
  return {
    inFlight: (delta: number) => inFlight.inc(delta),
    fsync,
    /** Records the time from applying a change to writing it to a subscriber's connection. */
    pushLag,
    sessionExpired: createCounts<ExpiryReason>(registers, {
      name: 'sessions_expired_total',
      help: 'Sessions that the cluster ended, by reason.',
      label: 'reason',
      values: ['timeout', 'grace', 'revoked'],
    }),
    /** Counts a failed token authentication. */
    loginFailed: () => logins.inc(),
    /** Counts a DNS query by its result. */
    asked: createCounts<AskedResult>(registers, {
      name: 'dns_queries_total',
      help: 'DNS queries, by result: answered, refused, failed because the catalog is unavailable, or ignored because of rate limiting.',
      label: 'result',
      values: ['answered', 'refused', 'failed', 'ignored'],
    }),
    lacked: (isRefused: boolean) => lacks(isRefused ? 'refused' : 'reported'),
  };
}

interface Timed {
  /** Metric name without the prefix and the unit suffix. */
  readonly name: string;
  readonly help: string;
  readonly longest: string;
  readonly buckets: number[];
}

/**
 * Registers a latency histogram and a gauge for its recent maximum. Returns a function that records
 * a duration.
 */
function createTimed(registry: Registry, { name, help, longest, buckets }: Timed) {
  const all = { name: `${PREFIX}${name}_seconds`, help, buckets, registers: [registry] };
  const histogram = new Histogram(all);
  const max = new RecentMax(performance.now());
  const values = () => [{ value: max.read(performance.now()), labels: {} }];
  register(registry, {
    name: `${PREFIX}${name}_max_seconds`,
    help: longest,
    type: 'gauge',
    values,
  });
  return (seconds: number): void => {
    histogram.observe(seconds);
    max.note(seconds);
  };
}

interface Counts<Value extends string> {
  readonly name: string;
  readonly help: string;
  readonly label: string;
  readonly values: readonly Value[];
}

/**
 * Registers a counter with one label. All label values start at 0, so that rate() sees the first
 * increment.
 */
function createCounts<Value extends string>(
  registers: Registry[],
  { name, help, label, values }: Counts<Value>,
): (value: Value) => void {
  const counter = new Counter({ name: PREFIX + name, help, labelNames: [label], registers });
  const children = new Map(values.map((value) => [value, counter.labels(value)]));
  for (const child of children.values()) child.inc(0);
  return (value) => children.get(value)!.inc();
}

type AskedResult = 'answered' | 'refused' | 'failed' | 'ignored';

interface DoorReading {
  readonly connections: number;
  /**
   * Number of watches as the protocol's clients see them. One such watch may map to zero or several
   * internal watches.
   */
  readonly watches: number;
}

/** A connection that emits 'close' once. */
interface Closing {
  once(event: 'close', act: () => void): unknown;
}

/**
 * Registers per-protocol gauges, read from each protocol adapter at scrape time. After an
 * in-process restart, the new adapter replaces the previous one.
 */
function registerDoors(registry: Registry) {
  const doors = new Map<string, () => DoorReading>();
  const gauge = (name: string, help: string, read: (of: DoorReading) => number): void => {
    const values = () =>
      [...doors].map(([door, look]) => ({ value: read(look()), labels: { protocol: door } }));
    register(registry, { name, help, type: 'gauge', values });
  };
  gauge('rollcall_listener_connections', 'Open connections, by protocol.', (of) => of.connections);
  gauge(
    'rollcall_listener_watches',
    'Watches set by clients, by protocol.',
    (of) => of.watches,
  );
  const labels = { labelNames: ['protocol'], registers: [registry] };
  const what = 'from clients without TLS, which `--tls require` would reject';
  const open = {
    name: 'rollcall_listener_plaintext_connections',
    help: `Open connections ${what}.`,
  };
  const plain = new Gauge({ ...open, ...labels });
  const all = {
    name: 'rollcall_listener_plaintext_connections_total',
    help: `Total connections ${what}.`,
  };
  const plainSoFar = new Counter({ ...all, ...labels });
  return {
    /** Registers a protocol adapter that reports its own connection and watch counts. */
    door: (name: string, read: () => DoorReading): void => void doors.set(name, read),
    /** Counts a client connection without TLS on the given protocol. */
    plaintext: (door: string, connection: Closing): void => {
      plainSoFar.inc({ protocol: door });
      plain.inc({ protocol: door });
      connection.once('close', () => plain.dec({ protocol: door }));
    },
  };
}

/** The state of the reloadable certificate files. */
interface CertificateReading {
  /** The certificate in use. Its expiry time is in milliseconds since the Unix epoch. */
  readonly current: { readonly expiresAt: number };
  /** The reason why the latest certificate files were rejected, if they were. */
  readonly problem: string | undefined;
}

/**
 * Registers gauges that have no value until their source is set. Returns the function that sets the
 * source.
 */
function registerLater<Of>(
  registry: Registry,
  gauges: Readonly<Record<string, readonly [help: string, read: (of: Of) => number]>>,
): (wanted: Of) => void {
  let of: Of | undefined;
  for (const [name, [help, read]] of Object.entries(gauges)) {
    const values = () => (of === undefined ? [] : [{ value: read(of), labels: {} }]);
    register(registry, { name: PREFIX + name, help, type: 'gauge', values });
  }
  return (wanted) => {
    of = wanted;
  };
}

/** Registers the metrics for the member's TLS certificate. */
function registerCertificate(registry: Registry) {
  return registerLater<CertificateReading>(registry, {
    certificate_expiry_seconds: [
      'Time until the certificate in use expires; negative if it has expired.',
      ({ current }) => (current.expiresAt - Date.now()) / 1000,
    ],
    certificate_refused: [
      '1 while the latest certificate files are invalid and the previous ones stay in use.',
      ({ problem }) => (problem === undefined ? 0 : 1),
    ],
  });
}

interface BackupReading {
  readonly ageMs: number;
  readonly everyMs: number;
}

function registerBackups(registry: Registry) {
  return registerLater<BackupReading>(registry, {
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

const SECONDS = [
  0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 5, 10,
] as const;

/**
 * Cardinality limits. Methods and codes are fixed sets in our own code, so these only guard against
 * bugs.
 */
const METHODS_MAX = 200;
const CODES_MAX = 64;
const OTHER = 'other';

type MethodStats = ReturnType<typeof emptyStats>;

function emptyStats(method: string) {
  return {
    method,
    codes: new Map<string, number>(),
    /**
     * Non-cumulative counts: element i counts the requests in latency bucket i, and the last
     * element counts those above all bounds.
     */
    buckets: new Float64Array(SECONDS.length + 1),
    longest: new RecentMax(performance.now()),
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
  const each = (samplesOf: (stats: MethodStats) => Sample[]) => () =>
    [...methods.values()].flatMap(samplesOf);
  register(registry, {
    name: 'rollcall_requests_total',
    help: 'Completed requests, by method and result code.',
    type: 'counter',
    values: each(({ method, codes }) =>
      [...codes].map(([code, value]) => ({ value, labels: { method, code } })),
    ),
  });
  register(registry, {
    name: 'rollcall_request_seconds',
    help: 'Time from the arrival of a request to its response.',
    type: 'histogram',
    values: each(latencySamples),
  });
  register(registry, {
    name: 'rollcall_request_max_seconds',
    help: 'Longest request latency in the last one to two minutes.',
    type: 'gauge',
    values: each(({ method, longest }) => {
      return [{ value: longest.read(performance.now()), labels: { method } }];
    }),
  });
  return {
    /** Records a completed request. `code` is OK or an error code. */
    request: (method: string, code: string, seconds: number): void =>
      note(methods.get(method) ?? begin(methods, method), code, seconds),
    /** Returns the total number of completed requests and the longest recent latency. */
    totals: () => {
      const all = [...methods.values()];
      const nowMs = performance.now();
      return {
        count: all.reduce((sum, { count }) => sum + count, 0),
        longestMs: 1_000 * Math.max(0, ...all.map(({ longest }) => longest.read(nowMs))),
      };
    },
  };
}

function note(stats: MethodStats, code: string, seconds: number): void {
  const known = stats.codes.has(code) || stats.codes.size < CODES_MAX;
  const name = known ? code : OTHER;
  stats.codes.set(name, (stats.codes.get(name) ?? 0) + 1);
  let i = 0;
  while (i < SECONDS.length && seconds > SECONDS[i]!) i++;
  stats.buckets[i]!++;
  stats.sum += seconds;
  stats.count++;
  stats.longest.note(seconds);
}

function begin(methods: Map<string, MethodStats>, method: string): MethodStats {
  const name = methods.size < METHODS_MAX ? method : OTHER;
  const stats = methods.get(name) ?? emptyStats(name);
  methods.set(name, stats);
  return stats;
}

/**
 * Converts a method's latency counts to histogram samples, whose buckets are cumulative in
 * Prometheus.
 */
function latencySamples({ method, buckets, sum, count }: MethodStats): Sample[] {
  const metricName = 'rollcall_request_seconds_bucket';
  let below = 0;
  const steps = SECONDS.map((le, i) => {
    below += buckets[i]!;
    return { metricName, value: below, labels: { method, le } };
  });
  return [
    ...steps,
    { metricName, value: count, labels: { method, le: '+Inf' } },
    { metricName: 'rollcall_request_seconds_sum', value: sum, labels: { method } },
    { metricName: 'rollcall_request_seconds_count', value: count, labels: { method } },
  ];
}
