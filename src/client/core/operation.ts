/**
 * Operations on a session stream: the request message, the response parser and the waiting caller.
 * Messages are built once and resent unchanged. A caller may give up early (deadline or abort), but
 * a write that already has a sequence number is still resolved, because sequence numbers must have
 * no gaps.
 */
import type { OperationResponse, StreamOperation } from '../../common/gen/index.js';
import type { Outgoing } from '../../common/rpc/message-types.js';
import { TIMEOUT_MS_DEFAULT } from '../limits.js';

export type OperationBody = Outgoing<
  Omit<
    StreamOperation,
    'id' | 'seq' | 'timeoutMs' | 'proposalTimeoutMs' | 'excludesUpload' | 'operation'
  >
>;

/** The wire message of an operation. `id` and `seq` are filled in when it is sent. */
export type OperationMessage = {
  id: number;
  seq: number;
  timeoutMs: number;
  proposalTimeoutMs?: number;
  excludesUpload?: boolean;
} & OperationBody;

export interface OperationPlan<T> {
  readonly message: OperationMessage;
  /**
   * True for a session write, which has a sequence number and is applied exactly once even if it is
   * resent.
   */
  readonly isWrite: boolean;
  /**
   * True for a write outside any session. It is not deduplicated, so a retry may find that it was
   * already applied.
   */
  readonly isSessionlessWrite?: boolean | undefined;
  /**
   * True for a write that removes what the session no longer wants. It keeps its place in the queue
   * while the cluster is unreachable or rejects the client's credentials.
   */
  readonly isCleanup?: boolean;
  /** Approximate size of the encoded message. */
  readonly bytes: number;
  /** Parses the response. Throws a RollcallError if it is not of the expected kind. */
  readonly parseResponse: (response: OperationResponse) => T;
}

/**
 * An item with a deadline, stored in an intrusive linked list. The list owns the link fields, which
 * are undefined while the item is not in a list.
 */
export interface DeadlineEntry {
  readonly timeoutMs: number;
  dueMs: number;
  list: DeadlineList | undefined;
  previous: DeadlineEntry | undefined;
  next: DeadlineEntry | undefined;
}

export interface DeadlineList {
  first: DeadlineEntry | undefined;
  last: DeadlineEntry | undefined;
}

export class Operation<T = unknown> implements DeadlineEntry {
  message: OperationMessage;
  isWrite: boolean;
  isSessionlessWrite: boolean;
  /** True for a sessionless write that must not be resent once it may have been applied. */
  isAtMostOnce = false;
  readonly isCleanup: boolean;
  readonly bytes: number;
  readonly timeoutMs: number;
  /** True if the application has set no timeout, so that a slow transfer extends the deadline. */
  readonly hasDefaultTimeout: boolean;
  readonly parseResponse: (response: OperationResponse) => T;
  /** Position of the operation in its connection's call order. */
  order = 0;
  /** True once the operation needs no further sending or response. */
  isDone = false;
  /** True if the operation was sent on the current stream. */
  isSent = false;
  /** True if the operation was ever sent on any stream, so it may have been applied. */
  wasSent = false;
  /** True if the operation was sent more than once, so a response may not cover every attempt. */
  wasResent = false;
  /** Time at which the operation was last sent. */
  sentAtMs = 0;
  /** Number of operations that were in flight when this one was last sent. */
  inFlightAtSend = 1;
  /** True if the operation was sent on a stream that ended before the response arrived. */
  wasLost = false;
  /** Number of times that a member rejected the operation with a retryable error. */
  rejectionCount = 0;
  /** Number of times that a stream broke while this was the only operation in flight. */
  streamBreakCount = 0;
  startedAtMs = 0;
  dueMs = 0;
  list: DeadlineList | undefined;
  previous: DeadlineEntry | undefined;
  next: DeadlineEntry | undefined;
  #resolve: ((value: T) => void) | undefined;
  #reject: ((error: unknown) => void) | undefined;
  #onSettled: (() => void) | undefined;

  constructor(
    plan: OperationPlan<T>,
    timeoutMs: number | undefined,
    defaultMs = TIMEOUT_MS_DEFAULT,
  ) {
    this.message = plan.message;
    this.isWrite = plan.isWrite;
    this.isSessionlessWrite = plan.isSessionlessWrite === true;
    this.isCleanup = plan.isCleanup === true;
    this.bytes = plan.bytes;
    this.parseResponse = plan.parseResponse;
    this.hasDefaultTimeout = timeoutMs === undefined;
    this.timeoutMs = timeoutMs === undefined ? defaultMs : timeoutMs;
  }

  /** Creates the promise for the operation's result. Must be called only once. */
  createPromise(): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** True while the caller is still waiting for the result. */
  get isAwaited(): boolean {
    return this.#resolve !== undefined;
  }

  /** Sets a callback to run when the caller's promise settles. */
  onSettled(callback: () => void): void {
    this.#onSettled = callback;
  }

  complete(response: OperationResponse): void {
    const resolve = this.#resolve;
    if (resolve === undefined) return;
    let value: T;
    try {
      value = this.parseResponse(response);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.#clearCallbacks();
    resolve(value);
  }

  fail(error: unknown): void {
    const reject = this.#reject;
    this.#clearCallbacks();
    reject?.(error);
  }

  /** The outcome to report if the operation fails now: `unknown` if it may have been applied. */
  get outcome(): 'not-applied' | 'unknown' {
    return (this.isWrite || this.isSessionlessWrite) && this.wasSent ? 'unknown' : 'not-applied';
  }

  /**
   * Removes the sequence number from a copy of the message. A stream may still have the original in
   * its send buffer, and a member would apply it outside the session if it had no number.
   */
  clearSeq(): void {
    this.message = { ...this.message, seq: 0 };
  }

  /** Turns a session write that has no sequence number into one that needs no session. */
  convertToSessionless(): void {
    this.isWrite = false;
    this.isSessionlessWrite = true;
    this.isAtMostOnce = true;
  }

  /** Turns an abandoned write into a no-op that only consumes its sequence number. */
  convertToSkip(): void {
    if (this.message.skip === true) return;
    this.message = { id: 0, seq: this.message.seq, timeoutMs: 0, skip: true };
    this.streamBreakCount = 0;
  }

  #clearCallbacks(): void {
    this.#onSettled?.();
    this.#onSettled = undefined;
    this.#resolve = undefined;
    this.#reject = undefined;
  }
}
