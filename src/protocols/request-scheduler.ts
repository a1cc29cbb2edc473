/**
 * Where calls begin, a few milliseconds' worth in each turn of the event loop; the others follow in the next turns. Those of different
 * holders take turns, and of each they begin in the order in which they came. When a member dies, its clients come to the others at
 * once, and hundreds of first requests in one turn would hold up heartbeats. What waits here are calls of streams that are open, and
 * bounded with them.
 */

import { Lanes } from '../admission/fair-share.js';
import type { Time } from '../lib/environment.js';
import { CLIENTS_TURN_MS_MAX } from '../model/limits.js';

export class Beginnings {
  readonly #time: Time;
  readonly #waiting = new Lanes<() => void>();
  /** When the first call of this turn began; undefined when none has. */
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

  /** One after the other: what has come of a call's request is read as soon as it has begun, and takes time too. */
  readonly #goOn = (): void => {
    if (this.#waiting.length === 0 || !this.#hasTime()) return;
    this.#waiting.take()!();
    process.nextTick(this.#goOn);
  };
}
