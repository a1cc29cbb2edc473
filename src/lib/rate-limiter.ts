/** So many at once, and in the long run one every so often. Pure. */
export class Ration {
  readonly #everyMs: number;
  readonly #atOnce: number;
  /** When everything that was taken would have been due, one after the other. */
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
