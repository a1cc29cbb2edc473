/**
 * Writes a ZooKeeper connection's output with backpressure. Large chunks, such as a node's data
 * that all its watchers read, wait in a queue by reference and count once for the member. They are
 * written in pieces, because TLS copies each write, and only progress distinguishes a slow client
 * from a stalled one.
 */

import type { Socket } from 'node:net';
import type { SharedBudget } from '../../common/admission/fair-share.js';
import { Fifo } from '../../common/lib/collections/queue.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import { SEND_BYTES_GUARANTEED } from '../../common/model/limits.js';
import { SendBudget } from '../send-budget.js';
import type { MonitoredConnection, SlowClientMonitor } from '../slow-clients.js';

/** Size of a write without TLS, which references its chunk instead of copying it. */
const PLAINTEXT_PIECE_BYTES = 64 * 1024;
/** Retry interval under backpressure. Other protocols free send buffers without a notification. */
const RETRY_MS = 1_000;

export interface SocketWriterDeps {
  readonly memberBudget: SharedBudget;
  readonly slowClients: SlowClientMonitor;
  readonly time: Pick<Time, 'after'>;
}

export class SocketWriter implements MonitoredConnection {
  readonly budget: SendBudget;
  readonly #socket: Socket;
  readonly #deps: SocketWriterDeps;
  readonly #onDrain: () => void;
  readonly #queue = new Fifo<{ rest: Uint8Array; readonly release: () => void }>();
  /** The bytes in the queue that the socket does not have yet. */
  #queuedBytes = 0;
  /** The bytes in the socket's buffer that belong to a chunk in the queue. */
  #referencedBytes = 0;
  #isEnding = false;
  #cancelRetry: Cancel | undefined;

  /** `onDrain` is called when more can be written, never from inside another method. */
  constructor(socket: Socket, deps: SocketWriterDeps, onDrain: () => void) {
    this.budget = new SendBudget(deps.memberBudget);
    this.#socket = socket;
    this.#deps = deps;
    this.#onDrain = onDrain;
    // With `_writev`, Node.js merges buffered writes into one TLS record. See `takeAllForTls`.
    if ('encrypted' in socket) Object.assign(socket, { _writev: undefined });
    socket.on('drain', () => this.#queue.length === 0 && this.#onEmpty());
    socket.once('close', () => this.#release());
  }

  /** The unsent bytes that only this connection holds. */
  get writableLength(): number {
    return Math.max(0, this.#socket.writableLength - this.#referencedBytes);
  }

  get bytesWritten(): number {
    return this.#socket.bytesWritten;
  }

  get destroyed(): boolean {
    return this.#socket.destroyed;
  }

  destroy(): void {
    this.#socket.destroy();
  }

  /** `bytes` must not be modified afterwards. */
  write(bytes: Uint8Array): void {
    if (this.#isEnding || this.#socket.destroyed) return;
    if (this.#queue.length === 0 && bytes.length <= SEND_BYTES_GUARANTEED) {
      if (!this.#socket.write(bytes) && !this.#socket.destroyed) this.#deps.slowClients.track(this);
      return;
    }
    this.#queue.push({ rest: bytes, release: this.budget.reserveShared(bytes) });
    this.#queuedBytes += bytes.length;
    if (this.#queue.length === 1) this.#writePiece();
  }

  /**
   * Returns the number of unsent bytes, or Infinity to apply backpressure. That happens if this
   * connection exceeds its share of the send buffers, or if its client does and the next message is
   * large. `measureNext` returns the size of that message.
   */
  unsentBytes(measureNext?: () => number): number {
    if (measureNext !== undefined && this.budget.waitIfTooLarge(measureNext, this.#wake)) {
      this.#cancelRetry ??= this.#deps.time.after(RETRY_MS, this.#wake);
      return Number.POSITIVE_INFINITY;
    }
    return this.#deps.slowClients.getUnsentBytes(this) + this.#referencedBytes + this.#queuedBytes;
  }

  /** Ends the socket after the queue has been written. */
  end(): void {
    this.#isEnding = true;
    if (this.#queue.length === 0) this.#socket.end();
  }

  #writePiece(): void {
    const chunk = this.#queue.peek()!;
    const isCopied = 'encrypted' in this.#socket;
    const piece = chunk.rest.subarray(0, isCopied ? SEND_BYTES_GUARANTEED : PLAINTEXT_PIECE_BYTES);
    chunk.rest = chunk.rest.subarray(piece.length);
    this.#queuedBytes -= piece.length;
    this.#referencedBytes = isCopied ? 0 : piece.length;
    this.#socket.write(piece, (error) => {
      if (error || this.#socket.destroyed) return;
      this.#referencedBytes = 0;
      const written = chunk.rest.length === 0 ? this.#queue.shift() : undefined;
      const isEmpty = this.#queue.length === 0;
      if (!isEmpty) this.#writePiece();
      written?.release();
      if (isEmpty && this.#queue.length === 0) this.#onEmpty();
    });
    if (!this.#socket.destroyed) this.#deps.slowClients.track(this);
  }

  #onEmpty(): void {
    this.#deps.slowClients.untrack(this);
    if (this.#isEnding) this.#socket.end();
    else this.#onDrain();
  }

  readonly #wake = (): void => {
    this.#stopWaiting();
    this.#onDrain();
  };

  #stopWaiting(): void {
    this.budget.cancelWait(this.#wake);
    this.#cancelRetry?.();
    this.#cancelRetry = undefined;
  }

  #release(): void {
    this.#stopWaiting();
    this.#deps.slowClients.untrack(this);
    while (this.#queue.length > 0) this.#queue.shift()!.release();
  }
}
