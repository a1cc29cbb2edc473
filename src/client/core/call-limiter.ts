/** Limits the number of calls that run at once. The others wait in FIFO order. */
import { onAbort } from './deadline.js';

export class CallLimiter {
  #freeCount: number;
  readonly #waiting = new Set<() => void>();

  constructor(limit: number) {
    this.#freeCount = limit;
  }

  /** Resolves with false if the signal aborts first. After true, the caller must call `release`. */
  async acquire(signal: AbortSignal): Promise<boolean> {
    if (this.#freeCount > 0) {
      this.#freeCount--;
      return true;
    }
    return new Promise((resolve) => {
      const admit = () => {
        removeListener();
        resolve(true);
      };
      const removeListener = onAbort(signal, () => {
        this.#waiting.delete(admit);
        resolve(false);
      });
      this.#waiting.add(admit);
    });
  }

  release(): void {
    const [admit] = this.#waiting;
    if (admit === undefined) this.#freeCount++;
    else if (this.#waiting.delete(admit)) admit();
  }
}
