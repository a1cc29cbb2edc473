/**
 * Retry budget, which keeps retries from multiplying the load on a failing service. It allows
 * retries up to a percentage of the calls in the last ten seconds. A token bucket allows a few more
 * per second, so that low-traffic clients can retry too; its burst is one second's worth. All
 * operations are O(1).
 *
 * Invariant: each retry that is not paid from the token bucket keeps such retries within the
 * percentage.
 */
import type { RetryConfig } from '../balancers/config.js';
import { SlidingCounts } from './sliding-window.js';

type RetryBudgetConfig = Pick<RetryConfig, 'budgetPercent' | 'minRetries'>;

const WINDOW_MS = 10_000;
const CALLS = 0;
const RETRIES = 1;
const COUNTER_KINDS = 2;

export class RetryBudget {
  #config: RetryBudgetConfig;
  /** Sliding counts of calls and retries. Retries paid from the token bucket are not included. */
  readonly #counts = new SlidingCounts(COUNTER_KINDS, WINDOW_MS);
  /**
   * Token bucket for retries beyond the percentage. It refills at `minRetries` per second and holds
   * one second's worth.
   */
  #tokens: number;
  #filledAtMs: number | undefined;

  constructor(config: RetryBudgetConfig) {
    this.#config = config;
    this.#tokens = getBurstSize(config);
  }

  reconfigure(config: RetryBudgetConfig): void {
    this.#config = config;
    this.#tokens = Math.min(this.#tokens, getBurstSize(config));
  }

  /** Records the start of a call. Retries must not be recorded here. */
  recordCall(nowMs: number): void {
    this.#counts.add(CALLS, nowMs);
  }

  /** Consumes one retry from the budget. Returns false if the budget is exhausted. */
  tryAcquire(nowMs: number): boolean {
    const allowedRetries = (this.#config.budgetPercent * this.#counts.total(CALLS, nowMs)) / 100;
    if (this.#counts.total(RETRIES, nowMs) + 1 <= allowedRetries) {
      this.#counts.add(RETRIES, nowMs);
      return true;
    }
    this.#refill(nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  #refill(nowMs: number): void {
    const elapsedMs = Math.max(0, nowMs - (this.#filledAtMs ?? nowMs));
    const newTokens = (elapsedMs * this.#config.minRetries) / 1000;
    this.#tokens = Math.min(this.#tokens + newTokens, getBurstSize(this.#config));
    this.#filledAtMs = Math.max(nowMs, this.#filledAtMs ?? nowMs);
  }
}

/**
 * Returns the token bucket's capacity. It is at least 1 for any positive rate, so that rates below
 * one per second still allow a retry.
 */
function getBurstSize({ minRetries }: RetryBudgetConfig): number {
  return minRetries > 0 ? Math.max(1, minRetries) : 0;
}
