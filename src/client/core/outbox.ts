/**
 * Queue of a connection's pending operations, in call order. A write gets its sequence number when
 * it is first sent, and only a limited number of such writes may be unresolved at a time. After a
 * reconnect, all unresolved operations are resent in order with the same numbers. A caller stops
 * waiting at its deadline or on abort, but a write with a sequence number stays queued until that
 * number is used. It is resent only as a no-op (guarantee C8).
 *
 * Invariant: `#head` (the oldest unfinished operation) <= `#cursor` (the next one to send).
 */
import type * as wire from '../../common/gen/index.js';
import {
  type FailureOutcome,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { REQUEST_TIMEOUT_MS_MAX, SESSION_WINDOW_SEQS_MAX } from '../../common/model/limits.js';
import { onAbort } from './deadline.js';
import { abortedError, responseLostError, withOutcome } from './errors.js';
import type { DeadlineEntry, DeadlineList, Operation, OperationMessage } from './operation.js';

/**
 * Maximum size of a frame with several operations. A member reads only whole frames, so on a slow
 * link a larger one would delay its first operations, and the next heartbeat.
 */
export const FRAME_BYTES_MAX = 64 * 1024;
export const FRAME_OPERATIONS_MAX = 1024;
/** Maximum number of in-flight requests. A member accepts 20,000. */
const IN_FLIGHT_OPERATIONS_MAX = 8192;
/** Maximum number of calls queued in the client. Further calls fail with OVERLOADED. */
const QUEUE_OPERATIONS_MAX = 100_000;
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/**
 * If a stream breaks this many times with the same single operation in flight, that operation is
 * considered the cause.
 */
export const STREAM_BREAKS_MAX = 3;
/**
 * Extra time by which a read's server-side timeout exceeds the caller's, so that the caller gives
 * up first and the read is not resent.
 */
const READ_TIMEOUT_SLACK_MS = 1_000;
/** Completed operations are removed from the array in batches of this size. */
const COMPACT_THRESHOLD = 4096;

export class Outbox {
  #operations: Operation[] = [];
  #head = 0;
  #cursor = 0;
  #lastOrder = 0;
  #lastId = 0;
  #lastSentId = 0;
  #nextSeq = 1;
  /** The client has received the results of all writes with a lower sequence number. */
  ackedSeq = 1;
  #queuedBytes = 0;
  #lastWriteSent = 0;
  /**
   * Number of operations that completed while an older one was still pending, since completed
   * operations were last removed from the queue.
   */
  #completedOutOfOrder = 0;
  /**
   * Number of operations that must still be sent one at a time, to isolate a request that breaks
   * the stream.
   */
  #serialSendsLeft = 0;
  /**
   * Operations sent on the current stream that have no response yet, by ID. Includes those whose
   * caller has given up.
   */
  readonly #inFlight = new Map<number, Operation>();
  /**
   * Adaptive concurrency limiter. It is reset when the stream changes or the queue becomes empty.
   */
  #limiter = new ConcurrencyLimiter();
  readonly #deadlines = new DeadlineQueue<Operation>();
  /** The registration that was sent with a request to open the session, until that is open. */
  #firstRegistration: Operation | undefined;
  /** When a slow transfer on the stream last made progress. */
  #transferAtMs = Number.NEGATIVE_INFINITY;

  /** Number of operations sent on the current stream that have no response yet. */
  get inFlightCount(): number {
    return this.#inFlight.size;
  }

  /** Number of writes that were sent and are still unresolved. */
  get unresolvedWriteCount(): number {
    return this.#getUnfinished().filter(({ message }) => message.seq > 0).length;
  }

  /** True if the result of every write that has a sequence number was received. */
  get areWritesResolved(): boolean {
    return this.ackedSeq === this.#nextSeq;
  }

  get isEmpty(): boolean {
    return this.#head === this.#operations.length;
  }

  get isFull(): boolean {
    const queuedCount = this.#operations.length - this.#cursor;
    return queuedCount >= QUEUE_OPERATIONS_MAX || this.#queuedBytes > QUEUE_BYTES_MAX;
  }

  get hasUnsent(): boolean {
    this.#skipDone();
    return this.#cursor < this.#operations.length;
  }

  /** True if the next operation to send is a write, which needs a session. */
  get nextIsWrite(): boolean {
    return this.hasUnsent && this.#operations[this.#cursor]!.isWrite;
  }

  /**
   * Allocates a request ID for a message that is not queued here, such as a watch or session
   * handshake.
   */
  takeId(): number {
    return ++this.#lastId;
  }

  /** Returns true if this outbox has assigned the sequence number, or it is 0. */
  hasAssigned(seq: number): boolean {
    return seq < this.#nextSeq;
  }

  /** Continues the numbering of a resumed session. No write may have a sequence number yet. */
  resumeAfter(lastSeq: number): void {
    this.#nextSeq = lastSeq + 1;
    this.ackedSeq = lastSeq + 1;
  }

  /** True if a request to open the session may have registered an instance. */
  get hasFirstRegistration(): boolean {
    return this.#firstRegistration !== undefined;
  }

  /**
   * Returns the oldest operation if it is a registration, for the request that opens the session.
   * It gets sequence number 1 and stays queued, because the cluster may decline to apply it.
   */
  takeFirstRegistration(): OperationMessage | undefined {
    const operation = this.#operations[this.#head];
    if (operation?.message.register === undefined || !operation.isAwaited) return undefined;
    this.#assignSeq(operation, true);
    operation.wasSent = true;
    this.#firstRegistration = operation;
    return operation.message;
  }

  /** Settles the first registration with `response`. Without one, it is sent like any write. */
  onSessionOpened(lastSeq: number, response: wire.OperationResponse | undefined): void {
    const operation = this.#firstRegistration;
    if (operation === undefined) return;
    this.#firstRegistration = undefined;
    if (response !== undefined) this.settle(operation, response);
    else if (lastSeq === 0) this.#withdrawFirstRegistration(operation);
  }

  /** Records that the latest request to open the session was certainly not applied. */
  onOpenRejected(): void {
    if (this.#firstRegistration?.wasLost === false)
      this.#withdrawFirstRegistration(this.#firstRegistration);
  }

  /** Takes back the sequence number, so that the registration is not sent if it is abandoned. */
  #withdrawFirstRegistration(operation: Operation): void {
    this.#firstRegistration = undefined;
    this.#nextSeq = 1;
    operation.clearSeq();
    operation.wasSent = operation.wasLost;
    if (!operation.isAwaited) this.finish(operation);
  }

  /** Queues an operation and returns its deadline. */
  add(operation: Operation, nowMs: number, signal?: AbortSignal | undefined): number {
    this.push(operation);
    operation.startedAtMs = nowMs;
    if (signal !== undefined) {
      const onAborted = (): void => this.giveUp(operation, abortedError(signal, operation.outcome));
      operation.onSettled(onAbort(signal, onAborted));
    }
    return this.#deadlines.add(operation, nowMs);
  }

  push(operation: Operation): void {
    operation.order = ++this.#lastOrder;
    this.#queuedBytes += operation.bytes;
    this.#operations.push(operation);
  }

  /** Returns true if `takeFrame` would return at least one message. */
  hasNext(canWrite: boolean): boolean {
    if (!this.#canSendNext) return false;
    const operation = this.#operations[this.#cursor]!;
    return !operation.isWrite || (canWrite && this.#hasSeqFor(operation));
  }

  /**
   * Takes the messages for the next frame. Returns none if nothing is queued or may be sent now.
   * `canWrite` is true if a session is attached.
   */
  takeFrame(options: { nowMs: number; canWrite: boolean }): OperationMessage[] {
    const messages: OperationMessage[] = [];
    let bytes = 0;
    while (this.#canSendNext) {
      const operation = this.#operations[this.#cursor]!;
      bytes += operation.bytes;
      if (messages.length > 0 && bytes > FRAME_BYTES_MAX) break;
      if (operation.isWrite && !this.#assignSeq(operation, options.canWrite)) break;
      this.#markSent(operation, options.nowMs);
      messages.push(operation.message);
      if (messages.length === FRAME_OPERATIONS_MAX) break;
    }
    return messages;
  }

  /**
   * Returns the in-flight operation that a response belongs to, or undefined if the response is to
   * an earlier attempt.
   */
  takeInFlight(id: number, nowMs: number): Operation | undefined {
    const operation = this.#inFlight.get(id);
    if (operation === undefined) return undefined;
    this.#limiter.recordResponse(operation, nowMs);
    this.#inFlight.delete(id);
    if (this.#serialSendsLeft > 0) this.#serialSendsLeft--;
    return operation;
  }

  /**
   * Records that a message broke the stream. In-flight operations are then resent one at a time to
   * isolate the cause. Returns an operation once it has repeatedly broken the stream on its own.
   */
  isolatePoisonOperation(): Operation | undefined {
    const operationsToResend = [...this.#inFlight.values()].filter(isUnfinished);
    this.#serialSendsLeft = Math.max(this.#serialSendsLeft, operationsToResend.length);
    if (this.#inFlight.size !== 1) return undefined;
    const [operation] = this.#inFlight.values();
    operation!.streamBreakCount++;
    return operation!.streamBreakCount < STREAM_BREAKS_MAX ? undefined : operation;
  }

  finish(operation: Operation): void {
    operation.isDone = true;
    this.#advanceHead();
    if (operation.order > (this.#operations[this.#head]?.order ?? Number.POSITIVE_INFINITY)) {
      this.#completedOutOfOrder++;
      if (this.#completedOutOfOrder >= COMPACT_THRESHOLD) this.#sweep();
    }
  }

  /** Schedules this operation and all later unresolved ones to be resent. */
  rewindTo(operation: Operation): void {
    this.#rewindCursor(this.#indexOf(operation));
  }

  /** Schedules all unresolved operations to be resent on a new stream. */
  rewind(): void {
    if (this.#firstRegistration !== undefined) this.#firstRegistration.wasLost = true;
    this.#rewindCursor(this.#head);
    this.#inFlight.clear();
    this.#limiter = new ConcurrencyLimiter();
    this.#lastWriteSent = 0;
  }

  /** Moves the cursor back, and fails the writes in flight that a resend could apply twice. */
  #rewindCursor(position: number): void {
    const operations = this.#operations.slice(position, this.#cursor);
    for (const operation of operations) this.#markUnsent(operation);
    this.#cursor = Math.min(this.#cursor, position);
    for (const operation of operations)
      if (operation.isAtMostOnce && operation.wasLost && !operation.isDone)
        this.fail(operation, responseLostError());
  }

  /**
   * Returns true if the operation can be resent in its original position. A read or a sessionless
   * write can only if no later write has been sent.
   */
  canResendInOrder(operation: Operation): boolean {
    return operation.isWrite || this.#lastWriteSent <= operation.order;
  }

  /**
   * Removes and returns all unresolved writes that have a sequence number, and resets the
   * numbering. Called when their session has ended.
   */
  takeSequencedWrites(): Operation[] {
    const sequencedWrites = this.#getUnfinished().filter(({ message }) => message.seq > 0);
    for (const operation of sequencedWrites) {
      operation.isDone = true;
      this.#inFlight.delete(operation.message.id);
      operation.clearSeq();
    }
    this.#advanceHead();
    this.#nextSeq = 1;
    this.ackedSeq = 1;
    return sequencedWrites;
  }

  nextDueMs(): number {
    return this.#deadlines.nextDueMs();
  }

  expire(nowMs: number, createError: (operation: Operation) => RollcallError): void {
    for (const operation of this.#deadlines.takeDue(nowMs))
      if (!this.#extendDeadline(operation, nowMs)) this.giveUp(operation, createError(operation));
  }

  /** True if the latest operation that was sent is a large write whose caller has given up. */
  get isLastWriteAbandoned(): boolean {
    const operation = this.#inFlight.get(this.#lastSentId);
    if (operation === undefined || operation.isAwaited || operation.message.skip) return false;
    return (operation.isWrite || operation.isSessionlessWrite) && operation.bytes > FRAME_BYTES_MAX;
  }

  recordSlowTransfer(nowMs: number): void {
    this.#transferAtMs = nowMs;
  }

  /** Returns whether a slow transfer has made progress in the last `periodMs`. */
  hasTransferredWithin(periodMs: number, nowMs: number): boolean {
    return nowMs - this.#transferAtMs < periodMs;
  }

  /**
   * Restarts a default timeout while a slow transfer delays the stream, because no fixed time suits
   * every size and link. Returns false if the deadline stays.
   */
  #extendDeadline(operation: Operation, nowMs: number): boolean {
    const { hasDefaultTimeout, isAwaited, startedAtMs, timeoutMs } = operation;
    if (!hasDefaultTimeout || !isAwaited || !this.hasTransferredWithin(timeoutMs, nowMs))
      return false;
    if (nowMs + timeoutMs > startedAtMs + REQUEST_TIMEOUT_MS_MAX) return false;
    this.#deadlines.remove(operation);
    this.#deadlines.add(operation, nowMs);
    return true;
  }

  /**
   * Load shedding: fails the next queued calls if they would miss their deadline anyway, so that
   * later calls that still have time can succeed.
   */
  shedLateOperations(nowMs: number, createError: (operation: Operation) => RollcallError): void {
    const isLate = (operation: Operation): boolean =>
      this.#limiter.isTooLate(operation, nowMs, this.#inFlight.size);
    while (this.#canSendNext) {
      const operation = this.#operations[this.#cursor]!;
      if (operation.message.seq > 0 || !isLate(operation) || isLate(this.#operations.at(-1)!))
        return;
      if (this.#extendDeadline(operation, nowMs)) return;
      this.giveUp(operation, createError(operation));
    }
  }

  /**
   * Fails the caller's promise. A write that already has a sequence number stays queued until it is
   * resolved.
   */
  giveUp(operation: Operation, error: RollcallError): void {
    this.#deadlines.remove(operation);
    operation.fail(error);
    if (!operation.isWrite || operation.message.seq === 0) this.finish(operation);
  }

  /** Fails all calls except cleanup writes, which end with their session. */
  giveUpAll(errorFactory: ErrorFactory): void {
    const getError = memoizeByOutcome(errorFactory);
    for (const operation of this.#getUnfinished())
      if (!operation.isCleanup) this.giveUp(operation, getError(operation.outcome));
  }

  settle(operation: Operation, response: wire.OperationResponse): void {
    this.#deadlines.remove(operation);
    operation.complete(response);
    this.finish(operation);
  }

  /**
   * Fails an operation. If an earlier attempt of a sessionless write or of the first registration
   * was lost, the outcome is `unknown`, because that attempt may have been applied.
   */
  fail(operation: Operation, error: RollcallError): void {
    this.#deadlines.remove(operation);
    const isUnknown =
      operation.wasLost && (operation.isSessionlessWrite || operation === this.#firstRegistration);
    operation.fail(isUnknown ? withOutcome(error, 'unknown') : error);
    this.finish(operation);
  }

  /** Resends a rejected operation and all later ones, which the member has rejected too. */
  resend(operation: Operation): void {
    if (!operation.isAwaited && !operation.isWrite) return this.finish(operation);
    operation.rejectionCount++;
    this.rewindTo(operation);
  }

  /**
   * Fails an operation and ensures that it is never resent. A write that has a sequence number is
   * replaced by a no-op with that number. Returns false if the operation already was such a no-op.
   */
  discard(operation: Operation, error: RollcallError): boolean {
    this.giveUp(operation, error);
    if (operation.isDone) return true;
    if (operation.message.skip === true) return false;
    operation.convertToSkip();
    return true;
  }

  /** Lets the pending writes be sent without a session. None may have a sequence number. */
  convertWritesToSessionless(): void {
    for (const operation of this.#getUnfinished())
      if (operation.isWrite) operation.convertToSessionless();
  }

  /** Fails all pending writes. Called when the session that they need cannot be opened. */
  rejectWrites(error: RollcallError): void {
    for (const operation of this.#getUnfinished())
      if (operation.isWrite) this.fail(operation, error);
  }

  /**
   * Fails queued writes that have no sequence number yet and whose conditions refer to revisions of
   * the previous cluster epoch, because those revisions could match by accident in the new one.
   */
  rejectStaleEpochWrites(error: RollcallError): void {
    for (const operation of this.#getUnfinished())
      if (operation.message.seq === 0 && refersToRevision(operation.message))
        this.fail(operation, withOutcome(error, operation.outcome));
  }

  /**
   * Keeps a write that an ended session has rejected for the next session, unless an earlier attempt
   * may have been applied. The later writes are kept too: none can be applied before it (C5).
   */
  withdrawWritesFrom({ message: { seq }, wasResent }: Operation): void {
    if (wasResent) return;
    for (const operation of this.#getUnfinished()) {
      if (operation.message.seq < seq) continue;
      this.#inFlight.delete(operation.message.id);
      operation.clearSeq();
      operation.wasSent = false;
      if (!operation.isAwaited) this.finish(operation);
    }
  }

  /**
   * Fails all writes that were sent in the lost session, because their outcome can no longer be
   * determined.
   */
  onSessionLost(error: RollcallError): void {
    const expiredError = new RollcallError('SESSION_EXPIRED', messageWithoutCode(error), {
      cause: error,
    });
    this.#failAll(this.takeSequencedWrites(), expiredError);
  }

  endAll(error: RollcallError): void {
    const unfinishedOperations = this.#getUnfinished();
    for (const operation of unfinishedOperations) operation.isDone = true;
    this.#inFlight.clear();
    this.#advanceHead();
    this.#failAll(unfinishedOperations, error);
  }

  #failAll(operations: readonly Operation[], error: RollcallError): void {
    const { code, reason, cause = error } = error;
    const errorFactory = memoizeByOutcome(
      (outcome) => new RollcallError(code, messageWithoutCode(error), { outcome, cause, reason }),
    );
    for (const operation of operations) {
      this.#deadlines.remove(operation);
      operation.fail(errorFactory(operation.outcome));
    }
  }

  #getUnfinished(): Operation[] {
    return this.#operations.slice(this.#head).filter(isUnfinished);
  }

  /** True if there is an unsent operation and the concurrency limits allow sending it. */
  get #canSendNext(): boolean {
    const inFlightMax = this.#serialSendsLeft > 0 ? 1 : IN_FLIGHT_OPERATIONS_MAX;
    const { size } = this.#inFlight;
    if (!this.hasUnsent || size >= inFlightMax) return false;
    const operation = this.#operations[this.#cursor]!;
    return operation.message.seq > 0 || this.#limiter.allows(operation, size);
  }

  #assignSeq(operation: Operation, canWrite: boolean): boolean {
    if (!canWrite || !this.#hasSeqFor(operation)) return false;
    if (operation.message.seq === 0) operation.message.seq = this.#nextSeq++;
    return true;
  }

  #hasSeqFor({ message }: Operation): boolean {
    return message.seq > 0 || this.#nextSeq < this.ackedSeq + SESSION_WINDOW_SEQS_MAX;
  }

  #markSent(operation: Operation, nowMs: number): void {
    if (operation.isWrite && !operation.isAwaited) operation.convertToSkip();
    const { message } = operation;
    message.id = ++this.#lastId;
    this.#lastSentId = message.id;
    this.#extendDeadline(operation, nowMs);
    if (operation.isAwaited && (operation.isWrite || operation.isSessionlessWrite)) {
      message.proposalTimeoutMs = Math.max(1, Math.floor(operation.dueMs - nowMs));
      if (operation.hasDefaultTimeout) message.excludesUpload = true;
    }
    message.timeoutMs = getServerTimeoutMs(operation, nowMs);
    operation.isSent = true;
    operation.wasResent = operation.wasSent;
    operation.wasSent = true;
    this.#inFlight.set(message.id, operation);
    operation.sentAtMs = nowMs;
    operation.inFlightAtSend = this.#inFlight.size;
    this.#queuedBytes -= operation.bytes;
    if (operation.isWrite || operation.isAtMostOnce) this.#lastWriteSent = operation.order;
    this.#cursor++;
  }

  #markUnsent(operation: Operation): void {
    if (!operation.isSent) return;
    operation.isSent = false;
    if (this.#inFlight.delete(operation.message.id)) operation.wasLost = true;
    this.#queuedBytes += operation.bytes;
  }

  #skipDone(): void {
    while (this.#cursor < this.#operations.length) {
      const operation = this.#operations[this.#cursor]!;
      if (!operation.isDone) return;
      if (!operation.isSent) this.#queuedBytes -= operation.bytes;
      operation.isSent = true;
      this.#cursor++;
    }
  }

  #advanceHead(): void {
    const operations = this.#operations;
    while (this.#head < operations.length && operations[this.#head]!.isDone) {
      const { seq } = operations[this.#head]!.message;
      if (seq >= this.ackedSeq) this.ackedSeq = seq + 1;
      this.#head++;
    }
    if (this.#cursor < this.#head) this.#skipDone();
    if (this.#head === operations.length) {
      this.#operations = [];
      this.#limiter = new ConcurrencyLimiter();
      this.#head = 0;
      this.#cursor = 0;
    } else if (this.#head >= COMPACT_THRESHOLD && this.#head * 2 >= operations.length) {
      operations.splice(0, this.#head);
      this.#cursor -= this.#head;
      this.#head = 0;
    }
  }

  /**
   * Removes completed operations that are queued after an older operation, which may stay pending
   * for a long time. Writes with a sequence number are kept, because `ackedSeq` must advance
   * through them in order; the write window limits their number.
   */
  #sweep(): void {
    this.#completedOutOfOrder = 0;
    const sentOperations = this.#operations.slice(this.#head, this.#cursor).filter(mustRetain);
    const unsentOperations = this.#operations.slice(this.#cursor);
    for (const item of unsentOperations) if (!mustRetain(item)) this.#queuedBytes -= item.bytes;
    this.#operations = [...sentOperations, ...unsentOperations.filter(mustRetain)];
    this.#head = 0;
    this.#cursor = sentOperations.length;
  }

  /** Finds an operation's index by binary search. The array is sorted by `order`. */
  #indexOf(operation: Operation): number {
    let low = this.#head;
    let high = this.#operations.length;
    while (low < high) {
      const middle = (low + high) >>> 1;
      if (this.#operations[middle]!.order < operation.order) low = middle + 1;
      else high = middle;
    }
    return low;
  }
}

/**
 * Returns the server-side timeout, which is longer than the caller's own deadline. If the member
 * timed a request out, it and all later requests would be resent and their responses discarded.
 * Under high latency, no caller would then get a response at all.
 */
function getServerTimeoutMs({ isWrite, dueMs }: Operation, nowMs: number): number {
  if (isWrite) return REQUEST_TIMEOUT_MS_MAX;
  return Math.ceil(Math.max(0, dueMs - nowMs)) + READ_TIMEOUT_SLACK_MS;
}

function isUnfinished({ isDone }: Operation): boolean {
  return !isDone;
}

function mustRetain({ isDone, message }: Operation): boolean {
  return !isDone || message.seq > 0;
}

function refersToRevision(message: OperationMessage): boolean {
  const { updateInstance, deregister, transact } = message;
  if (updateInstance !== undefined) return true;
  if ((deregister?.incarnation ?? 0) > 0) return true;
  const guards = transact?.guards ?? [];
  return guards.some(({ createRevision, modifyRevision, childrenRevision, owner }) =>
    [createRevision, modifyRevision, childrenRevision, owner].some((item) => item !== undefined),
  );
}

type ErrorFactory = (outcome: FailureOutcome) => RollcallError;

/**
 * Memoizes an error factory by outcome, so that thousands of calls that fail for the same reason
 * share one error.
 */
function memoizeByOutcome(errorFactory: ErrorFactory): ErrorFactory {
  const cache = new Map<FailureOutcome, RollcallError>();
  return (outcome) => cache.getOrInsertComputed(outcome, errorFactory);
}

/**
 * Tracks deadlines without a timer per call. Calls with the same timeout expire in the order in
 * which they started, so each timeout value has a linked list with O(1) insertion and removal.
 * Invariant: each list is sorted by deadline.
 */
export class DeadlineQueue<T extends DeadlineEntry> {
  readonly #lists = new Map<number, DeadlineList>();

  /** Adds an item and returns its deadline. `nowMs` must not decrease between calls. */
  add(item: T, nowMs: number): number {
    const list = this.#getOrCreateList(item.timeoutMs);
    item.dueMs = nowMs + item.timeoutMs;
    item.list = list;
    item.previous = list.last;
    item.next = undefined;
    if (list.last === undefined) list.first = item;
    else list.last.next = item;
    list.last = item;
    return item.dueMs;
  }

  /** Removes an item. Does nothing if it is not in a list. */
  remove(item: T): void {
    const { list, previous, next } = item;
    if (list === undefined) return;
    if (previous === undefined) list.first = next;
    else previous.next = next;
    if (next === undefined) list.last = previous;
    else next.previous = previous;
    item.list = undefined;
    item.previous = undefined;
    item.next = undefined;
  }

  /** Returns the earliest deadline, or Infinity if there is none. */
  nextDueMs(): number {
    let earliestDueMs = Number.POSITIVE_INFINITY;
    for (const { first } of this.#lists.values()) {
      if (first !== undefined && first.dueMs < earliestDueMs) earliestDueMs = first.dueMs;
    }
    return earliestDueMs;
  }

  takeDue(nowMs: number): T[] {
    const dueItems: T[] = [];
    for (const [timeoutMs, list] of this.#lists) {
      while (list.first !== undefined && list.first.dueMs <= nowMs) {
        const item = list.first as T;
        this.remove(item);
        dueItems.push(item);
      }
      if (list.first === undefined) this.#lists.delete(timeoutMs);
    }
    return dueItems;
  }

  #getOrCreateList(timeoutMs: number): DeadlineList {
    return this.#lists.getOrInsertComputed(timeoutMs, () => ({
      first: undefined,
      last: undefined,
    }));
  }
}

/**
 * Latency up to this value is treated as normal rather than as queueing delay, so it never reduces
 * the concurrency limit.
 */
const LOW_LATENCY_MS = 100;
/** Number of in-flight calls that is always allowed, because so few do not overload a cluster. */
const IN_FLIGHT_MIN = 128;
/**
 * A call is held back while its expected latency exceeds this fraction of its timeout. A lower
 * value would needlessly limit the throughput of distant clients.
 */
const TIMEOUT_FRACTION = 0.5;
/**
 * Safety factor applied to the expected latency when deciding whether a queued call can still meet
 * its deadline. Without it, half of the borderline calls would time out.
 */
const LATENCY_MARGIN = 1.2;

/**
 * Adaptive concurrency limiter for one connection. Responses arrive in call order, so a client that
 * sends faster than it is served builds a queue. Once the queueing delay exceeds the timeout, every
 * call fails. To prevent that, a call is sent only if its expected latency is low enough, and is
 * dropped if it would miss its deadline.
 */
class ConcurrencyLimiter {
  /** The most recently measured latency. */
  #latencyMs = 0;
  /** Number of calls that were in flight when the most recently completed call was sent. */
  #inFlightAtSample = 1;
  #sampledAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Latency of the latest round trip, sampled once per round trip rather than for every response.
   */
  #roundMs = 0;
  /** Latency of the round trip before the latest one. */
  #previousRoundMs = 0;
  /** Time at which the current round-trip measurement started. */
  #roundStartMs = 0;

  recordResponse({ sentAtMs, inFlightAtSend }: Operation, nowMs: number): void {
    this.#inFlightAtSample = inFlightAtSend;
    // Of the responses that arrive together, use only the first, which has waited longest.
    if (nowMs === this.#sampledAtMs) return;
    this.#sampledAtMs = nowMs;
    this.#latencyMs = nowMs - sentAtMs;
    if (sentAtMs < this.#roundStartMs) return;
    this.#roundStartMs = nowMs;
    this.#previousRoundMs = this.#roundMs;
    this.#roundMs = this.#latencyMs;
  }

  /**
   * Returns true if the operation's expected latency is acceptable with this many calls in flight.
   */
  allows({ timeoutMs }: Operation, inFlightCount: number): boolean {
    if (inFlightCount < IN_FLIGHT_MIN) return true;
    return (
      this.#estimateLatencyMs(inFlightCount) <=
      Math.max(LOW_LATENCY_MS, timeoutMs * TIMEOUT_FRACTION)
    );
  }

  /**
   * Returns true if the operation has less time left than its expected latency. A single slow round
   * trip is ignored, because it may be due to a leader change.
   */
  isTooLate({ dueMs }: Operation, nowMs: number, inFlightCount: number): boolean {
    return (
      dueMs - nowMs <
      LATENCY_MARGIN * Math.min(this.#previousRoundMs, this.#estimateLatencyMs(inFlightCount))
    );
  }

  #estimateLatencyMs(inFlightCount: number): number {
    if (this.#latencyMs <= LOW_LATENCY_MS || inFlightCount < IN_FLIGHT_MIN) return this.#latencyMs;
    return (
      (this.#latencyMs * (inFlightCount + 1)) / Math.max(this.#inFlightAtSample, IN_FLIGHT_MIN)
    );
  }
}
