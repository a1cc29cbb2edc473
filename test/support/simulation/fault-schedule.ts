/** Generates the schedules of faults under which load balancing is compared with round robin. */
import { seededRandom } from '../../unit/client/balancers/support.js';

export interface Fault {
  readonly kind: string;
  /** The indexes of the affected servers. */
  readonly servers: readonly number[];
  readonly fromMs: number;
  readonly untilMs: number;
  /** Each further server recovers this much later. */
  readonly staggerMs?: number;
  readonly failureRate?: number;
  /** The duration of a call. It fails if that exceeds the deadline. */
  readonly latencyMs?: number;
}

/**
 * The load above which a server sheds calls, as a multiple of an equal share. A `rate` is a token
 * bucket that holds one second. A `concurrency` is the mean at that load, rounded up, plus one.
 */
export interface Capacity {
  readonly kind: 'rate' | 'concurrency';
  readonly shares: number;
}

export interface Schedule {
  readonly servers: number;
  readonly callers: number;
  /** The calls per second of all callers together. */
  readonly perSecond: number;
  readonly durationMs: number;
  readonly deadlineMs: number;
  readonly capacity?: Capacity | undefined;
  readonly faults: readonly Fault[];
}

const KINDS = ['outage', 'route', 'bad', 'flaky', 'hung', 'slow'] as const;
const CALLS_MAX = 8_000;
export const MEAN_LATENCY_MS = 10;

export function listServers(count: number): number[] {
  return Array.from({ length: count }, (_, i) => i);
}

export function generateSchedule(seed: number): Schedule {
  const random = seededRandom(seed);
  const choose = <T>(values: readonly T[]): T => values[random.below(values.length)]!;
  const servers = choose([2, 3, 5, 6, 10, 20]);
  const perSecond = choose([10, 25, 40, 100, 400]);
  const durationMs = Math.min(300_000, (1_000 * CALLS_MAX) / perSecond);
  const generateFault = (): Fault => {
    const kind = choose(KINDS);
    const fromMs = (durationMs * random.below(40)) / 100;
    const period = { kind, fromMs, untilMs: fromMs + durationMs * choose([0.02, 0.1, 0.4, 1]) };
    const all = listServers(servers);
    if (kind === 'outage') {
      const symptom = choose([{ failureRate: 1 }, { failureRate: 1 }, { latencyMs: Infinity }]);
      const untilMs = fromMs + durationMs * choose([0.02, 0.1, 0.4]);
      return { ...period, ...symptom, untilMs, servers: all, staggerMs: choose([0, 0, 300]) };
    }
    if (kind === 'route')
      return { ...period, servers: all, failureRate: choose([0.01, 0.05, 0.2, 0.5, 0.8]) };
    const first = random.below(servers);
    const count = choose([1, 1, Math.ceil(servers / 3), servers - 1]);
    const some = { ...period, servers: listServers(count).map((i) => (first + i) % servers) };
    if (kind === 'bad') return { ...some, failureRate: 1 };
    if (kind === 'flaky') return { ...some, failureRate: choose([0.1, 0.3, 0.6]) };
    return { ...some, latencyMs: kind === 'hung' ? Infinity : choose([100, 500]) };
  };
  const shares = choose([0, 0.8, 1.2, 1.5, 2, 3]);
  return {
    servers,
    callers: choose([1, 1, 2, 5, 10, 40]),
    perSecond,
    durationMs,
    deadlineMs: choose([1_000, 5_000]),
    capacity: shares > 0 ? { kind: choose(['rate', 'concurrency'] as const), shares } : undefined,
    faults: Array.from({ length: choose([1, 1, 2, 3]) }, generateFault),
  };
}

/** Returns a server's limit: its calls per second, or its concurrent calls. */
export function getLimit({ capacity, perSecond, servers }: Schedule): number {
  const rate = ((capacity?.shares ?? Infinity) * perSecond) / servers;
  return capacity?.kind === 'concurrency' ? 1 + Math.ceil((rate * MEAN_LATENCY_MS) / 1_000) : rate;
}

/**
 * The exception to the comparison: at some moment, servers are slow, hung or flaky, and the load
 * exceeds the most that the healthy ones can carry. Round robin leaves that overload on the faulty
 * servers. Servers that fail every call at once are no exception by themselves.
 */
export function shedsOverload(schedule: Schedule): boolean {
  const { servers, perSecond, capacity, faults } = schedule;
  if (capacity === undefined) return false;
  const callsPerLimit = capacity.kind === 'concurrency' ? 1_000 / MEAN_LATENCY_MS : 1;
  const partial = faults.filter((fault) => fault.servers.length < servers || fault.staggerMs);
  return partial.some(({ fromMs: nowMs }) => {
    const active = partial.filter(({ fromMs, untilMs }) => fromMs <= nowMs && nowMs < untilMs);
    if (active.every(({ failureRate }) => failureRate === 1)) return false;
    const healthy = servers - new Set(active.flatMap((fault) => fault.servers)).size;
    return Math.round(healthy * getLimit(schedule) * callsPerLimit) < perSecond;
  });
}
