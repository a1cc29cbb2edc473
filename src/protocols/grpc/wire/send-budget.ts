/**
 * Send budget (backpressure) of one connection. It counts the unsent bytes of all calls on it,
 * since a client may open thousands of calls and read none. As the count passes its limits, streams
 * pause first, then reads, then all other requests. They resume in FIFO order.
 */

import { SharedCount } from '../../../admission/fair-share.js';
import { CONNECTION_UNSENT_BYTES_MAX, UNREAD_BYTES_MAX } from '../../../model/limits.js';

export class UnsentRoom {
  readonly #all: SharedCount;
  /**
   * The client's quota key. It is empty until the client is authorized, so all unauthorized
   * connections share one quota.
   */
  #holder = '';
  #unsent = 0;
  #waiting = new Set<() => void>();
  readonly #hearers: (() => void)[] = [];

  /** @param memberBudget The count of unsent bytes across all connections of the member. */
  constructor(all: SharedCount) {
    this.#all = all;
  }

  /**
   * The connection's current limit. It shrinks when the member's total of unsent bytes is high, and
   * the client's other connections count against it.
   */
  get #limit(): number {
    const others = this.#all.held.of(this.#holder) - this.#unsent;
    return Math.min(CONNECTION_UNSENT_BYTES_MAX, Math.max(0, this.#all.share - others));
  }

  /**
   * Assigns the connection to a client's quota, so that opening more connections does not increase
   * the client's budget.
   */
  belongTo(holder: string): void {
    this.#all.held.add(this.#holder, -this.#unsent);
    this.#holder = holder;
    this.#all.held.add(holder, this.#unsent);
  }

  /** Whether streams must pause. They can catch up from the event history later. */
  get isFull(): boolean {
    return this.#unsent > this.#limit;
  }

  /**
   * Whether unary reads must pause. Their limit is higher, so that they still get through next to
   * stalled streams.
   */
  get isFullForReads(): boolean {
    return this.#unsent > 2 * this.#limit;
  }

  /**
   * Whether all other unary calls must pause. Their limit is the highest, so that heartbeats and
   * writes still get through next to reads.
   */
  get isOverfull(): boolean {
    return this.#unsent > 3 * this.#limit;
  }

  get isEmpty(): boolean {
    return this.#unsent === 0;
  }

  handed(bytes: number): void {
    this.#unsent += bytes;
    this.#all.used += bytes;
    this.#all.held.add(this.#holder, bytes);
  }

  taken(bytes: number): void {
    this.#unsent -= bytes;
    this.#all.used -= bytes;
    this.#all.held.add(this.#holder, -bytes);
    if (this.#waiting.size === 0 || this.#unsent > this.#limit / 2) return;
    const waiting = this.#waiting;
    this.#waiting = new Set();
    for (const wake of waiting) wake();
  }

  wait(wake: () => void): void {
    this.#waiting.add(wake);
  }

  forget(wake: () => void): void {
    this.#waiting.delete(wake);
  }

  /** Registers a listener that is called when the connection closes. */
  onceOver(hear: () => void): void {
    this.#hearers.push(hear);
  }

  over(): void {
    for (const hear of this.#hearers.splice(0)) hear();
  }
}

const rooms = new WeakMap<object, UnsentRoom>();

/**
 * Returns a connection's send budget, creating it on first use. `memberBudget` is used only on
 * creation.
 */
export function roomOf(connection: object, all = new SharedCount(UNREAD_BYTES_MAX)): UnsentRoom {
  let room = rooms.get(connection);
  if (room === undefined) {
    room = new UnsentRoom(all);
    rooms.set(connection, room);
  }
  return room;
}
