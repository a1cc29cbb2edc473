/**
 * What clients at a door have not taken, as part of what all clients of the member have not: each connection may
 * leave some times of what is free, and where that is too much, those who read next to nothing are sent away.
 */

import type { Socket } from 'node:net';
import type { SharedCount } from '../admission/fair-share.js';
import type { Time } from '../lib/environment.js';
import { READ_BYTES_MIN } from '../model/limits.js';

/** Between two looks at who reads. */
const LOOK_MS = 2_500;

/** A connection, as far as it matters here. */
export interface Reader extends Pick<Socket, 'writableLength' | 'bytesWritten'> {
  destroy(): unknown;
}

interface Owed {
  bytes: number;
  /** Of its socket, at the last look. */
  written: number;
}

export class Unread {
  readonly #all: SharedCount;
  readonly #time: Time;
  /** Connections whose clients have to take something. */
  readonly #owed = new Map<Reader, Owed>();
  #isLooking = false;

  constructor(all: SharedCount, time: Time) {
    this.#all = all;
    this.#time = time;
  }

  /** Something was written, and did not leave at once. */
  wait(socket: Reader): void {
    const owed = this.#owed.get(socket) ?? { bytes: 0, written: Number.NEGATIVE_INFINITY };
    this.#owed.set(socket, owed);
    this.#all.used += socket.writableLength - owed.bytes;
    owed.bytes = socket.writableLength;
    this.#lookLater();
  }

  /** All of it has left, or the connection is gone. */
  taken(socket: Reader): void {
    this.#all.used -= this.#owed.get(socket)?.bytes ?? 0;
    this.#owed.delete(socket);
  }

  /** What a connection owes; without end where it may owe no more. */
  of(socket: Reader): number {
    const { writableLength } = socket;
    const isTooMuch = this.#owed.has(socket) && writableLength > this.#all.share;
    return isTooMuch ? Number.POSITIVE_INFINITY : writableLength;
  }

  /** For as long as somebody has to take something. */
  #lookLater(): void {
    if (this.#isLooking || this.#owed.size === 0) return;
    this.#isLooking = true;
    this.#time.after(LOOK_MS, () => {
      this.#isLooking = false;
      this.#look();
      this.#lookLater();
    });
  }

  #look(): void {
    for (const [socket, owed] of this.#owed) {
      const { bytesWritten } = socket;
      const isRead = bytesWritten - owed.written >= READ_BYTES_MIN;
      owed.written = bytesWritten;
      if (!isRead && owed.bytes > this.#all.share) socket.destroy();
    }
  }
}
