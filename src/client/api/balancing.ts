/**
 * How a view of a service chooses, whom it leaves out, and what it says about that, as callers see it. Types only.
 * What code leaves open the service's settings say (`rollcall services set`), and what they leave open has a default.
 */
import type { PolicyName } from '../../model/settings.js';

/**
 * - `p2c`: of two drawn by weight, the one with fewer requests under way. Fits nearly everything.
 * - `p2c-ewma`: of two, the one with less latency × requests under way, where a peak counts at once and fades.
 * - `round-robin`: each in turn, whatever its weight. `weighted-round-robin`: turns by weight, evenly spread.
 * - `random`: by weight.
 * - `ring-hash`: the same key on the same instance; a change moves only its share. Bounded load.
 * - `rendezvous`: the same, and the smallest possible share moves; costs more with many instances.
 */
export type BalancerName = PolicyName;

/** When an instance is left out for a while for its errors: Envoy's outlier detection, with the same defaults. */
export interface EjectionOptions {
  /** Ejects after this many errors in a row; 0: never. Default 5. */
  readonly consecutiveErrors?: number | undefined;
  /** How often success rates are compared. Default 10000. */
  readonly sweepMs?: number | undefined;
  /** Length of the first ejection; each further one is longer by as much. Default 30000. */
  readonly baseMs?: number | undefined;
  /** Longest time. Default 300000. */
  readonly maxMs?: number | undefined;
  /** At most this per cent of the instances is ejected at once, or one. Default 10. */
  readonly maxPercent?: number | undefined;
  /** Success rates are compared only among at least so many instances. Default 5. */
  readonly minInstances?: number | undefined;
  /** Ejects when the success rate is this many standard deviations below the mean; 0: never. Default 1.9. */
  readonly deviations?: number | undefined;
  /** An instance with fewer requests since the last comparison is not compared. Default 100. */
  readonly minRequests?: number | undefined;
  /** Ejects when this per cent of its requests failed; 0 (default): never. */
  readonly failurePercent?: number | undefined;
}

/** Circuit breaker of one instance, or of the service as a whole. */
export interface BreakerOptions {
  /** Opens after this many failures in a row; 0 (default): never. */
  readonly consecutiveFailures?: number | undefined;
  /** Length of the sliding window in which calls are counted. Default 10000. */
  readonly windowMs?: number | undefined;
  /** Rates count only with at least so many calls in the window. Default 20. */
  readonly minCalls?: number | undefined;
  /** Opens when this per cent of the calls failed. Default 50. */
  readonly failurePercent?: number | undefined;
  /** Calls that take longer are slow. Default: no call is slow. */
  readonly slowMs?: number | undefined;
  /** Opens when this per cent of the calls were slow. Default 100. */
  readonly slowPercent?: number | undefined;
  /** How long it stays open the first time; twice as long each further time, with jitter. Default 5000. */
  readonly openMs?: number | undefined;
  /** Longest time. Default 300000. */
  readonly maxOpenMs?: number | undefined;
  /** How many test calls may run at once while it is half open; as many successes close it. Default 3. */
  readonly probes?: number | undefined;
}

/** Limits of requests under way. Requests beyond them fail with OVERLOADED at once. */
export interface LimitOptions {
  /** Requests under way to one instance. Default 1024. */
  readonly maxRequests?: number | undefined;
  /** Requests under way to the service. Default 16384. */
  readonly maxServiceRequests?: number | undefined;
}

/** How `run` retries. */
export interface RetryOptions {
  /** Attempts per call, the first included; refused connections do not count, up to ten in all. 1: no retries. Default 3. */
  readonly maxAttempts?: number | undefined;
  /** Retries allowed, in per cent of the calls of the last ten seconds. Default 20. */
  readonly budgetPercent?: number | undefined;
  /** Retries a second that are always allowed. Default 3. */
  readonly minRetries?: number | undefined;
}

/** How instances are chosen, besides the policy. `false` turns a part off. */
export interface BalancingOptions {
  /** Instances of this zone are preferred. Default: the client's `locality.zone`. Empty: none are. */
  readonly zone?: string | undefined;
  /** Per cent: near instances take all load while healthy share × this ≥ 100. Default 140. */
  readonly overprovisioning?: number | undefined;
  /**
   * One group at a time: `place`: the first on the roll alone, the next when it is not usable; a list: those whose
   * tag `role` is the first of these, then of the second…
   */
  readonly failover?: 'place' | readonly string[] | false | undefined;
  /** Slow start: the weight of a new instance rises from a tenth to its own within this time. 0 (default): off. */
  readonly slowStartMs?: number | undefined;
  /**
   * Panic threshold: while this client finds fewer than this percentage of the endpoints healthy,
   * it uses the unhealthy ones too. Suspects are not counted. Default 0: only when none is healthy.
   */
  readonly panicPercent?: number | undefined;
  /**
   * This client calls only about so many of the instances, drawn when it is made, and each client others: for services so large that
   * not every caller should be connected to every instance. Who cannot serve is replaced by another. With a zone it is so many there, and as
   * many elsewhere when those do not suffice. A whole number; 0 (default): all. Not with `ring-hash` and `rendezvous`, which need all.
   */
  readonly subset?: number | undefined;
  /** `ring-hash`, `rendezvous`: per cent of the mean load that an instance takes before the next in line does. Default 125. */
  readonly boundedLoad?: number | false | undefined;
  readonly ejection?: EjectionOptions | false | undefined;
  readonly breaker?: BreakerOptions | false | undefined;
  /** A breaker for the service as a whole: while it is open all calls fail. Default: none. */
  readonly serviceBreaker?: BreakerOptions | false | undefined;
  readonly limits?: LimitOptions | false | undefined;
  readonly retry?: RetryOptions | false | undefined;
}

/** CLOSED: the instance is used. OPEN: it is not. HALF_OPEN: a few test calls decide. */
export type BreakerState = 'CLOSED' | 'OPEN' | 'HALF_OPEN';

/** What a view has found out about one instance by using it. */
export interface InstanceHealth {
  readonly id: string;
  readonly breaker: BreakerState;
  /** Milliseconds until an ejection ends; 0: it is not ejected. */
  readonly ejectedForMs: number;
  /** Requests under way. */
  readonly active: number;
  /** Peak-sensitive moving average, NaN before the first answer. */
  readonly latencyMs: number;
  /** Part of its weight that counts, 0…1: below 1 during slow start. */
  readonly slowStartFactor: number;
}

/** An instance was ejected or used again, or a breaker changed. */
export interface HealthEvent {
  /** Milliseconds since 1970, this process's clock. */
  readonly time: number;
  readonly service: string;
  /** undefined: the service as a whole. */
  readonly id: string | undefined;
  readonly type: 'ejected' | 'readmitted' | 'opened' | 'half-opened' | 'closed' | 'panic' | 'calm';
  /** For people: "5 errors in a row", "62 % of 40 calls failed". */
  readonly reason: string;
}
