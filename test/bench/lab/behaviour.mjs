/**
 * What a server of the lab is told to be like: how long its work takes, how often it fails, whether it answers at
 * all. A newcomer may be cold: slower by a factor that falls to one within a while.
 */
export const WELL = { latencyMs: 10, factor: 1, fadeMs: 0, errorPercent: 0, isHung: false };

export class Behaviour {
  #told = WELL;
  #sinceMs = 0;

  /** What is not mentioned is as in health. */
  become(told) {
    this.#told = { ...WELL, ...told };
    this.#sinceMs = performance.now();
  }

  /** undefined: no answer, ever. */
  next() {
    const { latencyMs, errorPercent, isHung } = this.#told;
    if (isHung) return undefined;
    const isError = Math.random() * 100 < errorPercent;
    // Half of it fixed, half of it exponential: a mean of `latencyMs`, with a tail.
    const workMs = (latencyMs / 2) * (1 - Math.log(1 - Math.random()));
    return { isError, workMs: isError ? 1 : workMs * this.#factor() };
  }

  #factor() {
    const { factor, fadeMs } = this.#told;
    if (fadeMs === 0) return factor;
    const share = Math.min(1, (performance.now() - this.#sinceMs) / fadeMs);
    return factor + (1 - factor) * share;
  }
}
