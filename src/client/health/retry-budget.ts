/**
 * How many calls may be tried again, so that retries cannot double the load of a service that is failing: a share
 * of the calls of the last ten seconds, and a few each second on top, for callers that make few. Pure, constant
 * time. Invariant: whenever a retry is taken from that share, all that were within ten seconds fit into it; on top
 * there are no more than the rate and one second's worth allow.
 */
import type { RetryTerms } from '../balancers/config.js';
import { SlidingCounts } from './window.js';

type BudgetTerms = Pick<RetryTerms, 'budgetPercent' | 'minRetries'>;

const WINDOW_MS = 10_000;
const CALLS = 0;
const RETRIES = 1;
const KINDS = 2;

export class RetryBudget {
  #terms: BudgetTerms;
  /** Retries here are those of the share, not those on top. */
  readonly #counts = new SlidingCounts(KINDS, WINDOW_MS);
  /** Of those on top; refilled by `minRetries` a second, up to one second's worth. */
  #tokens: number;
  #filledAtMs: number | undefined;

  constructor(terms: BudgetTerms) {
    this.#terms = terms;
    this.#tokens = burst(terms);
  }

  retune(terms: BudgetTerms): void {
    this.#terms = terms;
    this.#tokens = Math.min(this.#tokens, burst(terms));
  }

  /** A call begins; its retries are not calls. */
  called(nowMs: number): void {
    this.#counts.add(CALLS, nowMs);
  }

  /** Takes one retry, if there is one. */
  take(nowMs: number): boolean {
    const allowed = (this.#terms.budgetPercent * this.#counts.total(CALLS, nowMs)) / 100;
    if (this.#counts.total(RETRIES, nowMs) + 1 <= allowed) {
      this.#counts.add(RETRIES, nowMs);
      return true;
    }
    this.#refill(nowMs);
    if (this.#tokens < 1) return false;
    this.#tokens--;
    return true;
  }

  #refill(nowMs: number): void {
    const passedMs = Math.max(0, nowMs - (this.#filledAtMs ?? nowMs));
    const gained = (passedMs * this.#terms.minRetries) / 1000;
    this.#tokens = Math.min(this.#tokens + gained, burst(this.#terms));
    this.#filledAtMs = Math.max(nowMs, this.#filledAtMs ?? nowMs);
  }
}

/** A rate below one a second still comes to a whole retry. */
function burst({ minRetries }: BudgetTerms): number {
  return minRetries > 0 ? Math.max(1, minRetries) : 0;
}
