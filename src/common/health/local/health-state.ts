/**
 * Derives the state that one check gives an instance from the check's results. Invariant: an
 * instance that has never passed stays STARTING however often its check fails, because it is slow
 * to start rather than broken.
 */
import type { CheckResult, CheckThresholds } from '../../model/health-check.js';
import { ResultStreak } from '../result-streak.js';

export type CheckedState = 'STARTING' | 'UP' | 'DOWN';

export class HealthStateTracker {
  readonly #streak: ResultStreak;
  #hasEverPassed = false;
  #state: CheckedState = 'STARTING';
  #result: CheckResult | undefined;

  constructor(thresholds: CheckThresholds) {
    this.#streak = new ResultStreak(thresholds);
  }

  get state(): CheckedState {
    return this.#state;
  }

  /** The latest result that reached its threshold, or undefined if none has. */
  get result(): CheckResult | undefined {
    return this.#result;
  }

  /**
   * Records one result and returns the resulting state. The first result of a recheck confirms or
   * ends a good status regardless of the thresholds.
   */
  record(result: CheckResult): CheckedState {
    const previous = this.#result;
    const isUnconfirmed =
      previous !== undefined &&
      previous.status !== 'critical' &&
      previous.recheckRevision !== result.recheckRevision;
    const hasPassed = result.status !== 'critical';
    this.#hasEverPassed ||= hasPassed;
    if (!this.#streak.record(result) && !isUnconfirmed) return this.#state;
    this.#result = result;
    if (this.#hasEverPassed) this.#state = hasPassed ? 'UP' : 'DOWN';
    return this.#state;
  }
}
