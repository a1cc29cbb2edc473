/**
 * Send budget (backpressure) of one connection. It counts the unsent bytes of all calls on it,
 * since a client may open thousands of calls and read none. As the count passes its limits, streams
 * pause first, then reads, then all other requests. They resume in FIFO order.
 */

import { SharedBudget } from '../common/admission/fair-share.js';
import { CONNECTION_UNSENT_BYTES_MAX, SEND_BYTES_GUARANTEED } from '../common/model/limits.js';
import { MAX_MEMORY_BUDGETS } from '../common/model/memory-budgets.js';

export class SendBudget {
  readonly #memberBudget: SharedBudget;
  /**
   * The client's quota key. It is empty until the client is authorized, so all unauthorized
   * connections share one quota.
   */
  #quotaKey = '';
  #unsentBytes = 0;
  /** The part of `#unsentBytes` that is in shared messages. */
  #sharedBytes = 0;
  #waiting = new Set<() => void>();
  readonly #closeListeners: (() => void)[] = [];

  /** @param memberBudget The count of unsent bytes across all connections of the member. */
  constructor(memberBudget: SharedBudget) {
    this.#memberBudget = memberBudget;
  }

  /**
   * The connection's current limit. It shrinks when the member's total of unsent bytes is high, and
   * the client's other connections count against it.
   */
  get #limit(): number {
    const otherConnectionBytes = Math.max(
      0,
      this.#memberBudget.getUsedBy(this.#quotaKey) - this.#unsentBytes,
    );
    return Math.min(
      CONNECTION_UNSENT_BYTES_MAX,
      Math.max(0, this.#memberBudget.share - otherConnectionBytes),
    );
  }

  /**
   * Assigns the connection to a client's quota, so that opening more connections does not increase
   * the client's budget.
   */
  assignQuotaKey(quotaKey: string): void {
    const ownBytes = this.#unsentBytes - this.#sharedBytes;
    this.#memberBudget.add(this.#quotaKey, -ownBytes);
    this.#quotaKey = quotaKey;
    this.#memberBudget.add(quotaKey, ownBytes);
  }

  /**
   * Whether streaming calls must pause because the connection has too many unsent bytes. They catch
   * up from the event history later.
   */
  get isFull(): boolean {
    return this.#unsentBytes > this.#limit;
  }

  /**
   * Whether unary reads must pause because the connection has too many unsent bytes. Their limit is
   * twice that of streams, so that stalled streams do not block reads.
   */
  get isFullForReads(): boolean {
    return this.#unsentBytes > 2 * this.#limit;
  }

  /**
   * Whether all unary calls, including heartbeats and writes, must pause because the connection has
   * too many unsent bytes. This limit is the highest, so that stalled streams and reads do not
   * block them.
   */
  get isOverfull(): boolean {
    return this.#unsentBytes > 3 * this.#limit;
  }

  /** Whether the client's connections together hold their share of the member's budget. */
  get isOverShare(): boolean {
    return !this.#memberBudget.isWithinShare(this.#quotaKey);
  }

  /**
   * Returns true if the next message must wait for the client's share, and then calls `wake` later.
   * Otherwise each of a thousand connections could hold one message of a megabyte.
   */
  waitIfTooLarge(measureNext: () => number, wake: () => void): boolean {
    if (!this.isOverShare || measureNext() <= SEND_BYTES_GUARANTEED) return false;
    this.#memberBudget.waitForShare(this.#quotaKey, wake);
    return true;
  }

  get isEmpty(): boolean {
    return this.#unsentBytes === 0;
  }

  reserve(bytes: number): void {
    this.#unsentBytes += bytes;
    this.#memberBudget.add(this.#quotaKey, bytes);
  }

  release(bytes: number): void {
    this.#memberBudget.add(this.#quotaKey, -bytes);
    this.#onSent(bytes);
  }

  /**
   * Like `reserve`, for a message that other streams may be sending too, such as a watch event. It
   * counts for each connection, but once for the member. Returns a function that releases it.
   */
  reserveShared(message: Uint8Array): () => void {
    const { length } = message;
    this.#memberBudget.retain(message, this.#quotaKey, length);
    this.#unsentBytes += length;
    this.#sharedBytes += length;
    return () => {
      this.#memberBudget.release(message);
      this.#sharedBytes -= length;
      this.#onSent(length);
    };
  }

  #onSent(bytes: number): void {
    this.#unsentBytes -= bytes;
    if (bytes > SEND_BYTES_GUARANTEED) this.#memberBudget.wakeWaiters();
    if (this.#waiting.size === 0 || this.#unsentBytes > this.#limit / 2) return;
    const waiters = this.#waiting;
    this.#waiting = new Set();
    for (const wake of waiters) wake();
  }

  wait(wake: () => void): void {
    this.#waiting.add(wake);
  }

  cancelWait(wake: () => void): void {
    this.#waiting.delete(wake);
    this.#memberBudget.cancelWait(wake);
  }

  /** Registers a listener that is called when the connection closes. */
  onClose(listener: () => void): void {
    this.#closeListeners.push(listener);
  }

  close(): void {
    for (const listener of this.#closeListeners.splice(0)) listener();
  }
}

const budgets = new WeakMap<object, SendBudget>();

/**
 * Returns a connection's send budget, creating it on first use. `memberBudget` is used only on
 * creation.
 */
export function getSendBudget(
  connection: object,
  memberBudget = new SharedBudget(MAX_MEMORY_BUDGETS.sendBuffers),
): SendBudget {
  return budgets.getOrInsertComputed(connection, () => new SendBudget(memberBudget));
}
