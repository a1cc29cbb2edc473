/**
 * The open operations of one connection, in the order of their calls: pure. Gives a change its seq when
 * it is first sent, keeps at most a window of seqs unresolved, and sends everything unresolved again, in
 * order, with the same seqs, after a reconnect. A caller leaves at its deadline or when it aborts; a change that has a seq stays
 * behind until it is known what became of it. Invariant: head ≤ cursor; everything before head is done.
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

/** Well below what a member takes in one message. */
export const FRAME_BYTES_MAX = 512 * 1024;
export const FRAME_OPERATIONS_MAX = 1024;
/** Requests open at the member; it takes 20 000. */
const OPEN_OPERATIONS_MAX = 8192;
/** Calls waiting in the client: past it OVERLOADED. */
const QUEUE_OPERATIONS_MAX = 100_000;
const QUEUE_BYTES_MAX = 64 * 1024 * 1024;
/** A stream that breaks this often with one and the same operation on it broke because of it. */
const STRIKES_MAX = 3;
/** A member gives a read up so long after its caller has: by then nobody sends it again. */
const GIVEN_UP_MS = 1_000;
/** Done operations are forgotten in pieces of this many. */
const COMPACT_AT = 4096;

export class Outbox {
  #operations: Operation[] = [];
  #head = 0;
  #cursor = 0;
  #orders = 0;
  #ids = 0;
  #nextSeq = 1;
  /** The client has the results of all seqs below this one. */
  ackedSeq = 1;
  #waitingBytes = 0;
  #lastWriteSent = 0;
  /** Done since the last sweep while something before was not. */
  #doneBehind = 0;
  /** So many answers are awaited one by one. */
  #singly = 0;
  /** Sent on the present stream and not answered, whether anybody waits for it or not. */
  readonly #open = new Map<number, Operation>();
  /** Of the present stream, since calls began to follow each other. */
  #pace = new Pace();
  readonly #deadlines = new Deadlines<Operation>();

  /** Sent on the present stream and not answered. */
  get openCount(): number {
    return this.#open.size;
  }

  /** Changes that were sent and are not answered. */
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

  /** What would go next needs a session. */
  get nextIsWrite(): boolean {
    return this.hasUnsent && this.#operations[this.#cursor]!.isWrite;
  }

  /** Ids for requests that are not kept here. */
  takeId(): number {
    return ++this.#ids;
  }

  /** Returns when it is due. */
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

  /** A frame taken now would not be empty. */
  hasNext(canWrite: boolean): boolean {
    if (!this.#hasRoom) return false;
    const operation = this.#operations[this.#cursor]!;
    return !operation.isWrite || (canWrite && this.#hasSeqFor(operation));
  }

  /** The next frame's worth; empty when there is nothing, or nothing may go now. `canWrite`: a session is attached. */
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

  /** The operation that an answer belongs to; answers to earlier sendings find nothing. */
  answered(id: number, nowMs: number): Operation | undefined {
    const operation = this.#open.get(id);
    if (operation === undefined) return undefined;
    this.#pace.answered(operation, nowMs);
    this.#open.delete(id);
    if (this.#singly > 0) this.#singly--;
    return operation;
  }

  /**
   * The stream breaks because of something on it. What is open goes one by one from now on, until the
   * operation is found that breaks it each time: that one is returned.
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

  /** From this operation on, everything unresolved goes again. */
  rewindTo(operation: Operation): void {
    const position = this.#positionOf(operation);
    for (let i = position; i < this.#cursor; i++) this.#recall(this.#operations[i]!);
    this.#cursor = Math.min(this.#cursor, position);
  }

  /** A new stream: everything unresolved goes again. */
  rewind(): void {
    for (let i = this.#head; i < this.#cursor; i++) this.#recall(this.#operations[i]!);
    this.#open.clear();
    this.#pace = new Pace();
    this.#cursor = this.#head;
    this.#lastWriteSent = 0;
  }

  /** It may go again where it stood: a read only while no change that was called later has gone. */
  keepsPlace(operation: Operation): boolean {
    return operation.isWrite || this.#lastWriteSent <= operation.order;
  }

  /** Every unresolved change that has a seq; they belong to a session that is over. */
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

  // ---- Their callers ----

  nextDueMs(): number {
    return this.#deadlines.nextDueMs();
  }

  expire(nowMs: number, errorOf: (operation: Operation) => RollcallError): void {
    for (const operation of this.#deadlines.takeDue(nowMs)) {
      this.giveUp(operation, errorOf(operation));
    }
  }

  /** Calls that would go next and be answered too late, while others behind them still have time: in their place those are not. */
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

  /** Its caller waits no more. */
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

  /** What an earlier sending may have done is not undone by the refusal of a later one. */
  fail(operation: Operation, error: RollcallError): void {
    this.#deadlines.remove(operation);
    const isUnknown = operation.isAct && operation.wasLost;
    operation.fail(isUnknown ? withOutcome(error, 'unknown') : error);
    this.finish(operation);
  }

  /** It was turned away, and with it everything after it. */
  sendAgain(operation: Operation, wasNotApplied: boolean): void {
    if (!operation.isAwaited && !operation.isWrite) return this.finish(operation);
    if (!operation.isAwaited && wasNotApplied) operation.becomeSkip();
    operation.refusals++;
    this.rewindTo(operation);
  }

  /** Not to be sent again. False: its seq cannot even be skipped. */
  condemn(operation: Operation, error: RollcallError): boolean {
    this.giveUp(operation, error);
    if (operation.isDone) return true;
    if (operation.message.skip === true) return false;
    operation.becomeSkip();
    return true;
  }

  /** Changes that wait for a session that may not be opened. */
  refuseChanges(error: RollcallError): void {
    for (const operation of this.#unfinished()) if (operation.isWrite) this.fail(operation, error);
  }

  /** Changes that name revisions of a history that is left: there they may fit by accident. */
  refuseOutdated(error: RollcallError): void {
    for (const operation of this.#unfinished())
      if (operation.message.seq === 0 && namesRevision(operation.message))
        this.fail(operation, withOutcome(error, operation.outcome));
  }

  /** Changes that were numbered in a session that is over can no longer be resolved. */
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

  // ---- The list ----

  #unfinished(): Operation[] {
    return this.#operations.slice(this.#head).filter(isOpen);
  }

  /** For what goes next. */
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
   * The first may be stuck for long: what ended behind it is forgotten all the same, but for the
   * numbered ones, which move the acknowledged seq when their turn comes; a window holds few of them.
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

  /** Orders rise along the list, so it is found by halving. */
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
 * Longer than the caller waits, who leaves by a clock of his own. What a member gives up goes again, and everything behind
 * it, whose answers are void then: once answers took as long as calls may, no caller would get one any more.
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

/** Thousands of calls may fail for one reason: they share its error. */
function oncePerOutcome(errorFor: ErrorFor): ErrorFor {
  const made = new Map<FailureOutcome, RollcallError>();
  return (outcome) => {
    const error = made.get(outcome) ?? errorFor(outcome);
    made.set(outcome, error);
    return error;
  };
}

/**
 * Who gives up when, without a timer per call: calls with the same timeout end in the order in which
 * they began, so each timeout keeps a linked list, and adding or removing costs a few assignments.
 * Pure. Invariant: within a list, due times never fall from front to back.
 */
export class Deadlines<T extends Timed> {
  readonly #lists = new Map<number, DueList>();

  /** Returns when it is due. `nowMs` never falls from call to call. */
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

  /** Nothing happens when it is in no list. */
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

  /** Infinity when nothing waits. */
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

/** What takes no longer may take as long for other reasons than what is under way. */
const QUICK_MS = 100;
/** So few calls are not what makes a cluster slow. */
const FEW = 128;
/** Of the time that a call has: what is under way may take so much of it. With less, who is far away gets fewer calls through than he could. */
const SHARE = 0.5;
/** Answers vary: of the calls that had just enough time, half would be too late. */
const MARGIN = 1.2;

/**
 * How much of one connection may be under way. Answers come in the order of the calls, so whoever asks for more than he gets
 * through waits behind himself: once that takes longer than his calls may, none of them is answered in time, for as long as he
 * goes on. So a call goes when it would be answered soon, and one that would be too late by then is given up instead. Pure.
 */
class Pace {
  /** What the latest answers took, and how many calls were under way when the last of theirs went, with it. */
  #answerMs = 0;
  #amongCount = 1;
  #answeredAtMs = Number.NEGATIVE_INFINITY;
  /** What one took that was asked for since `#roundAtMs`, and one before that. */
  #roundMs = 0;
  #beforeMs = 0;
  #roundAtMs = 0;

  answered({ sentAtMs, amongCount }: Operation, nowMs: number): void {
    this.#amongCount = amongCount;
    // Of those that come together the first has waited longest.
    if (nowMs === this.#answeredAtMs) return;
    this.#answeredAtMs = nowMs;
    this.#answerMs = nowMs - sentAtMs;
    if (sentAtMs < this.#roundAtMs) return;
    this.#roundAtMs = nowMs;
    this.#beforeMs = this.#roundMs;
    this.#roundMs = this.#answerMs;
  }

  /** Whether a call is answered soon that goes while so many are under way. */
  allows({ timeoutMs }: Operation, openCount: number): boolean {
    if (openCount < FEW) return true;
    return this.#expectedMs(openCount) <= Math.max(QUICK_MS, timeoutMs * SHARE);
  }

  /** It has less time left than its answer would take. One slow round says nothing of the next: a leader may have been replaced. */
  isTooLate({ dueMs }: Operation, nowMs: number, openCount: number): boolean {
    return dueMs - nowMs < MARGIN * Math.min(this.#beforeMs, this.#expectedMs(openCount));
  }

  #expectedMs(openCount: number): number {
    if (this.#answerMs <= QUICK_MS || openCount < FEW) return this.#answerMs;
    return (this.#answerMs * (openCount + 1)) / Math.max(this.#amongCount, FEW);
  }
}
