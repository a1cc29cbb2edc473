/**
 * Slow client detection. It counts a listener's unsent bytes against the member's total send
 * buffer. A connection's allowance shrinks as that buffer fills up; a connection that exceeds its
 * allowance while its client reads almost nothing is disconnected.
 *
 * Invariant: a destroyed connection is not retained beyond the next check, whether or not it was
 * untracked. A response can end after its socket has closed.
 */

import type { Socket } from 'node:net';
import type { SharedBudget } from '../common/admission/fair-share.js';
import type { Time } from '../common/lib/environment.js';
import { READ_BYTES_MIN } from '../common/model/limits.js';

/** The interval between checks for slow clients. */
const CHECK_INTERVAL_MS = 2_500;

/** The parts of a connection that the slow-client monitor uses. */
export interface MonitoredConnection
  extends Pick<Socket, 'writableLength' | 'bytesWritten' | 'destroyed'> {
  destroy(): unknown;
}

interface SendState {
  bytes: number;
  /** The socket's `bytesWritten` at the last check. */
  lastBytesWritten: number;
}

export class SlowClientMonitor {
  readonly #memberBudget: SharedBudget;
  readonly #time: Time;
  /** The connections that have unsent data. */
  readonly #pending = new Map<MonitoredConnection, SendState>();
  #isCheckScheduled = false;

  constructor(memberBudget: SharedBudget, time: Time) {
    this.#memberBudget = memberBudget;
    this.#time = time;
  }

  /** Records that a write to the connection was buffered instead of sent immediately. */
  track(socket: MonitoredConnection): void {
    if (socket.destroyed) return this.untrack(socket);
    const state = this.#pending.getOrInsertComputed(socket, () => ({
      bytes: 0,
      lastBytesWritten: Number.NEGATIVE_INFINITY,
    }));
    this.#memberBudget.add(undefined, socket.writableLength - state.bytes);
    state.bytes = socket.writableLength;
    this.#scheduleCheck();
  }

  /** Records that the connection's buffer has drained, or that it has closed. */
  untrack(socket: MonitoredConnection): void {
    this.#memberBudget.add(undefined, -(this.#pending.get(socket)?.bytes ?? 0));
    this.#pending.delete(socket);
  }

  /** Returns a connection's unsent bytes, or Infinity if it has exceeded its share. */
  getUnsentBytes(socket: MonitoredConnection): number {
    const { writableLength } = socket;
    const isOverShare = this.#pending.has(socket) && writableLength > this.#memberBudget.share;
    return isOverShare ? Number.POSITIVE_INFINITY : writableLength;
  }

  /** Schedules the next check, as long as any connection has unsent data. */
  #scheduleCheck(): void {
    if (this.#isCheckScheduled || this.#pending.size === 0) return;
    this.#isCheckScheduled = true;
    this.#time.after(CHECK_INTERVAL_MS, () => {
      this.#isCheckScheduled = false;
      this.#evictSlowClients();
      this.#scheduleCheck();
    });
  }

  #evictSlowClients(): void {
    for (const [socket, state] of this.#pending) {
      const { bytesWritten } = socket;
      const isReading = bytesWritten - state.lastBytesWritten >= READ_BYTES_MIN;
      state.lastBytesWritten = bytesWritten;
      const { share, queuedCount } = this.#memberBudget;
      if (!isReading && (queuedCount > 0 || state.bytes >= share)) socket.destroy();
      if (socket.destroyed) this.untrack(socket);
    }
  }
}
