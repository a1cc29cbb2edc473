/**
 * Concurrency limiter for service snapshots. Thousands of subscribers start at once when a member
 * joins or leaves, and each snapshot holds thousands of instances in memory for one client. So only
 * a few are in progress at a time and the rest wait in a queue. A client that does not read its
 * snapshot loses its slot after a timeout.
 */

import type { Cancel } from '../../lib/environment.js';
import type { ProtocolEnvironment } from '../environment.js';
import { SNAPSHOTS_AT_ONCE_MAX } from './limits.js';

/** How long a slow client may hold a snapshot slot. */
const SLOT_TIMEOUT_MS = 1_000;

export class SnapshotQueue {
  /** The start callbacks of waiting subscribers, in FIFO order. */
  readonly #waiting = new Map<object, () => void>();
  readonly #inProgress = new Map<object, Cancel>();
  readonly #deps: ProtocolEnvironment;
  #isScheduled = false;

  constructor(deps: ProtocolEnvironment) {
    this.#deps = deps;
  }

  /**
   * Queues a subscriber. `start` is called in a later event-loop iteration, unless `release` is
   * called first.
   */
  enqueue(subscriber: object, start: () => void): void {
    if (this.#inProgress.has(subscriber)) this.#releaseSlot(subscriber);
    this.#waiting.set(subscriber, start);
    this.#schedule();
  }

  /** Releases a subscriber that has received its snapshot or no longer needs one. */
  release(subscriber: object): void {
    this.#waiting.delete(subscriber);
    this.#releaseSlot(subscriber);
  }

  #releaseSlot(subscriber: object): void {
    const cancel = this.#inProgress.get(subscriber);
    if (cancel === undefined) return;
    cancel();
    this.#inProgress.delete(subscriber);
    this.#schedule();
  }

  #schedule(): void {
    if (this.#isScheduled || this.#waiting.size === 0) return;
    this.#isScheduled = true;
    this.#deps.defer(() => {
      this.#isScheduled = false;
      this.#startWaiting();
    });
  }

  #startWaiting(): void {
    for (const [subscriber, start] of this.#waiting) {
      if (this.#inProgress.size >= SNAPSHOTS_AT_ONCE_MAX) return;
      this.#waiting.delete(subscriber);
      this.#inProgress.set(
        subscriber,
        this.#deps.after(SLOT_TIMEOUT_MS, () => this.#releaseSlot(subscriber)),
      );
      start();
    }
  }
}
