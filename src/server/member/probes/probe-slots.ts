/**
 * Limits the concurrent probes of a member, and shares the limit fairly among owners. An owner
 * whose probes hang leaves slots free, so it delays only its own checks.
 */
import { UsageCounter } from '../../../common/admission/fair-share.js';
import { PROBES_AT_ONCE_MAX } from '../../../common/health/limits.js';

export class ProbeSlots {
  /** The waiting probes of each owner, at most one for each check, in round-robin order. */
  readonly #waiting = new Map<string, Set<() => void>>();
  readonly #usedByOwner = new UsageCounter();
  #used = 0;

  /** Runs the probe once its owner may take a slot. Rejects if `signal` aborts before that. */
  async run<T>(owner: string, probe: () => Promise<T>, signal: AbortSignal): Promise<T> {
    signal.throwIfAborted();
    if (this.#mayTake(owner)) this.#count(owner, 1);
    else await this.#wait(owner, signal);
    try {
      return await probe();
    } finally {
      this.#count(owner, -1);
      this.#admitWaiting();
    }
  }

  /** An owner may use as many slots as remain free, so one without a probe needs only one. */
  #mayTake(owner: string): boolean {
    return this.#usedByOwner.get(owner) < PROBES_AT_ONCE_MAX - this.#used;
  }

  #count(owner: string, delta: 1 | -1): void {
    this.#used += delta;
    this.#usedByOwner.add(owner, delta);
  }

  #wait(owner: string, signal: AbortSignal): Promise<void> {
    const queue = this.#waiting.getOrInsertComputed(owner, () => new Set());
    return new Promise((resolve, reject) => {
      const leave = (): void => {
        signal.removeEventListener('abort', onAbort);
        queue.delete(admit);
        if (queue.size === 0) this.#waiting.delete(owner);
      };
      const admit = (): void => {
        leave();
        this.#count(owner, 1);
        resolve();
      };
      const onAbort = (): void => {
        leave();
        reject(signal.reason);
      };
      queue.add(admit);
      signal.addEventListener('abort', onAbort, { once: true });
    });
  }

  #admitWaiting(): void {
    for (const [owner, queue] of this.#waiting) {
      if (this.#used === PROBES_AT_ONCE_MAX) return;
      if (!this.#mayTake(owner)) continue;
      // Move the owner to the end, where this loop visits it again if it still has probes waiting.
      this.#waiting.delete(owner);
      this.#waiting.set(owner, queue);
      const [admit] = queue;
      admit!();
    }
  }
}
