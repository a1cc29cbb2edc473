/**
 * Public types for client-side load balancing: policies, outlier detection, circuit breakers,
 * concurrency limits and retries. Options set in code take precedence over the service settings
 * (`rollcall services set`), which take precedence over the defaults.
 */
export type { PolicyName } from '../../common/model/settings.js';

/**
 * Outlier detection options, which temporarily eject failing instances from load balancing. The
 * algorithm and defaults are Envoy's, except that errors which all instances share eject none.
 */
export interface EjectionOptions {
  /**
   * Number of consecutive errors after which an instance is ejected; 0 disables this check.
   * Default: 5.
   */
  readonly consecutiveErrors?: number | undefined;
  /** Interval between success rate comparisons, in milliseconds. Default: 10000. */
  readonly sweepMs?: number | undefined;
  /**
   * Base ejection time in milliseconds. Each further ejection of an instance lasts this much
   * longer. Default: 30000.
   */
  readonly baseMs?: number | undefined;
  /** Maximum ejection time in milliseconds. Default: 300000. */
  readonly maxMs?: number | undefined;
  /**
   * Maximum percentage of instances that can be ejected at once. One instance can always be
   * ejected. Default: 10.
   */
  readonly maxPercent?: number | undefined;
  /** Minimum number of instances required to compare success rates. Default: 5. */
  readonly minInstances?: number | undefined;
  /**
   * Ejects an instance whose success rate is this many standard deviations below the mean; 0
   * disables this check. Default: 1.9.
   */
  readonly deviations?: number | undefined;
  /**
   * Minimum number of requests per interval for an instance to be included in the success rate
   * comparison. Default: 100.
   */
  readonly minRequests?: number | undefined;
  /** Ejects an instance when this percentage of its requests fails. Default: 0 (disabled). */
  readonly failurePercent?: number | undefined;
}

/** Options for a circuit breaker, either per instance or for the whole service. */
export interface BreakerOptions {
  /** Number of consecutive failures that opens the circuit breaker. Default: 0 (disabled). */
  readonly consecutiveFailures?: number | undefined;
  /** Length of the sliding window in which calls are counted, in milliseconds. Default: 10000. */
  readonly windowMs?: number | undefined;
  /**
   * Minimum number of calls in the window before failure and slow-call rates are evaluated.
   * Default: 20.
   */
  readonly minCalls?: number | undefined;
  /** Failure rate, in percent, at which the circuit breaker opens. Default: 50. */
  readonly failurePercent?: number | undefined;
  /**
   * Latency in milliseconds above which a call counts as slow. By default no call counts as slow.
   */
  readonly slowMs?: number | undefined;
  /** Slow-call rate, in percent, at which the circuit breaker opens. Default: 100. */
  readonly slowPercent?: number | undefined;
  /**
   * How long the circuit breaker stays open the first time, in milliseconds. The time doubles, with
   * jitter, each time it reopens. Default: 5000.
   */
  readonly openMs?: number | undefined;
  /** Maximum time that the circuit breaker stays open, in milliseconds. Default: 300000. */
  readonly maxOpenMs?: number | undefined;
  /**
   * Number of concurrent probe calls allowed while the circuit breaker is half-open. The same
   * number of successes closes it. Default: 3.
   */
  readonly probes?: number | undefined;
}

/** Concurrency limits. Requests that exceed them fail immediately with OVERLOADED. */
export interface LimitOptions {
  /** Maximum number of in-flight requests per instance. Default: 1024. */
  readonly maxRequests?: number | undefined;
  /** Maximum number of in-flight requests to the whole service. Default: 16384. */
  readonly maxServiceRequests?: number | undefined;
}

/** Retry policy and retry budget of `Discovery.run`. */
export interface RetryOptions {
  /**
   * Maximum attempts per call, including the first; 1 disables retries. Default: 3. An attempt
   * whose connection is refused does not count toward this limit, but a call never makes more than
   * ten attempts in total.
   */
  readonly maxAttempts?: number | undefined;
  /** Retry budget, as a percentage of the calls in the last ten seconds. Default: 20. */
  readonly budgetPercent?: number | undefined;
  /** Number of retries per second that are allowed regardless of the retry budget. Default: 3. */
  readonly minRetries?: number | undefined;
}

/**
 * Load-balancing options that apply in addition to the policy. Set a feature to `false` to disable
 * it.
 */
export interface BalancingOptions {
  /**
   * Zone whose instances are preferred. An empty string disables zone-aware routing. Default: the
   * client's `locality.zone`.
   */
  readonly zone?: string | undefined;
  /**
   * Overprovisioning factor in percent, as in Envoy. The preferred zone gets all traffic while its
   * healthy fraction multiplied by this factor is at least 100. Default: 140.
   */
  readonly overprovisioning?: number | undefined;
  /**
   * Priority failover, which sends all traffic to one tier at a time. With `'oldest'`, only the
   * earliest registered usable instance gets traffic. With a list of roles, the instances whose
   * `role` tag matches the first entry get traffic, then those matching the second, and so on.
   */
  readonly failover?: 'oldest' | readonly string[] | false | undefined;
  /**
   * Slow start window in milliseconds, during which a new instance ramps up from 10% to 100% of its
   * weight. Default: 0 (disabled).
   */
  readonly slowStartMs?: number | undefined;
  /**
   * Subset size, for services so large that not every client should connect to every instance. Each
   * client calls about this many instances, from its own random subset chosen when the client is
   * created. An instance that cannot serve is replaced by another. With a zone, the subset has this
   * many local instances, plus as many from other zones if those are not enough.
   *
   * Must be an integer. Not supported with `ring-hash`, which needs all instances.
   * Default: 0 (all instances).
   */
  readonly subset?: number | undefined;
  /**
   * For `ring-hash`: maximum load of an instance, as a percentage of the mean,
   * before requests spill over to the next instance. Default: 125.
   */
  readonly boundedLoad?: number | false | undefined;
  /** Outlier detection, which temporarily ejects failing instances. */
  readonly ejection?: EjectionOptions | false | undefined;
  /** Circuit breaker for each instance. */
  readonly breaker?: BreakerOptions | false | undefined;
  /** Circuit breaker for the whole service. While it is open, all calls fail. Default: disabled. */
  readonly serviceBreaker?: BreakerOptions | false | undefined;
  /** Limits on the number of in-flight requests. */
  readonly limits?: LimitOptions | false | undefined;
  /** Retry policy of `Discovery.run`. */
  readonly retry?: RetryOptions | false | undefined;
}

/**
 * Circuit breaker state. CLOSED allows calls, OPEN blocks them, and HALF_OPEN allows a few probe
 * calls to test for recovery.
 */
export type BreakerState = 'CLOSED' | 'OPEN' | 'HALF_OPEN';

/** Health of one instance, as observed by this client from its own calls. */
export interface ObservedHealth {
  readonly id: string;
  readonly breaker: BreakerState;
  /** Milliseconds until the instance's ejection ends, or 0 if it is not ejected. */
  readonly ejectedForMs: number;
  /** Number of in-flight requests to the instance. */
  readonly active: number;
  /** Peak EWMA of the latency in milliseconds, or NaN before the first response. */
  readonly latencyMs: number;
  /**
   * Fraction of the instance's weight that is in effect, from 0 to 1. It is below 1 during slow
   * start.
   */
  readonly slowStartFactor: number;
}

/**
 * Emitted when an instance is ejected or readmitted, a circuit breaker changes state, or panic mode
 * starts or ends.
 */
export interface HealthEvent {
  /** Time of the event in Unix milliseconds, by the local clock. */
  readonly time: number;
  readonly service: string;
  /** ID of the affected instance, or undefined if the event concerns the whole service. */
  readonly id: string | undefined;
  readonly type:
    | 'ejected'
    | 'readmitted'
    | 'opened'
    | 'half-opened'
    | 'closed'
    | 'panic'
    | 'panic-ended';
  /** Human-readable cause, such as the number of consecutive errors or the failure rate. */
  readonly reason: string;
}
