/**
 * Batches the writes to subscribers while changes are frequent and subscribers are many, as during
 * the deploy of a large service. A socket write costs far more than the message in it, so each
 * subscriber then gets one write per interval instead of one per change. No message is dropped,
 * merged or reordered, and the first change after a quiet interval is never delayed.
 */

import type { Cancel, Time } from '../../common/lib/environment.js';
import { WRITE_BATCH_INTERVAL_MS, WRITE_BATCH_SUBSCRIBERS_MIN } from './limits.js';

/** A stream that buffers its writes between `cork` and `uncork`. */
export interface Corkable {
  cork(): void;
  uncork(): void;
}

export class WriteBatcher {
  readonly #time: Pick<Time, 'after'>;
  /** The streams whose socket was sent changes in the current interval. */
  #written = new Set<Corkable>();
  /** The streams whose writes are buffered until the current interval ends. */
  #corked = new Set<Corkable>();
  #cancelTimer: Cancel | undefined;

  constructor(time: Pick<Time, 'after'>) {
    this.#time = time;
  }

  /** Corks the stream if it must wait for the next interval. Call it before writing changes. */
  beforeChanges(stream: Corkable): void {
    if (this.#corked.has(stream)) return;
    if (this.#written.size >= WRITE_BATCH_SUBSCRIBERS_MIN && this.#written.has(stream)) {
      this.#corked.add(stream);
      stream.cork();
    } else this.#written.add(stream);
    this.#cancelTimer ??= this.#startInterval();
  }

  /** Forgets a stream that has ended. */
  remove(stream: Corkable): void {
    this.#corked.delete(stream);
    this.#written.delete(stream);
    if (this.#written.size > 0) return;
    this.#cancelTimer?.();
    this.#cancelTimer = undefined;
  }

  #startInterval(): Cancel {
    return this.#time.after(WRITE_BATCH_INTERVAL_MS, () => {
      this.#written = this.#corked;
      this.#corked = new Set();
      this.#cancelTimer = this.#written.size > 0 ? this.#startInterval() : undefined;
      for (const stream of this.#written) stream.uncork();
    });
  }
}
