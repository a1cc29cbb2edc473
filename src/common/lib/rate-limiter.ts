/**
 * Rate limiter (GCRA). Allows a burst of `burst` calls, then one call per `intervalMs`. The caller
 * passes the time in.
 */
export class RateLimiter {
  readonly #intervalMs: number;
  readonly #burst: number;
  /**
   * The theoretical arrival time of the generic cell rate algorithm (GCRA): when the last allowed
   * call would have been due if all calls had been evenly spaced.
   */
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(intervalMs: number, burst: number) {
    this.#intervalMs = intervalMs;
    this.#burst = burst;
  }

  tryAcquire(nowMs: number): boolean {
    const dueMs = Math.max(this.#dueMs, nowMs) + this.#intervalMs;
    if (dueMs - nowMs > this.#burst * this.#intervalMs) return false;
    this.#dueMs = dueMs;
    return true;
  }
}
