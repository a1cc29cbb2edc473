/**
 * Slow client detection. It counts a listener's unsent bytes against the member's total send
 * buffer. Each connection may buffer a multiple of the free capacity; one that exceeds this share
 * while reading almost nothing is disconnected.
 */

import type { Socket } from 'node:net';
import type { SharedCount } from '../admission/fair-share.js';
import type { Time } from '../lib/environment.js';
import { READ_BYTES_MIN } from '../model/limits.js';

/** The interval between checks for slow clients. */
const LOOK_MS = 2_500;

/** The parts of a connection that the monitor uses. */
export interface Reader extends Pick<Socket, 'writableLength' | 'bytesWritten'> {
  destroy(): unknown;
}

interface Owed {
  bytes: number;
  /** The socket's `bytesWritten` at the last check. */
  written: number;
}

export class Unread {
  readonly #all: SharedCount;
  readonly #time: Time;
  /** The connections that have unsent data. */
  readonly #owed = new Map<Reader, Owed>();
  #isLooking = false;

  constructor(all: SharedCount, time: Time) {
    this.#all = all;
    this.#time = time;
  }

  /** Records that a write to the connection was buffered instead of sent immediately. */
  wait(socket: Reader): void {
    const owed = this.#owed.get(socket) ?? { bytes: 0, written: Number.NEGATIVE_INFINITY };
    this.#owed.set(socket, owed);
    this.#all.used += socket.writableLength - owed.bytes;
    owed.bytes = socket.writableLength;
    this.#lookLater();
  }

  /** Records that the connection's buffer has drained, or that it has closed. */
  taken(socket: Reader): void {
    this.#all.used -= this.#owed.get(socket)?.bytes ?? 0;
    this.#owed.delete(socket);
  }

  /** Returns a connection's unsent bytes, or Infinity if it has exceeded its share. */
  of(socket: Reader): number {
    const { writableLength } = socket;
    const isTooMuch = this.#owed.has(socket) && writableLength > this.#all.share;
    return isTooMuch ? Number.POSITIVE_INFINITY : writableLength;
  }

  /** Schedules the next check, as long as any connection has unsent data. */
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
