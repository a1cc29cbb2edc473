/**
 * Concurrency limiter for service snapshots. Thousands of subscribers start at once when a member
 * joins or leaves, and each snapshot holds thousands of instances in memory for one client. So only
 * a few are in progress at a time and the rest wait in a queue. A client that does not read its
 * snapshot loses its slot after a timeout.
 */

import type { Cancel } from '../../lib/environment.js';
import { SNAPSHOTS_AT_ONCE_MAX } from '../../model/limits.js';
import type { Ports } from '../environment.js';

/** How long a slow client may hold a snapshot slot. */
const TURN_MS = 1_000;

export class SnapshotQueue {
  /** The start callbacks of waiting subscribers, in FIFO order. */
  readonly #waiting = new Map<object, () => void>();
  readonly #underWay = new Map<object, Cancel>();
  readonly #ports: Ports;
  #isDue = false;

  constructor(ports: Ports) {
    this.#ports = ports;
  }

  /**
   * Queues a subscriber. `start` is called in a later event-loop iteration, unless `release` is
   * called first.
   */
  enter(who: object, begin: () => void): void {
    if (this.#underWay.has(who)) this.#end(who);
    this.#waiting.set(who, begin);
    this.#soon();
  }

  /** Releases a subscriber that has received its snapshot or no longer needs one. */
  leave(who: object): void {
    this.#waiting.delete(who);
    this.#end(who);
  }

  #end(who: object): void {
    const cancel = this.#underWay.get(who);
    if (cancel === undefined) return;
    cancel();
    this.#underWay.delete(who);
    this.#soon();
  }

  #soon(): void {
    if (this.#isDue || this.#waiting.size === 0) return;
    this.#isDue = true;
    this.#ports.defer(() => {
      this.#isDue = false;
      this.#go();
    });
  }

  #go(): void {
    for (const [who, begin] of this.#waiting) {
      if (this.#underWay.size >= SNAPSHOTS_AT_ONCE_MAX) return;
      this.#waiting.delete(who);
      this.#underWay.set(
        who,
        this.#ports.after(TURN_MS, () => this.#end(who)),
      );
      begin();
    }
  }
}
