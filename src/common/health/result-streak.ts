/** Counts consecutive results of a check, to apply its thresholds. */
import type { CheckResult, CheckThresholds } from '../model/health-check.js';

export class ResultStreak {
  readonly #thresholds: CheckThresholds;
  #isFailing = false;
  #length = 0;

  constructor(thresholds: CheckThresholds) {
    this.#thresholds = thresholds;
  }

  /**
   * Records a result, and returns whether enough consecutive results agree for it to become the
   * check's status. A warning counts as a success, as in Consul.
   */
  record({ status }: Pick<CheckResult, 'status'>): boolean {
    const isFailing = status === 'critical';
    this.#length = isFailing === this.#isFailing ? this.#length + 1 : 1;
    this.#isFailing = isFailing;
    const { successesBeforePassing, failuresBeforeCritical } = this.#thresholds;
    return this.#length >= (isFailing ? failuresBeforeCritical : successesBeforePassing);
  }
}
