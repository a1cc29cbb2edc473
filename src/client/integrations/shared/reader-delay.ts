/**
 * Measures the time for which a caller holds up a response by not reading it (backpressure). That
 * time says nothing about the instance.
 */
export class ReaderDelay {
  readonly #nowMs: () => number;
  readonly #startedAtMs: number;
  #pausedAtMs: number | undefined;
  #earlierPausesMs = 0;

  /** `startedAtMs` is the time of the response headers. */
  constructor(nowMs: () => number, startedAtMs = nowMs()) {
    this.#nowMs = nowMs;
    this.#startedAtMs = startedAtMs;
  }

  pause(): void {
    this.#pausedAtMs ??= this.#nowMs();
  }

  resume(): void {
    this.#earlierPausesMs = this.totalMs;
    this.#pausedAtMs = undefined;
  }

  get totalMs(): number {
    const currentMs = this.#pausedAtMs === undefined ? 0 : this.#nowMs() - this.#pausedAtMs;
    return this.#earlierPausesMs + currentMs;
  }

  /** True if the caller is not reading now, or has used more of the time than the instance. */
  get isCallerSlow(): boolean {
    return this.#pausedAtMs !== undefined || 2 * this.totalMs > this.#nowMs() - this.#startedAtMs;
  }
}
