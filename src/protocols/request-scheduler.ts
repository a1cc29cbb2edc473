/**
 * Request scheduler. It starts only a few milliseconds' worth of calls in each event-loop
 * iteration, and defers the rest. Calls are fair-queued: round-robin across quota keys, FIFO within
 * each. When a member fails, its clients all move to the others at once, and hundreds of first
 * requests in one iteration would delay heartbeats. The queue is bounded by the limit on open
 * streams.
 */

import { Lanes } from '../admission/fair-share.js';
import type { Time } from '../lib/environment.js';
import { CLIENTS_TURN_MS_MAX } from '../model/limits.js';

export class Beginnings {
  readonly #time: Time;
  readonly #waiting = new Lanes<() => void>();
  /** When the first call of this event-loop iteration started, or undefined if none has. */
  #turnMs: number | undefined;

  constructor(time: Time) {
    this.#time = time;
  }

  add(holder: string, begin: () => void): void {
    if (this.#waiting.length === 0 && this.#hasTime()) begin();
    else this.#waiting.push(holder, begin);
  }

  #hasTime(): boolean {
    const nowMs = this.#time.nowMs();
    if (this.#turnMs === undefined) {
      this.#turnMs = nowMs;
      this.#time.defer(() => {
        this.#turnMs = undefined;
        this.#goOn();
      });
    }
    return nowMs - this.#turnMs < CLIENTS_TURN_MS_MAX;
  }

  /**
   * Starts queued calls one per tick, because a call's buffered request is read right after it
   * starts, and that time must count too.
   */
  readonly #goOn = (): void => {
    if (this.#waiting.length === 0 || !this.#hasTime()) return;
    this.#waiting.take()!();
    process.nextTick(this.#goOn);
  };
}
