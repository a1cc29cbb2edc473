/**
 * Finds the watch whose request breaks every stream, as one that exceeds the limit of a proxy does.
 * It is a bisection: the watches that were starting when a stream broke start again in batches of
 * half that size, with nothing else in flight. A watch that is accepted is no longer suspected.
 */

import { STREAM_BREAKS_MAX } from './outbox.js';

interface Suspicion {
  readonly batchMax: number;
  /** The number of streams that broke while this watch was the only request. */
  readonly breakCount: number;
}

export class WatchIsolation<Watch> {
  readonly #suspects = new Map<Watch, Suspicion>();
  /** The smallest `batchMax` of the watches that are starting. */
  #batchMax = Number.POSITIVE_INFINITY;

  /** True while a suspected watch is starting, so that no other request may be sent. */
  get isTesting(): boolean {
    return this.#batchMax < Number.POSITIVE_INFINITY;
  }

  /** Returns true, and counts the watch as starting, if it may join those that are. */
  admit(watch: Watch, startingCount: number): boolean {
    const batchMax = Math.min(this.#batchMax, this.#suspects.get(watch)?.batchMax ?? Infinity);
    if (startingCount >= batchMax) return false;
    this.#batchMax = batchMax;
    return true;
  }

  /** Called when no watch is starting any more. */
  endBatch(): void {
    this.#batchMax = Number.POSITIVE_INFINITY;
  }

  /** Called when a watch was accepted or has stopped. */
  forget(watch: Watch): void {
    this.#suspects.delete(watch);
  }

  /** Suspects the starting watches. Returns one that has repeatedly broken a stream on its own. */
  recordBreak(starting: readonly Watch[]): Watch | undefined {
    const batchMax = Math.ceil(starting.length / 2);
    for (const watch of starting) {
      const breakCount =
        (this.#suspects.get(watch)?.breakCount ?? 0) + Number(this.#batchMax === 1);
      this.#suspects.set(watch, { batchMax, breakCount });
      if (breakCount >= STREAM_BREAKS_MAX) return watch;
    }
    return undefined;
  }
}
