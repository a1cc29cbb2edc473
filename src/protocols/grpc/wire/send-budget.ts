/**
 * What one connection was handed and its client has not taken yet, over all calls on it: a client may open
 * thousands of them and read none. Past the bound streams wait, then reads, then whatever is asked; they are woken in the
 * order of their waiting.
 */

import { SharedCount } from '../../../admission/fair-share.js';
import { CONNECTION_UNSENT_BYTES_MAX, UNREAD_BYTES_MAX } from '../../../model/limits.js';

export class UnsentRoom {
  readonly #all: SharedCount;
  /** Until it is known whose connection it is, it counts with all others of which nobody is known. */
  #holder = '';
  #unsent = 0;
  #waiting = new Set<() => void>();
  readonly #hearers: (() => void)[] = [];

  /** `all`: what the clients of all connections have not taken. */
  constructor(all: SharedCount) {
    this.#all = all;
  }

  /** Less where much is owed to all clients together, and what its holder's other connections have counts. */
  get #limit(): number {
    const others = this.#all.held.of(this.#holder) - this.#unsent;
    return Math.min(CONNECTION_UNSENT_BYTES_MAX, Math.max(0, this.#all.share - others));
  }

  /** Whoever opens a hundred connections has no more than with one. */
  belongTo(holder: string): void {
    this.#all.held.add(this.#holder, -this.#unsent);
    this.#holder = holder;
    this.#all.held.add(holder, this.#unsent);
  }

  /** For streams, which can go on from the history. */
  get isFull(): boolean {
    return this.#unsent > this.#limit;
  }

  /** For reads with one answer, so that they come through beside streams that nobody reads. */
  get isFullForReads(): boolean {
    return this.#unsent > 2 * this.#limit;
  }

  /** For everything else that has one answer: signs of life and changes come through beside reads. */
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

  /** When the connection has ended. */
  onceOver(hear: () => void): void {
    this.#hearers.push(hear);
  }

  over(): void {
    for (const hear of this.#hearers.splice(0)) hear();
  }
}

const rooms = new WeakMap<object, UnsentRoom>();

/** `all`: where it is made. */
export function roomOf(connection: object, all = new SharedCount(UNREAD_BYTES_MAX)): UnsentRoom {
  let room = rooms.get(connection);
  if (room === undefined) {
    room = new UnsentRoom(all);
    rooms.set(connection, room);
  }
  return room;
}
