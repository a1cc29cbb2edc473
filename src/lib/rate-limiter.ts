/**
 * Rate limiter (GCRA). Allows a burst of `burst` calls, then one call per `intervalMs`. The caller
 * passes the time in.
 */
export class Ration {
  readonly #everyMs: number;
  readonly #atOnce: number;
  /**
   * The theoretical arrival time of GCRA: when the last allowed call would have been due if all
   * calls had been evenly spaced.
   */
  #dueMs = Number.NEGATIVE_INFINITY;

  constructor(everyMs: number, atOnce: number) {
    this.#everyMs = everyMs;
    this.#atOnce = atOnce;
  }

  takes(nowMs: number): boolean {
    const dueMs = Math.max(this.#dueMs, nowMs) + this.#everyMs;
    if (dueMs - nowMs > this.#atOnce * this.#everyMs) return false;
    this.#dueMs = dueMs;
    return true;
  }
}
