/**
 * Separates the errors of one instance from those that all instances share, such as a failing route
 * or an overload. Removing an instance does not avoid a shared error, and costs capacity.
 *
 * The shared rate is the mean of the other instances' rates. A rate is learned only when a call
 * succeeds, so instances that fail every call excuse nothing. An instance that is never called counts
 * as free of errors, so errors that only one zone, version or failover group shares move traffic.
 */

/** The error history of one instance. */
export interface ErrorHistory {
  errorsSinceSuccess: number;
  /** Moving average of the errors between two successes, which is the odds of an error. */
  errorOdds: number;
  /** Log-likelihood ratio that the instance fails more often than the others (a CUSUM test). */
  evidence: number;
}

/** The number of successes over which `errorOdds` is averaged. */
const AVERAGED_SUCCESSES = 32;
/** A longer run of errors is an outage, which says little about the calls after it. */
export const RUN_MAX = 10;
/** Up to this shared rate, every error counts, because five in a row are too rare to be chance. */
const NEGLIGIBLE_RATE = 0.05;
/** The evidence from which errors are the instance's own: odds of 100,000 to 1. */
const EVIDENCE_MAX = Math.log(100_000);
/** A run of errors that the shared rate produces more often than this is no reason for a penalty. */
const CHANCE_MAX = 0.002;

export function createErrorHistory(): ErrorHistory {
  return { errorsSinceSuccess: 0, errorOdds: 0, evidence: 0 };
}

export class SharedErrors {
  instanceCount = 0;
  /** The sum of `errorOdds` over all instances. */
  #oddsSum = 0;

  recordSuccess(history: ErrorHistory): void {
    const { errorsSinceSuccess, errorOdds, evidence } = history;
    const change = (Math.min(errorsSinceSuccess, RUN_MAX) - errorOdds) / AVERAGED_SUCCESSES;
    history.errorOdds += change;
    this.#oddsSum += change;
    history.errorsSinceSuccess = 0;
    history.evidence = Math.max(0, evidence - Math.LN2);
  }

  /**
   * Records an error, and returns true if the shared rate explains it. The test's alternative is an
   * instance that also fails half of the calls that would succeed elsewhere.
   */
  recordError(history: ErrorHistory): boolean {
    history.errorsSinceSuccess++;
    const rate = this.#getSharedRate(history);
    const weight = Math.log((1 + rate) / (2 * Math.max(rate, NEGLIGIBLE_RATE)));
    history.evidence = Math.min(EVIDENCE_MAX, history.evidence + weight);
    return rate > NEGLIGIBLE_RATE && history.evidence < EVIDENCE_MAX;
  }

  /** Returns true if the instance's errors since its last success are unlikely to be shared ones. */
  hasUnusualErrors(history: ErrorHistory): boolean {
    return this.#getSharedRate(history) ** history.errorsSinceSuccess <= CHANCE_MAX;
  }

  /** Removes an instance's part of the shared rate. Its history must then be reset or dropped. */
  remove(history: ErrorHistory): void {
    this.#oddsSum -= history.errorOdds;
  }

  #getSharedRate({ errorOdds }: ErrorHistory): number {
    const odds = Math.max(0, this.#oddsSum - errorOdds) / Math.max(1, this.instanceCount - 1);
    return odds / (1 + odds);
  }
}
