/**
 * The sending side of a streaming gRPC call, with backpressure. It counts the bytes that the kernel
 * has not accepted yet, signals when the buffer has drained, and ends the call exactly once with a
 * status. An optional preface (already encoded fields) is prepended to the first message.
 */
import type { RollcallError } from '../../common/model/errors.js';
import { ATTACHMENT_UNSENT_BYTES_MAX, SEND_BYTES_GUARANTEED } from '../../common/model/limits.js';
import { getSendBudget, type SendBudget } from '../send-budget.js';
import { type CallStatus, toCallStatus } from './error-status.js';

export interface WritableCall {
  readonly connection: object;
  write(bytes: Buffer, done: () => void): boolean;
  end(): void;
  emit(event: 'error', status: CallStatus): unknown;
  once(event: 'close', listener: () => void): unknown;
}

const measureSmall = (): number => 0;

export class StreamWriter {
  readonly #call: WritableCall;
  readonly #onDrained: () => void;
  readonly #sendBudget: SendBudget;
  /** Encoded fields to prepend to the first message. */
  #preface: Buffer | undefined;
  #unsentBytes = 0;
  /** The sizes of the large messages among them, by the functions that release them. */
  #sharedWrites: Map<() => void, number> | undefined;
  /** Whether a producer has seen the buffer full and is waiting for `onDrained`. */
  #isFull = false;
  #isEnded = false;
  #isClosed = false;
  /** Counts completed writes, to distinguish a slow client from one that is not reading at all. */
  completedWrites = 0;

  constructor(call: WritableCall, onDrained: () => void, preface?: Buffer) {
    this.#call = call;
    this.#preface = preface;
    this.#onDrained = onDrained;
    this.#sendBudget = getSendBudget(call.connection);
    call.once('close', () => this.#close());
  }

  write(message: Buffer): void {
    if (this.#isEnded) return;
    const bytes = this.#preface === undefined ? message : Buffer.concat([this.#preface, message]);
    this.#preface = undefined;
    this.#unsentBytes += bytes.length;
    const release = this.#isClosed ? undefined : this.#reserve(bytes);
    this.#call.write(bytes, () => this.#onWritten(bytes.length, release));
  }

  /** Only a large message is worth looking up among those of other streams. */
  #reserve(message: Buffer): (() => void) | undefined {
    if (message.length <= SEND_BYTES_GUARANTEED)
      return void this.#sendBudget.reserve(message.length);
    const release = this.#sendBudget.reserveShared(message);
    this.#sharedWrites ??= new Map();
    this.#sharedWrites.set(release, message.length);
    return release;
  }

  unsentBytes(): number {
    if (this.#unsentBytes > ATTACHMENT_UNSENT_BYTES_MAX) this.#isFull = true;
    return this.#unsentBytes;
  }

  /**
   * Returns the stream's unsent bytes, for backpressure. If the send buffer that all streams of the
   * connection share is full, returns a value above the per-stream limit so that producers pause.
   * `measureNext` returns the size of the next write.
   */
  backpressureBytes(measureNext = measureSmall): number {
    const streamBytes = this.unsentBytes();
    if (this.#isClosed) return streamBytes;
    if (this.#sendBudget.isFull) this.#sendBudget.wait(this.#onDrained);
    else if (!this.#sendBudget.waitIfTooLarge(measureNext, this.#onDrained)) return streamBytes;
    return Math.max(streamBytes, ATTACHMENT_UNSENT_BYTES_MAX + 1);
  }

  /**
   * Returns whether more can be written. If not, `onDrained` is called once there is capacity
   * again.
   */
  hasCapacity(measureNext?: () => number): boolean {
    return this.backpressureBytes(measureNext) <= ATTACHMENT_UNSENT_BYTES_MAX;
  }

  end(): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#call.end();
  }

  fail(error: RollcallError): void {
    if (this.#isEnded) return;
    this.#isEnded = true;
    this.#call.emit('error', toCallStatus(error));
  }

  #onWritten(length: number, release: (() => void) | undefined): void {
    this.#unsentBytes -= length;
    this.completedWrites++;
    if (release !== undefined && this.#sharedWrites?.delete(release)) release();
    else if (!this.#isClosed) this.#sendBudget.release(length);
    if (!this.#isFull || this.#unsentBytes > ATTACHMENT_UNSENT_BYTES_MAX / 2) return;
    this.#isFull = false;
    this.#onDrained();
  }

  /**
   * Returns this stream's unsent bytes to the connection's send budget, since they will never be
   * sent.
   */
  #close(): void {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#sendBudget.cancelWait(this.#onDrained);
    let ownBytes = this.#unsentBytes;
    for (const [release, length] of this.#sharedWrites ?? []) {
      ownBytes -= length;
      release();
    }
    this.#sharedWrites = undefined;
    this.#sendBudget.release(ownBytes);
  }
}
