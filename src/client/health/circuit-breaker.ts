/**
 * Circuit breaker for one instance or a whole service.
 *
 * - CLOSED: calls pass and are counted.
 * - OPEN: calls are blocked for a period that doubles, with jitter, each time the breaker reopens.
 * - HALF_OPEN: a few concurrent probe calls pass. That many successes close the breaker, and one
 *   failure reopens it.
 *
 * An instance's breaker is the only mechanism that takes it out of service and brings it back. An
 * ejection opens it too, and the health tracker can start its probes early.
 *
 * Calls that started before the breaker became half-open are ignored, because they reflect the
 * earlier state. Time and randomness are injected.
 */
import { equalJitterDelayMs } from '../../common/lib/backoff.js';
import type { Random } from '../../common/lib/environment.js';
import type { BreakerState } from '../api/balancing.js';
import type { BreakerConfig } from '../balancers/config.js';
import { SlidingCounts } from './sliding-window.js';

/**
 * Result of a call, as counted by a circuit breaker. Cancelled calls are not counted (see
 * `cancel`).
 */
export type CallResult = 'ok' | 'error';

export interface BreakerChange {
  readonly state: BreakerState;
  readonly reason: string;
}

const CALLS = 0;
const FAILURES = 1;
const SLOW_CALLS = 2;
const COUNTER_KINDS = 3;

/**
 * Tolerance for floating-point error when a call's start time is recomputed from its end time and
 * latency.
 */
export const ROUNDING_MS = 1;

export class CircuitBreaker {
  #config: BreakerConfig;
  readonly #random: Random;
  state: BreakerState = 'CLOSED';
  #counts: SlidingCounts;
  #consecutiveFailures = 0;
  /** Number of times that the breaker has opened since it last stayed closed for a long time. */
  #openCount = 0;
  #openUntilMs = 0;
  #closedAtMs = Number.NEGATIVE_INFINITY;
  /** Calls that started before this time are ignored. */
  #countsFromMs = Number.NEGATIVE_INFINITY;
  /** Start times of the in-flight probe calls, at most `probes` of them. */
  #probeStartTimes: number[] = [];
  #successes = 0;

  constructor(config: BreakerConfig, random: Random) {
    this.#config = config;
    this.#random = random;
    this.#counts = new SlidingCounts(COUNTER_KINDS, config.windowMs);
  }

  /** True if the breaker is open or half-open. */
  get isTripped(): boolean {
    return this.state !== 'CLOSED';
  }

  /**
   * Applies a new configuration. The state and backoff are kept; the window is reset if its length
   * changes.
   */
  reconfigure(config: BreakerConfig): void {
    if (config.windowMs !== this.#config.windowMs) {
      this.#counts = new SlidingCounts(COUNTER_KINDS, config.windowMs);
    }
    this.#config = config;
  }

  /** Returns true if a call may proceed. The caller must then call `end` or `cancel`. */
  begin(nowMs: number): boolean {
    if (this.state !== 'HALF_OPEN') return this.state === 'CLOSED';
    const { probes, openMs } = this.#config;
    if (this.#probeStartTimes.length >= probes) this.#expireProbes(nowMs - openMs);
    if (this.#probeStartTimes.length >= probes) return false;
    this.#probeStartTimes.push(nowMs);
    return true;
  }

  /**
   * Records a call's result and returns the state change, if any. `latencyMs` is the time since
   * `begin`, on the same clock as `nowMs`.
   */
  end(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    const startedAtMs = nowMs - latencyMs;
    if (this.state === 'OPEN' || this.#isFromEarlierState(startedAtMs)) return undefined;
    if (this.state === 'CLOSED') return this.#recordCall(result, latencyMs, nowMs);
    this.#releaseProbe(startedAtMs);
    return this.#recordProbe(result, latencyMs, nowMs);
  }

  /** Releases a cancelled call without counting it. */
  cancel(latencyMs: number, nowMs: number): void {
    this.#releaseProbe(nowMs - latencyMs);
  }

  /** Moves an open breaker to half-open once its open period has elapsed. */
  tick(nowMs: number): BreakerChange | undefined {
    return nowMs < this.#openUntilMs ? undefined : this.halfOpen(nowMs);
  }

  /**
   * Moves an open breaker to half-open. If a probe fails before the open period has elapsed, that
   * period continues, so early probes do not add to the backoff.
   */
  halfOpen(nowMs: number): BreakerChange | undefined {
    if (this.state !== 'OPEN') return undefined;
    this.state = 'HALF_OPEN';
    this.#countsFromMs = nowMs;
    this.#probeStartTimes = [];
    this.#successes = 0;
    return { state: 'HALF_OPEN', reason: `allowing ${this.#config.probes} concurrent probe calls` };
  }

  /** Opens the breaker for an ejection, which has its own backoff. */
  openUntil(untilMs: number): void {
    this.state = 'OPEN';
    this.#openUntilMs = untilMs;
  }

  /** Ends the open period of an ejection no later than the breaker's own backoff would. */
  limitOpenPeriod(nowMs: number): void {
    this.#openUntilMs = Math.min(this.#openUntilMs, nowMs + this.#drawOpenMs(this.#openCount));
  }

  /** Closes the breaker without probes. Calls that are in flight do not count. */
  reset(nowMs: number): void {
    this.#close(nowMs);
    this.#countsFromMs = nowMs;
  }

  /** Returns true if the breaker is closed, and a call with this start time counts toward opening it. */
  isCounting(startedAtMs: number): boolean {
    return this.state === 'CLOSED' && !this.#isFromEarlierState(startedAtMs);
  }

  /** Returns when `tick` must next be called, or Infinity if nothing is scheduled. */
  nextDueMs(): number {
    return this.state === 'OPEN' ? this.#openUntilMs : Number.POSITIVE_INFINITY;
  }

  #recordCall(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    const isSlow = latencyMs >= this.#config.slowMs;
    this.#counts.add(CALLS, nowMs);
    if (isSlow) this.#counts.add(SLOW_CALLS, nowMs);
    if (result === 'ok') {
      this.#consecutiveFailures = 0;
    } else {
      this.#consecutiveFailures++;
      this.#counts.add(FAILURES, nowMs);
    }
    if (result === 'ok' && !isSlow) return undefined;
    const reason = this.#checkConsecutiveFailures(result) ?? this.#checkRates(nowMs);
    return reason === undefined ? undefined : this.#open(reason, nowMs);
  }

  #checkConsecutiveFailures(result: CallResult): string | undefined {
    const { consecutiveFailures } = this.#config;
    if (result === 'ok' || consecutiveFailures === 0) return undefined;
    if (this.#consecutiveFailures < consecutiveFailures) return undefined;
    return `${this.#consecutiveFailures} consecutive failures`;
  }

  #checkRates(nowMs: number): string | undefined {
    const { minCalls, failurePercent, slowPercent } = this.#config;
    const calls = this.#counts.total(CALLS, nowMs);
    if (calls < minCalls) return undefined;
    const failureRate = (this.#counts.total(FAILURES, nowMs) * 100) / calls;
    if (failureRate > 0 && failureRate >= failurePercent)
      return describeRate(failureRate, calls, 'failed');
    const slowRate = (this.#counts.total(SLOW_CALLS, nowMs) * 100) / calls;
    if (slowRate > 0 && slowRate >= slowPercent) return describeRate(slowRate, calls, 'were slow');
    return undefined;
  }

  #recordProbe(result: CallResult, latencyMs: number, nowMs: number): BreakerChange | undefined {
    if (result === 'error') return this.#open('a probe call failed', nowMs);
    if (latencyMs >= this.#config.slowMs) return this.#open('a probe call was slow', nowMs);
    this.#successes++;
    return this.#successes >= this.#config.probes ? this.#close(nowMs) : undefined;
  }

  #isFromEarlierState(startedAtMs: number): boolean {
    return startedAtMs < this.#countsFromMs - ROUNDING_MS;
  }

  #releaseProbe(startedAtMs: number): void {
    const index = this.#probeStartTimes.findIndex(
      (probeStartMs) => Math.abs(probeStartMs - startedAtMs) <= ROUNDING_MS,
    );
    if (index >= 0) this.#probeStartTimes.splice(index, 1);
  }

  /**
   * Frees the slots of probes that started before `cutoffMs`, so that hung probes do not block new
   * ones forever.
   */
  #expireProbes(cutoffMs: number): void {
    this.#probeStartTimes = this.#probeStartTimes.filter((startedAtMs) => startedAtMs > cutoffMs);
  }

  #open(reason: string, nowMs: number): BreakerChange {
    const { maxOpenMs } = this.#config;
    const wasClosedForLong = this.state === 'CLOSED' && nowMs - this.#closedAtMs >= maxOpenMs;
    if (wasClosedForLong) this.#openCount = 0;
    this.state = 'OPEN';
    if (nowMs >= this.#openUntilMs) this.#openUntilMs = nowMs + this.#drawOpenMs(this.#openCount++);
    this.#probeStartTimes = [];
    return { state: 'OPEN', reason };
  }

  #drawOpenMs(openCount: number): number {
    const { openMs, maxOpenMs } = this.#config;
    return equalJitterDelayMs({ baseMs: openMs, maxMs: maxOpenMs }, openCount, this.#random);
  }

  #close(nowMs: number): BreakerChange {
    this.state = 'CLOSED';
    this.#openUntilMs = nowMs;
    this.#closedAtMs = nowMs;
    this.#consecutiveFailures = 0;
    this.#counts.clear();
    this.#probeStartTimes = [];
    return { state: 'CLOSED', reason: `${this.#successes} consecutive probe calls succeeded` };
  }
}

function describeRate(percent: number, calls: number, outcome: string): string {
  return `${Math.round(percent)}% of ${calls} calls ${outcome}`;
}
