/**
 * Backpressure on the writes of an ordered connection. A read must not observe a later write
 * (guarantee C5), so applying a write forces the member to build the responses to all earlier reads,
 * whether or not the client consumes them. A write is therefore proposed only once memory has been
 * reserved for those responses. Until then it waits here, and the reads run at the client's pace.
 *
 * The connection calls `add` for each write, `onCompleted` and `onReleased` for each of its slots,
 * `proposeReady` after each flush, and `proposeAll` when it closes.
 */
import { Fifo } from '../../../common/lib/collections/queue.js';
import { ATTACHMENT_UNSENT_BYTES_MAX } from '../../../common/model/limits.js';
import { PENDING_REQUEST_BYTES } from '../limits.js';

/** The part of a connection's slot that backpressure uses. */
export interface ReservableSlot {
  readonly isDone: boolean;
  readonly isReleased: boolean;
  /** The size of the response, once there is one. */
  readonly bytes: number;
  /** The memory reserved for the response. Undefined unless a later write has required it. */
  reservedBytes: number | undefined;
}

export interface WaitingWrite<Slot> {
  readonly slot: Slot;
  readonly bodyBytes: number;
  /** Predicts the size of the response to an earlier request. It is 0 except for a read. */
  readonly predictBytes: (earlierSlot: Slot) => number;
  readonly propose: () => void;
}

interface ConnectionMemory {
  /** Charges the client, or releases memory if `bytes` is negative. */
  charge(bytes: number): void;
  /** Returns whether the client is within its share of the memory for clients. */
  isWithinShare(): boolean;
}

export class WriteBackpressure<Slot extends ReservableSlot> {
  /** The connection's unreleased slots, oldest first. The first `#reservedCount` are reserved. */
  readonly #slots: Pick<Fifo<Slot>, 'at'>;
  readonly #memory: ConnectionMemory;
  readonly #waiting = new Fifo<WaitingWrite<Slot>>();
  #reservedCount = 0;
  #reservedBytes = 0;
  /** Any read may return the data of this write, which the state does not have yet. */
  #largestProposed: { readonly slot: Slot; readonly bodyBytes: number } | undefined;

  constructor(slots: Pick<Fifo<Slot>, 'at'>, memory: ConnectionMemory) {
    this.#slots = slots;
    this.#memory = memory;
  }

  get hasWaitingWrites(): boolean {
    return this.#waiting.length > 0;
  }

  /** True if the responses have outgrown their predictions, and the client's share of memory. */
  get isExhausted(): boolean {
    return this.#reservedBytes > ATTACHMENT_UNSENT_BYTES_MAX && !this.#memory.isWithinShare();
  }

  /** Proposes a write now or later, in the order of the calls. */
  add(write: WaitingWrite<Slot>, hasPendingReads: boolean): void {
    if (!this.hasWaitingWrites && (!hasPendingReads || this.#reserveBefore(write)))
      return this.#propose(write);
    this.#waiting.push(write);
    this.#memory.charge(write.bodyBytes + PENDING_REQUEST_BYTES);
  }

  /** Proposes the waiting writes whose earlier responses fit now. Returns whether there were any. */
  proposeReady(): boolean {
    const { length } = this.#waiting;
    while (this.hasWaitingWrites && this.#reserveBefore(this.#waiting.peek()!)) this.#proposeNext();
    return this.#waiting.length < length;
  }

  /** The reads of a closed connection never run, and closing its session must still take effect. */
  proposeAll(): void {
    while (this.hasWaitingWrites) this.#proposeNext();
  }

  /** Replaces the prediction with the size of the response. */
  onCompleted(slot: Slot): void {
    if (slot.reservedBytes !== undefined) this.#setReservation(slot, slot.bytes);
  }

  onReleased(slot: Slot): void {
    if (slot.reservedBytes === undefined) return;
    this.#setReservation(slot, 0);
    this.#reservedCount--;
  }

  /** Reserves as many of the responses before a write as fit. Returns true if all are reserved. */
  #reserveBefore({ slot: writeSlot, predictBytes }: WaitingWrite<Slot>): boolean {
    if (writeSlot.isReleased || writeSlot.reservedBytes !== undefined) return true;
    for (;;) {
      const slot = this.#slots.at(this.#reservedCount)!;
      if (slot === writeSlot) return true;
      const bytes = slot.isDone ? slot.bytes : this.#allowForOwnWrites(predictBytes(slot));
      const fits = this.#reservedBytes + bytes <= ATTACHMENT_UNSENT_BYTES_MAX;
      if (bytes > 0 && !(fits && this.#memory.isWithinShare())) return false;
      this.#setReservation(slot, bytes);
      this.#reservedCount++;
    }
  }

  #allowForOwnWrites(predictedBytes: number): number {
    return predictedBytes === 0 ? 0 : Math.max(predictedBytes, this.#unappliedBytes);
  }

  get #unappliedBytes(): number {
    return this.#largestProposed?.slot.isDone === false ? this.#largestProposed.bodyBytes : 0;
  }

  #setReservation(slot: Slot, bytes: number): void {
    const change = bytes - (slot.reservedBytes ?? 0);
    slot.reservedBytes = bytes;
    this.#reservedBytes += change;
    this.#memory.charge(change);
  }

  #proposeNext(): void {
    const write = this.#waiting.shift()!;
    this.#memory.charge(-write.bodyBytes - PENDING_REQUEST_BYTES);
    this.#propose(write);
  }

  #propose({ slot, bodyBytes, propose }: WaitingWrite<Slot>): void {
    if (bodyBytes >= this.#unappliedBytes) this.#largestProposed = { slot, bodyBytes };
    propose();
  }
}
