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

interface Ended {
  readonly endedMs: number;
  readonly fails: boolean;
  readonly isSlow: boolean;
}

export class BreakerModel {
  state: BreakerState = 'CLOSED';
  readonly #terms: BreakerConfig;
  #period = 0;
  #ended: Ended[] = [];
  #probes: ModelCall[] = [];
  #successes = 0;
  #openings = 0;
  #openUntilMs = 0;
  #closedAtMs = Number.NEGATIVE_INFINITY;

  constructor(terms: BreakerConfig) {
    this.#terms = terms;
  }

  pass(nowMs: number): BreakerState | undefined {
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
    const out = this.#probes.filter(({ beganMs }) => nowMs - beganMs < this.#terms.openMs);
    if (out.length >= this.#terms.probes) return undefined;
    this.#probes.push(call);
    return call;
  }

  cancel(call: ModelCall): void {
    this.#probes = this.#probes.filter((probe) => probe !== call);
  }

  end(call: ModelCall, fails: boolean, nowMs: number): BreakerState | undefined {
    this.cancel(call);
    if (this.state === 'OPEN' || call.period !== this.#period) return undefined;
    const isSlow = nowMs - call.beganMs >= this.#terms.slowMs;
    if (this.state === 'HALF_OPEN') return this.#probed(fails || isSlow, nowMs);
    this.#ended.push({ endedMs: nowMs, fails, isSlow });
    return this.#isTooMuch({ fails, isSlow }, nowMs) ? this.#open(nowMs) : undefined;
  }

  #probed(isBad: boolean, nowMs: number): BreakerState | undefined {
    if (isBad) return this.#open(nowMs);
    this.#successes++;
    if (this.#successes < this.#terms.probes) return undefined;
    this.#closedAtMs = nowMs;
    this.#ended = [];
    this.state = 'CLOSED';
    return this.state;
  }

  #isTooMuch({ fails, isSlow }: { fails: boolean; isSlow: boolean }, nowMs: number): boolean {
    const { consecutiveFailures: row, windowMs, minCalls } = this.#terms;
    const last = this.#ended.slice(-row);
    if (fails && row > 0 && last.length === row && last.every((each) => each.fails)) return true;
    const bucketMs = windowMs / 10;
    const oldest = Math.floor(nowMs / bucketMs) - 9;
    const recent = this.#ended.filter(({ endedMs }) => Math.floor(endedMs / bucketMs) >= oldest);
    if (recent.length < minCalls || !(fails || isSlow)) return false;
    const percent = (some: Ended[]): number => (some.length * 100) / recent.length;
    const failed = percent(recent.filter((each) => each.fails));
    const slow = percent(recent.filter((each) => each.isSlow));
    const { failurePercent, slowPercent } = this.#terms;
    return (failed > 0 && failed >= failurePercent) || (slow > 0 && slow >= slowPercent);
  }

  /**
   * Opens the breaker for the shortest jittered duration, as the real one does with a random source
   * that always returns 0.
   */
  #open(nowMs: number): BreakerState {
    const { openMs, maxOpenMs } = this.#terms;
    if (this.state === 'CLOSED' && nowMs - this.#closedAtMs >= maxOpenMs) this.#openings = 0;
    this.#openUntilMs = nowMs + Math.min(openMs * 2 ** this.#openings, maxOpenMs) / 2;
    this.#openings++;
    this.#ended = [];
    this.state = 'OPEN';
    return this.state;
  }
}
