/**
 * Reference model of the circuit breaker. It stores every call and the breaker period in which the
 * call began. The real breaker infers the period from the call's latency and counts calls in
 * buckets.
 */
import type { BreakerState } from '../../../../src/client/api/balancing.js';
import type { BreakerConfig } from '../../../../src/client/balancers/config.js';

export interface ModelCall {
  readonly beganMs: number;
  /** Number of times the breaker had become half-open before the call began. */
  readonly period: number;
}

interface CompletedCall {
  readonly endedMs: number;
  readonly fails: boolean;
  readonly isSlow: boolean;
}

export class BreakerModel {
  state: BreakerState = 'CLOSED';
  readonly #options: BreakerConfig;
  #period = 0;
  #completedCalls: CompletedCall[] = [];
  #probes: ModelCall[] = [];
  #successes = 0;
  #openCount = 0;
  #openUntilMs = 0;
  #closedAtMs = Number.NEGATIVE_INFINITY;

  constructor(options: BreakerConfig) {
    this.#options = options;
  }

  advanceTo(nowMs: number): BreakerState | undefined {
    if (this.state !== 'OPEN' || nowMs < this.#openUntilMs) return undefined;
    this.#period++;
    this.#probes = [];
    this.#successes = 0;
    this.state = 'HALF_OPEN';
    return this.state;
  }

  begin(nowMs: number): ModelCall | undefined {
    const call = { beganMs: nowMs, period: this.#period };
    if (this.state === 'CLOSED') return call;
    if (this.state === 'OPEN') return undefined;
    const activeProbes = this.#probes.filter(
      ({ beganMs }) => nowMs - beganMs < this.#options.openMs,
    );
    if (activeProbes.length >= this.#options.probes) return undefined;
    this.#probes.push(call);
    return call;
  }

  cancel(call: ModelCall): void {
    this.#probes = this.#probes.filter((probe) => probe !== call);
  }

  end(call: ModelCall, fails: boolean, nowMs: number): BreakerState | undefined {
    this.cancel(call);
    if (this.state === 'OPEN' || call.period !== this.#period) return undefined;
    const isSlow = nowMs - call.beganMs >= this.#options.slowMs;
    if (this.state === 'HALF_OPEN') return this.#recordProbe(fails || isSlow, nowMs);
    this.#completedCalls.push({ endedMs: nowMs, fails, isSlow });
    return this.#shouldOpen({ fails, isSlow }, nowMs) ? this.#open(nowMs) : undefined;
  }

  #recordProbe(isBad: boolean, nowMs: number): BreakerState | undefined {
    if (isBad) return this.#open(nowMs);
    this.#successes++;
    if (this.#successes < this.#options.probes) return undefined;
    this.#closedAtMs = nowMs;
    this.#completedCalls = [];
    this.state = 'CLOSED';
    return this.state;
  }

  #shouldOpen({ fails, isSlow }: { fails: boolean; isSlow: boolean }, nowMs: number): boolean {
    const { consecutiveFailures: failureStreak, windowMs, minCalls } = this.#options;
    const latestCalls = this.#completedCalls.slice(-failureStreak);
    if (
      fails &&
      failureStreak > 0 &&
      latestCalls.length === failureStreak &&
      latestCalls.every((completed) => completed.fails)
    )
      return true;
    const bucketMs = windowMs / 10;
    const oldest = Math.floor(nowMs / bucketMs) - 9;
    const recent = this.#completedCalls.filter(
      ({ endedMs }) => Math.floor(endedMs / bucketMs) >= oldest,
    );
    if (recent.length < minCalls || !(fails || isSlow)) return false;
    const percent = (subset: CompletedCall[]): number => (subset.length * 100) / recent.length;
    const failedPercent = percent(recent.filter((completed) => completed.fails));
    const slowCallPercent = percent(recent.filter((completed) => completed.isSlow));
    const { failurePercent, slowPercent } = this.#options;
    return (
      (failedPercent > 0 && failedPercent >= failurePercent) ||
      (slowCallPercent > 0 && slowCallPercent >= slowPercent)
    );
  }

  /**
   * Opens the breaker for the shortest jittered duration, as the real one does with a random source
   * that always returns 0.
   */
  #open(nowMs: number): BreakerState {
    const { openMs, maxOpenMs } = this.#options;
    if (this.state === 'CLOSED' && nowMs - this.#closedAtMs >= maxOpenMs) this.#openCount = 0;
    this.#openUntilMs = nowMs + Math.min(openMs * 2 ** this.#openCount, maxOpenMs) / 2;
    this.#openCount++;
    this.#completedCalls = [];
    this.state = 'OPEN';
    return this.state;
  }
}
