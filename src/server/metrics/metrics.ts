/**
 * The metrics of a member. What happens is counted where it happens, at the cost of an addition; what the
 * member is (`metric-table.ts`) is read once for each scrape, all of it at the same moment.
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
/** Of the library's: gauges that are called like counters. */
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
  const info = { name: 'rollcall_build_info', help: '1 for the version that runs.' };
  new Gauge({ ...info, labelNames: ['version'], registers: [registry] }).set({ version }, 1);
  return {
    registry,
    ...requests,
    /** It took longer than SLOW_REQUEST_MS. */
    slow: (answer: SlowAnswer): void => slowest.note(answer, Date.now()),
    slowest,
    ...doors,
    /** Once the member has one. */
    certificate,
    /** Where it takes them by itself. */
    backups,
    /** Where the readings come from, once the member runs. */
    setSource,
    ...events,
  };
}

type Source = () => Reading | Promise<Reading>;

/** A scrape asks its metrics in the order of registration, and the first takes the reading for all. */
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
    help: 'Requests under way.',
    registers,
  });
  const fsync = createTimed(registry, {
    name: 'log_fsync',
    help: 'Time to make a write to the log durable.',
    longest: 'Longest write to the log of the last minute or two.',
    buckets: FSYNC_SECONDS,
  });
  const pushLag = createTimed(registry, {
    name: 'push_lag',
    help: 'Time from the apply of a change until it was sent to subscribers.',
    longest:
      'Longest time from the apply of a change until it was sent, in the last minute or two.',
    buckets: PUSH_SECONDS,
  });
  const lacks = createCounts(registers, {
    name: 'access_denials_total',
    help: 'Requests for which a grant is missing: refused, or only reported before rules are enforced.',
    label: 'result',
    values: ['refused', 'reported'],
  });
  const logins = new Counter({
    name: 'rollcall_access_logins_failed_total',
    help: 'Tokens that were refused: wrong, revoked, or ended.',
    registers,
  });
  return {
    inFlight: (delta: number) => inFlight.inc(delta),
    fsync,
    /** From the apply of a change to its hand-over to a subscriber's connection. */
    pushLag,
    sessionExpired: createCounts<ExpiryReason>(registers, {
      name: 'sessions_expired_total',
      help: 'Sessions that the cluster ended, by reason.',
      label: 'reason',
      values: ['timeout', 'grace', 'revoked'],
    }),
    /** Somebody showed a token that is worth nothing. */
    loginFailed: () => logins.inc(),
    /** A question over DNS, and what became of it. */
    asked: createCounts<AskedResult>(registers, {
      name: 'dns_queries_total',
      help: 'Questions over DNS: answered, refused, failed while the member knows no services, or ignored since their asker asks too much.',
      label: 'result',
      values: ['answered', 'refused', 'failed', 'ignored'],
    }),
    lacked: (isRefused: boolean) => lacks(isRefused ? 'refused' : 'reported'),
  };
}

interface Timed {
  /** Between the prefix and the unit. */
  readonly name: string;
  readonly help: string;
  readonly longest: string;
  readonly buckets: number[];
}

/** A histogram, and beside it the longest of late. */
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

/** By one label, all of whose values exist from the start, so that a rate has a zero to rise from. */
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
  /** As its clients count them: one of theirs may be none or several of the member's. */
  readonly watches: number;
}

/** What tells its end, once. */
interface Closing {
  once(event: 'close', act: () => void): unknown;
}

/**
 * What each door has open, by its own count, read when it is scraped. A door that opens again in the next life of the
 * member takes the place of the one before.
 */
function registerDoors(registry: Registry) {
  const doors = new Map<string, () => DoorReading>();
  const gauge = (name: string, help: string, read: (of: DoorReading) => number): void => {
    const values = () =>
      [...doors].map(([door, look]) => ({ value: read(look()), labels: { protocol: door } }));
    register(registry, { name, help, type: 'gauge', values });
  };
  gauge('rollcall_listener_connections', 'Connections through one door.', (of) => of.connections);
  gauge(
    'rollcall_listener_watches',
    'Watches that clients of one door have set.',
    (of) => of.watches,
  );
  const labels = { labelNames: ['protocol'], registers: [registry] };
  const what = 'of clients without TLS, which `--tls require` would refuse';
  const open = {
    name: 'rollcall_listener_plaintext_connections',
    help: `Connections ${what}, now.`,
  };
  const plain = new Gauge({ ...open, ...labels });
  const all = {
    name: 'rollcall_listener_plaintext_connections_total',
    help: `Connections ${what}.`,
  };
  const plainSoFar = new Counter({ ...all, ...labels });
  return {
    /** A door that counts for itself what is open there. */
    door: (name: string, read: () => DoorReading): void => void doors.set(name, read),
    /** A client came through this door without TLS. */
    plaintext: (door: string, connection: Closing): void => {
      plainSoFar.inc({ protocol: door });
      plain.inc({ protocol: door });
      connection.once('close', () => plain.dec({ protocol: door }));
    },
  };
}

/** Of files that are watched. */
interface CertificateReading {
  /** `expiresAt`: milliseconds since 1970. */
  readonly current: { readonly expiresAt: number };
  /** Why newer files are not taken. */
  readonly problem: string | undefined;
}

/** Gauges of what there may be later; until then they have no values. Returns what names it. */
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

/** The certificate by which a member is known. */
function registerCertificate(registry: Registry) {
  return registerLater<CertificateReading>(registry, {
    certificate_expiry_seconds: [
      'Time until the certificate in use ends; below 0 it has ended.',
      ({ current }) => (current.expiresAt - Date.now()) / 1000,
    ],
    certificate_refused: [
      '1 while newer certificate files cannot be used, and the old ones stay.',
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
      'Time since the last backup that this member took by itself, or since its start.',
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

/** Methods and codes are closed sets in our own code; this only keeps a mistake from growing. */
const METHODS_MAX = 200;
const CODES_MAX = 64;
const OTHER = 'other';

type MethodStats = ReturnType<typeof emptyStats>;

function emptyStats(method: string) {
  return {
    method,
    codes: new Map<string, number>(),
    /** Requests that took at most SECONDS[i] and more than the bound before; the last: all others. */
    buckets: new Float64Array(SECONDS.length + 1),
    longest: new RecentMax(performance.now()),
    sum: 0,
    count: 0,
  };
}

/**
 * Counts and latencies of requests by method. Requests are the one metric that is counted per
 * operation, so they are kept in plain arrays and turned into Prometheus' shape only when scraped.
 */
function registerRequests(registry: Registry) {
  const methods = new Map<string, MethodStats>();
  const each = (samplesOf: (stats: MethodStats) => Sample[]) => () =>
    [...methods.values()].flatMap(samplesOf);
  register(registry, {
    name: 'rollcall_requests_total',
    help: 'Requests answered, by method and code.',
    type: 'counter',
    values: each(({ method, codes }) =>
      [...codes].map(([code, value]) => ({ value, labels: { method, code } })),
    ),
  });
  register(registry, {
    name: 'rollcall_request_seconds',
    help: 'Time from the arrival of a request to its answer.',
    type: 'histogram',
    values: each(latencySamples),
  });
  register(registry, {
    name: 'rollcall_request_max_seconds',
    help: 'Longest time to answer a request, in the last minute or two.',
    type: 'gauge',
    values: each(({ method, longest }) => {
      return [{ value: longest.read(performance.now()), labels: { method } }];
    }),
  });
  return {
    /** A request was answered: `code` is OK or an error's code. */
    request: (method: string, code: string, seconds: number): void =>
      note(methods.get(method) ?? begin(methods, method), code, seconds),
    /** Requests answered so far, and the longest answer of late. */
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

/** Prometheus' buckets are cumulative. */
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
