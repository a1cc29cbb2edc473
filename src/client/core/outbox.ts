/**
 * Queue of a connection's pending operations, in call order. A write gets its sequence number when
 * it is first sent, and at most one window of sequence numbers is unresolved at a time. After a
 * reconnect, all unresolved operations are resent in order with the same numbers. A caller stops
 * waiting at its deadline or on abort, but a numbered write stays queued until its outcome is
 * known.
 *
 * Invariant: head <= cursor, and every operation before head is done.
 */
import type * as wire from '../../gen/index.js';
import { type FailureOutcome, RollcallError } from '../../model/errors.js';
import { REQUEST_TIMEOUT_MS_MAX, SESSION_WINDOW_SEQS_MAX } from '../../model/limits.js';
import { plainText } from '../../rpc/failure.js';
import { onAbort } from './deadline.js';
import {
  aborted,
  type DueList,
  type Operation,
  type OperationMessage,
  type Timed,
  withOutcome,
} from './operation.js';

/** Maximum frame size, well below a member's message size limit. */
export const FRAME_BYTES_MAX = 512 * 1024;
export const FRAME_OPERATIONS_MAX = 1024;
/** Maximum number of in-flight requests. A member accepts 20,000. */
const OPEN_OPERATIONS_MAX = 8192;
/** Maximum number of calls queued in the client. Further calls fail with OVERLOADED. */
const QUEUE_OPERATIONS_MAX = 100_000;
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/**
 * If a stream breaks this many times with the same single operation in flight, that operation is
 * considered the cause.
 */
const STRIKES_MAX = 3;
/**
 * Extra time by which a read's server-side timeout exceeds the caller's, so that the caller gives
 * up first and the read is not resent.
 */
const GIVEN_UP_MS = 1_000;
/** Completed operations are removed from the array in batches of this size. */
const COMPACT_AT = 4096;

export class Outbox {
  #operations: Operation[] = [];
  #head = 0;
  #cursor = 0;
  #orders = 0;
  #ids = 0;
  #nextSeq = 1;
  /** The client has received the results of all writes with a lower sequence number. */
  ackedSeq = 1;
  #waitingBytes = 0;
  #lastWriteSent = 0;
  /** Number of operations that completed out of order, behind the head, since the last sweep. */
  #doneBehind = 0;
  /**
   * Number of operations that must still be sent one at a time, to isolate a request that breaks
   * the stream.
   */
  #singly = 0;
  /**
   * Operations sent on the current stream that have no response yet, by ID. Includes those whose
   * caller has given up.
   */
  readonly #open = new Map<number, Operation>();
  /**
   * Adaptive concurrency limiter. It is reset when the stream changes or the queue becomes empty.
   */
  #pace = new Pace();
  readonly #deadlines = new Deadlines<Operation>();

  /** Number of operations sent on the current stream that have no response yet. */
  get openCount(): number {
    return this.#open.size;
  }

  /** Number of writes that were sent and are still unresolved. */
  get changesSent(): number {
    return this.#unfinished().filter(({ message }) => message.seq > 0).length;
  }

  get isEmpty(): boolean {
    return this.#head === this.#operations.length;
  }

  get isFull(): boolean {
    const waiting = this.#operations.length - this.#cursor;
    return waiting >= QUEUE_OPERATIONS_MAX || this.#waitingBytes > QUEUE_BYTES_MAX;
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
    return ++this.#ids;
  }

  /** Queues an operation and returns its deadline. */
  add(operation: Operation, nowMs: number, signal?: AbortSignal | undefined): number {
    this.push(operation);
    if (signal !== undefined) {
      const leave = (): void => this.giveUp(operation, aborted(signal, operation.outcome));
      operation.whenOver(onAbort(signal, leave));
    }
    return this.#deadlines.add(operation, nowMs);
  }

  push(operation: Operation): void {
    operation.order = ++this.#orders;
    this.#waitingBytes += operation.bytes;
    this.#operations.push(operation);
  }

  /** Returns true if `takeFrame` would return at least one message. */
  hasNext(canWrite: boolean): boolean {
    if (!this.#hasRoom) return false;
    const operation = this.#operations[this.#cursor]!;
    return !operation.isWrite || (canWrite && this.#hasSeqFor(operation));
  }

  /**
   * Takes the messages for the next frame. Returns none if nothing is queued or may be sent now.
   * `canWrite` is true if a session is attached.
   */
  takeFrame(terms: { nowMs: number; canWrite: boolean }): OperationMessage[] {
    const messages: OperationMessage[] = [];
    let bytes = 0;
    while (this.#hasRoom) {
      const operation = this.#operations[this.#cursor]!;
      bytes += operation.bytes;
      if (messages.length > 0 && bytes > FRAME_BYTES_MAX) break;
      if (operation.isWrite && !this.#admit(operation, terms.canWrite)) break;
      this.#markSent(operation, terms.nowMs);
      messages.push(operation.message);
      if (messages.length === FRAME_OPERATIONS_MAX) break;
    }
    return messages;
  }

  /**
   * Returns the in-flight operation that a response belongs to, or undefined if the response is to
   * an earlier attempt.
   */
  answered(id: number, nowMs: number): Operation | undefined {
    const operation = this.#open.get(id);
    if (operation === undefined) return undefined;
    this.#pace.answered(operation, nowMs);
    this.#open.delete(id);
    if (this.#singly > 0) this.#singly--;
    return operation;
  }

  /**
   * Records that a message broke the stream. In-flight operations are then resent one at a time to
   * isolate the cause. Returns an operation once it has repeatedly broken the stream on its own.
   */
  suspect(): Operation | undefined {
    const goingAgain = [...this.#open.values()].filter(isOpen);
    this.#singly = Math.max(this.#singly, goingAgain.length);
    if (this.#open.size !== 1) return undefined;
    const [operation] = this.#open.values();
    operation!.strikes++;
    return operation!.strikes < STRIKES_MAX ? undefined : operation;
  }

  finish(operation: Operation): void {
    operation.isDone = true;
    this.#advance();
    if (operation.order > (this.#operations[this.#head]?.order ?? Number.POSITIVE_INFINITY)) {
      this.#doneBehind++;
      if (this.#doneBehind >= COMPACT_AT) this.#sweep();
    }
  }

  /** Schedules this operation and all later unresolved ones to be resent. */
  rewindTo(operation: Operation): void {
    const position = this.#positionOf(operation);
    for (let i = position; i < this.#cursor; i++) this.#recall(this.#operations[i]!);
    this.#cursor = Math.min(this.#cursor, position);
  }

  /** Schedules all unresolved operations to be resent on a new stream. */
  rewind(): void {
    for (let i = this.#head; i < this.#cursor; i++) this.#recall(this.#operations[i]!);
    this.#open.clear();
    this.#pace = new Pace();
    this.#cursor = this.#head;
    this.#lastWriteSent = 0;
  }

  /**
   * Returns true if the operation can be resent in its original position. A read can only if no
   * later write has been sent.
   */
  keepsPlace(operation: Operation): boolean {
    return operation.isWrite || this.#lastWriteSent <= operation.order;
  }

  /**
   * Removes and returns all unresolved writes that have a sequence number, and resets the
   * numbering. Called when their session has ended.
   */
  takeNumbered(): Operation[] {
    const numbered = this.#unfinished().filter(({ message }) => message.seq > 0);
    for (const operation of numbered) {
      operation.isDone = true;
      this.#open.delete(operation.message.id);
      operation.message.seq = 0;
    }
    this.#advance();
    this.#nextSeq = 1;
    this.ackedSeq = 1;
    return numbered;
  }

  // ---- Deadlines and completion ----

  nextDueMs(): number {
    return this.#deadlines.nextDueMs();
  }

  expire(nowMs: number, errorOf: (operation: Operation) => RollcallError): void {
    for (const operation of this.#deadlines.takeDue(nowMs)) {
      this.giveUp(operation, errorOf(operation));
    }
  }

  /**
   * Load shedding: fails the next queued calls if they would miss their deadline anyway, so that
   * later calls that still have time can succeed.
   */
  giveUpLate(nowMs: number, errorOf: (operation: Operation) => RollcallError): void {
    const isLate = (operation: Operation): boolean =>
      this.#pace.isTooLate(operation, nowMs, this.#open.size);
    while (this.#hasRoom) {
      const operation = this.#operations[this.#cursor]!;
      if (operation.message.seq > 0 || !isLate(operation) || isLate(this.#operations.at(-1)!))
        return;
      this.giveUp(operation, errorOf(operation));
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

  giveUpAll(errorFor: ErrorFor): void {
    const error = oncePerOutcome(errorFor);
    for (const operation of this.#unfinished()) this.giveUp(operation, error(operation.outcome));
  }

  settle(operation: Operation, response: wire.OperationResponse): void {
    this.#deadlines.remove(operation);
    operation.answer(response);
    this.finish(operation);
  }

  /**
   * Fails an operation. If an earlier attempt of a sessionless write was lost, the outcome is
   * `unknown`, because that attempt may have been applied.
   */
  fail(operation: Operation, error: RollcallError): void {
    this.#deadlines.remove(operation);
    const isUnknown = operation.isAct && operation.wasLost;
    operation.fail(isUnknown ? withOutcome(error, 'unknown') : error);
    this.finish(operation);
  }

  /** Resends a rejected operation and all later ones, which the member has rejected too. */
  sendAgain(operation: Operation, wasNotApplied: boolean): void {
    if (!operation.isAwaited && !operation.isWrite) return this.finish(operation);
    if (!operation.isAwaited && wasNotApplied) operation.becomeSkip();
    operation.refusals++;
    this.rewindTo(operation);
  }

  /**
   * Fails an operation and ensures that it is never resent. Returns false if even the no-op that
   * skips its sequence number cannot be sent.
   */
  condemn(operation: Operation, error: RollcallError): boolean {
    this.giveUp(operation, error);
    if (operation.isDone) return true;
    if (operation.message.skip === true) return false;
    operation.becomeSkip();
    return true;
  }

  /** Fails all pending writes. Called when the session that they need cannot be opened. */
  refuseChanges(error: RollcallError): void {
    for (const operation of this.#unfinished()) if (operation.isWrite) this.fail(operation, error);
  }

  /**
   * Fails unnumbered writes that refer to revisions of the previous cluster epoch, because those
   * could match by accident in the new one.
   */
  refuseOutdated(error: RollcallError): void {
    for (const operation of this.#unfinished())
      if (operation.message.seq === 0 && namesRevision(operation.message))
        this.fail(operation, withOutcome(error, operation.outcome));
  }

  /**
   * Fails all writes that were numbered in the lost session, because their outcome can no longer be
   * determined.
   */
  sessionLost(error: RollcallError): void {
    const over = new RollcallError('SESSION_EXPIRED', plainText(error), { cause: error });
    this.#failAll(this.takeNumbered(), over);
  }

  endAll(error: RollcallError): void {
    const rest = this.#unfinished();
    for (const operation of rest) operation.isDone = true;
    this.#open.clear();
    this.#advance();
    this.#failAll(rest, error);
  }

  #failAll(operations: readonly Operation[], error: RollcallError): void {
    const { code, reason, cause = error } = error;
    const errorFor = oncePerOutcome(
      (outcome) => new RollcallError(code, plainText(error), { outcome, cause, reason }),
    );
    for (const operation of operations) {
      this.#deadlines.remove(operation);
      operation.fail(errorFor(operation.outcome));
    }
  }

  // ---- Queue maintenance ----

  #unfinished(): Operation[] {
    return this.#operations.slice(this.#head).filter(isOpen);
  }

  /** True if there is an unsent operation and the concurrency limits allow sending it. */
  get #hasRoom(): boolean {
    const openMax = this.#singly > 0 ? 1 : OPEN_OPERATIONS_MAX;
    const { size } = this.#open;
    if (!this.hasUnsent || size >= openMax) return false;
    const operation = this.#operations[this.#cursor]!;
    return operation.message.seq > 0 || this.#pace.allows(operation, size);
  }

  #admit(operation: Operation, canWrite: boolean): boolean {
    if (!canWrite || !this.#hasSeqFor(operation)) return false;
    if (operation.message.seq === 0) operation.message.seq = this.#nextSeq++;
    return true;
  }

  #hasSeqFor({ message }: Operation): boolean {
    return message.seq > 0 || this.#nextSeq < this.ackedSeq + SESSION_WINDOW_SEQS_MAX;
  }

  #markSent(operation: Operation, nowMs: number): void {
    const { message } = operation;
    message.id = ++this.#ids;
    message.timeoutMs = memberTimeoutMs(operation, nowMs);
    operation.isSent = true;
    operation.wasSent = true;
    this.#open.set(message.id, operation);
    operation.sentAtMs = nowMs;
    operation.amongCount = this.#open.size;
    this.#waitingBytes -= operation.bytes;
    if (operation.isWrite) this.#lastWriteSent = operation.order;
    this.#cursor++;
  }

  #recall(operation: Operation): void {
    if (!operation.isSent) return;
    operation.isSent = false;
    if (this.#open.delete(operation.message.id)) operation.wasLost = true;
    this.#waitingBytes += operation.bytes;
  }

  #skipDone(): void {
    while (this.#cursor < this.#operations.length) {
      const operation = this.#operations[this.#cursor]!;
      if (!operation.isDone) return;
      if (!operation.isSent) this.#waitingBytes -= operation.bytes;
      operation.isSent = true;
      this.#cursor++;
    }
  }

  #advance(): void {
    const operations = this.#operations;
    while (this.#head < operations.length && operations[this.#head]!.isDone) {
      const { seq } = operations[this.#head]!.message;
      if (seq >= this.ackedSeq) this.ackedSeq = seq + 1;
      this.#head++;
    }
    if (this.#cursor < this.#head) this.#skipDone();
    if (this.#head === operations.length) {
      this.#operations = [];
      this.#pace = new Pace();
      this.#head = 0;
      this.#cursor = 0;
    } else if (this.#head >= COMPACT_AT && this.#head * 2 >= operations.length) {
      operations.splice(0, this.#head);
      this.#cursor -= this.#head;
      this.#head = 0;
    }
  }

  /**
   * Removes completed operations behind a head that may be stuck for a long time. Numbered writes
   * are kept, because they advance `ackedSeq` when the head reaches them; the window limits their
   * number.
   */
  #sweep(): void {
    this.#doneBehind = 0;
    const sent = this.#operations.slice(this.#head, this.#cursor).filter(isKept);
    const unsent = this.#operations.slice(this.#cursor);
    for (const each of unsent) if (!isKept(each)) this.#waitingBytes -= each.bytes;
    this.#operations = [...sent, ...unsent.filter(isKept)];
    this.#head = 0;
    this.#cursor = sent.length;
  }

  /** Finds an operation's index by binary search. The array is sorted by `order`. */
  #positionOf(operation: Operation): number {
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
function memberTimeoutMs({ isWrite, dueMs }: Operation, nowMs: number): number {
  if (isWrite) return REQUEST_TIMEOUT_MS_MAX;
  return Math.ceil(Math.max(0, dueMs - nowMs)) + GIVEN_UP_MS;
}

function isOpen({ isDone }: Operation): boolean {
  return !isDone;
}

function isKept({ isDone, message }: Operation): boolean {
  return !isDone || message.seq > 0;
}

function namesRevision({ updateInstance, deregister, transact }: OperationMessage): boolean {
  if (updateInstance !== undefined || (deregister?.incarnation ?? 0) > 0) return true;
  const guards = transact?.guards ?? [];
  return guards.some(({ createRevision, modifyRevision, childrenRevision, owner }) =>
    [createRevision, modifyRevision, childrenRevision, owner].some((each) => each !== undefined),
  );
}

type ErrorFor = (outcome: FailureOutcome) => RollcallError;

/**
 * Memoizes an error factory by outcome, so that thousands of calls that fail for the same reason
 * share one error.
 */
function oncePerOutcome(errorFor: ErrorFor): ErrorFor {
  const made = new Map<FailureOutcome, RollcallError>();
  return (outcome) => {
    const error = made.get(outcome) ?? errorFor(outcome);
    made.set(outcome, error);
    return error;
  };
}

/**
 * Tracks deadlines without a timer per call. Calls with the same timeout expire in the order in
 * which they started, so each timeout value has a linked list with O(1) insertion and removal.
 * Invariant: each list is sorted by deadline.
 */
export class Deadlines<T extends Timed> {
  readonly #lists = new Map<number, DueList>();

  /** Adds an item and returns its deadline. `nowMs` must not decrease between calls. */
  add(item: T, nowMs: number): number {
    const list = this.#listOf(item.timeoutMs);
    item.dueMs = nowMs + item.timeoutMs;
    item.list = list;
    item.earlier = list.last;
    item.later = undefined;
    if (list.last === undefined) list.first = item;
    else list.last.later = item;
    list.last = item;
    return item.dueMs;
  }

  /** Removes an item. Does nothing if it is not in a list. */
  remove(item: T): void {
    const { list, earlier, later } = item;
    if (list === undefined) return;
    if (earlier === undefined) list.first = later;
    else earlier.later = later;
    if (later === undefined) list.last = earlier;
    else later.earlier = earlier;
    item.list = undefined;
    item.earlier = undefined;
    item.later = undefined;
  }

  /** Returns the earliest deadline, or Infinity if there is none. */
  nextDueMs(): number {
    let next = Number.POSITIVE_INFINITY;
    for (const { first } of this.#lists.values()) {
      if (first !== undefined && first.dueMs < next) next = first.dueMs;
    }
    return next;
  }

  takeDue(nowMs: number): T[] {
    const due: T[] = [];
    for (const [timeoutMs, list] of this.#lists) {
      while (list.first !== undefined && list.first.dueMs <= nowMs) {
        const item = list.first as T;
        this.remove(item);
        due.push(item);
      }
      if (list.first === undefined) this.#lists.delete(timeoutMs);
    }
    return due;
  }

  #listOf(timeoutMs: number): DueList {
    let list = this.#lists.get(timeoutMs);
    if (list === undefined) {
      list = { first: undefined, last: undefined };
      this.#lists.set(timeoutMs, list);
    }
    return list;
  }
}

/** Latency up to this value is not attributed to queueing, so it never limits concurrency. */
const QUICK_MS = 100;
/** Number of in-flight calls that is always allowed, because so few do not overload a cluster. */
const FEW = 128;
/**
 * Fraction of a call's timeout that the expected latency may reach. A lower value would needlessly
 * limit the throughput of distant clients.
 */
const SHARE = 0.5;
/**
 * Safety factor on the expected latency. Latency varies, so half of the calls with just enough time
 * left would miss their deadline.
 */
const MARGIN = 1.2;

/**
 * Adaptive concurrency limiter for one connection. Responses arrive in call order, so a client that
 * sends faster than it is served builds a queue. Once the queueing delay exceeds the timeout, every
 * call fails. To prevent that, a call is sent only if its expected latency is low enough, and is
 * dropped if it would miss its deadline.
 */
class Pace {
  /**
   * The most recently measured latency. `#inFlightAtSample` is the number of calls that were in
   * flight when the last completed call was sent.
   */
  #answerMs = 0;
  #amongCount = 1;
  #answeredAtMs = Number.NEGATIVE_INFINITY;
  /**
   * Latency of the latest round trip. `#previousRoundMs` is that of the round before, and
   * `#roundStartMs` is the start of the current round.
   */
  #roundMs = 0;
  #beforeMs = 0;
  #roundAtMs = 0;

  answered({ sentAtMs, amongCount }: Operation, nowMs: number): void {
    this.#amongCount = amongCount;
    // Of the responses that arrive together, use only the first, which has waited longest.
    if (nowMs === this.#answeredAtMs) return;
    this.#answeredAtMs = nowMs;
    this.#answerMs = nowMs - sentAtMs;
    if (sentAtMs < this.#roundAtMs) return;
    this.#roundAtMs = nowMs;
    this.#beforeMs = this.#roundMs;
    this.#roundMs = this.#answerMs;
  }

  /**
   * Returns true if the operation's expected latency is acceptable with this many calls in flight.
   */
  allows({ timeoutMs }: Operation, openCount: number): boolean {
    if (openCount < FEW) return true;
    return this.#expectedMs(openCount) <= Math.max(QUICK_MS, timeoutMs * SHARE);
  }

  /**
   * Returns true if the operation has less time left than its expected latency. A single slow round
   * trip is ignored, because it may be due to a leader change.
   */
  isTooLate({ dueMs }: Operation, nowMs: number, openCount: number): boolean {
    return dueMs - nowMs < MARGIN * Math.min(this.#beforeMs, this.#expectedMs(openCount));
  }

  #expectedMs(openCount: number): number {
    if (this.#answerMs <= QUICK_MS || openCount < FEW) return this.#answerMs;
    return (this.#answerMs * (openCount + 1)) / Math.max(this.#amongCount, FEW);
  }
}
