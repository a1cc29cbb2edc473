/**
 * Request scheduler. It starts only a few milliseconds' worth of calls in each event-loop
 * iteration, and defers the rest. Calls are fair-queued: round-robin across quota keys, FIFO within
 * each. When a member fails, its clients all move to the others at once, and hundreds of first
 * requests in one iteration would delay heartbeats. The queue is bounded by the limit on open
 * streams.
 */

import { FairQueue } from '../common/admission/fair-share.js';
import type { Time } from '../common/lib/environment.js';
import { CLIENT_WORK_SLICE_MS_MAX } from '../common/model/limits.js';

export class RequestScheduler {
  readonly #time: Time;
  readonly #queue = new FairQueue<() => void>();
  /** When the first call of this event-loop iteration started, or undefined if none has. */
  #iterationStartMs: number | undefined;

  constructor(time: Time) {
    this.#time = time;
  }

  add(quotaKey: string, start: () => void): void {
    if (this.#queue.length === 0 && this.#hasTime()) start();
    else this.#queue.push(quotaKey, start);
  }

  #hasTime(): boolean {
    const nowMs = this.#time.nowMs();
    if (this.#iterationStartMs === undefined) {
      this.#iterationStartMs = nowMs;
      this.#time.defer(() => {
        this.#iterationStartMs = undefined;
        this.#runNext();
      });
    }
    return nowMs - this.#iterationStartMs < CLIENT_WORK_SLICE_MS_MAX;
  }

  /**
   * Starts the next queued call, and schedules the one after it with `process.nextTick`. Node.js
   * reads a call's buffered request in between, so that work also counts toward this iteration's
   * time budget.
   */
  readonly #runNext = (): void => {
    if (this.#queue.length === 0 || !this.#hasTime()) return;
    this.#queue.take()!();
    process.nextTick(this.#runNext);
  };
}
