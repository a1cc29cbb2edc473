/**
 * Configurable behavior of a lab server: its latency, its error rate, and whether it hangs. A new
 * server may start cold, slowed by a factor that decays to one over `fadeMs`.
 */
export const HEALTHY = { latencyMs: 10, factor: 1, fadeMs: 0, errorPercent: 0, isHung: false };

export class Behaviour {
  #config = HEALTHY;
  #sinceMs = 0;

  /** Sets the behavior. Omitted fields take their healthy defaults. */
  become(overrides) {
    this.#config = { ...HEALTHY, ...overrides };
    this.#sinceMs = performance.now();
  }

  /**
   * Returns the outcome and duration of the next request, or undefined if the server hangs and
   * never responds.
   */
  next() {
    const { latencyMs, errorPercent, isHung } = this.#config;
    if (isHung) return undefined;
    const isError = Math.random() * 100 < errorPercent;
    // Half of the latency is fixed and half exponential, which gives a mean of `latencyMs` with a
    // long tail.
    const workMs = (latencyMs / 2) * (1 - Math.log(1 - Math.random()));
    return { isError, workMs: isError ? 1 : workMs * this.#factor() };
  }

  #factor() {
    const { factor, fadeMs } = this.#config;
    if (fadeMs === 0) return factor;
    const progress = Math.min(1, (performance.now() - this.#sinceMs) / fadeMs);
    return factor + (1 - factor) * progress;
  }
}
