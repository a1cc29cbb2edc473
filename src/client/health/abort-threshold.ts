/**
 * Decides from the latency of a service whether a caller's abort is a timeout. It learns only from
 * responses that did not fail, of all instances, so requests that hang cannot raise the threshold.
 */
import { CallTimes } from '../../common/lib/latency-histogram.js';
import { OVERDUE_FACTOR, OVERDUE_MS_MIN } from '../../common/model/shared-penalty.js';

/** Below one second, because a caller's timer starts before its request reaches the balancer. */
const THRESHOLD_MS_MIN = 900;
/** The threshold while the latency is unknown. It is high because the calls may be long polls. */
const THRESHOLD_MS_UNKNOWN = 60_000;
const MEDIAN_FACTOR = 3;
/** The number of responses from which the latency counts as known. */
const RESPONSES_MIN = 5;
const WINDOW_MS_MIN = 60_000;

export class AbortThreshold {
  /** Two consecutive windows. Only a response starts a new one, so they outlast an outage. */
  #previous = new CallTimes();
  #current = new CallTimes();
  #windowEndMs: number | undefined;

  addResponse(latencyMs: number, nowMs: number): void {
    this.#windowEndMs ??= nowMs + WINDOW_MS_MIN;
    if (nowMs >= this.#windowEndMs && this.#current.count >= RESPONSES_MIN) {
      this.#previous = this.#current;
      this.#current = new CallTimes();
      // A long poll is remembered until the next one has had time to return.
      this.#windowEndMs = nowMs + Math.max(WINDOW_MS_MIN, 2 * this.#previous.quantileMs(1));
    }
    this.#current.add(latencyMs, false);
  }

  /**
   * The slowest response protects long polls and hedged requests. It has no factor: it may be just
   * below the caller's timeout, which must still exceed the threshold.
   */
  isExceededBy(waitedMs: number): boolean {
    return waitedMs >= THRESHOLD_MS_MIN && waitedMs > this.#getLimitMs(1);
  }

  /** The wait from which a response is overdue, which can lead to a shared penalty. */
  get overdueMs(): number {
    return Math.max(OVERDUE_MS_MIN, this.#getLimitMs(OVERDUE_FACTOR));
  }

  #getLimitMs(slowestFactor: number): number {
    const times = new CallTimes();
    times.merge(this.#previous);
    times.merge(this.#current);
    const usualLimitMs =
      times.count < RESPONSES_MIN ? THRESHOLD_MS_UNKNOWN : MEDIAN_FACTOR * times.quantileMs(0.5);
    return Math.max(usualLimitMs, slowestFactor * times.quantileMs(1));
  }
}
