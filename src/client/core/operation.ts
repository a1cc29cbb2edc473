/**
 * One call on a session stream: what it sends, how its answer is read, and who waits for it. Messages are built once and sent as
 * they stand. The caller may leave early (deadline, abort); a change that already has a seq is then resolved without it, because a
 * seq is never dropped. And why a call came to nothing, in words that name the cause, and what a refusal means for its connection.
 */
import type { OperationResponse, StreamOperation } from '../../gen/index.js';
import * as wire from '../../gen/index.js';
import {
  type ErrorCode,
  type FailureOutcome,
  isRetryable,
  isRollcallError,
  RollcallError,
} from '../../model/errors.js';
import { REQUEST_BYTES_MAX } from '../../model/limits.js';
import { NULL_DATA, type TreeNode } from '../../model/node.js';
import { isWithin, ROOT } from '../../model/path.js';
import { eventsFrom, nodeFrom } from '../../rpc/convert.js';
import { codec } from '../../rpc/definitions.js';
import { plainText } from '../../rpc/failure.js';
import type { Outgoing } from '../../rpc/message-types.js';
import type * as api from '../types.js';
import { check, checkRequest } from './validate.js';

export type OperationBody = Outgoing<
  Omit<StreamOperation, 'id' | 'seq' | 'timeoutMs' | 'operation'>
>;

/** Encoded as it stands; id and seq are filled in when it is sent. */
export type OperationMessage = { id: number; seq: number; timeoutMs: number } & OperationBody;

export interface OperationPlan<T> {
  readonly message: OperationMessage;
  /** A change of a session: it has a seq, and is applied once however often it is sent. */
  readonly isWrite: boolean;
  /** A change outside any session: sent again, it may find that it was applied before. */
  readonly isAct?: boolean | undefined;
  /** About what it takes on the wire. */
  readonly bytes: number;
  /** Throws a RollcallError when the answer is not of the expected kind. */
  readonly read: (response: OperationResponse) => T;
}

/** What ends at a deadline. The list that it is in owns its links; undefined outside. */
export interface Timed {
  readonly timeoutMs: number;
  dueMs: number;
  list: DueList | undefined;
  earlier: Timed | undefined;
  later: Timed | undefined;
}

export interface DueList {
  first: Timed | undefined;
  last: Timed | undefined;
}

export class Operation<T = unknown> implements Timed {
  message: OperationMessage;
  readonly isWrite: boolean;
  readonly isAct: boolean;
  readonly bytes: number;
  readonly timeoutMs: number;
  readonly read: (response: OperationResponse) => T;
  /** Position among the operations of its connection. */
  order = 0;
  /** Nothing more is to be sent or awaited for it. */
  isDone = false;
  /** Handed to the stream that is open now. */
  isSent = false;
  /** Handed to any stream: it may have been applied. */
  wasSent = false;
  /** When it was last, and among how many that were under way. */
  sentAtMs = 0;
  amongCount = 1;
  /** It went on a stream that ended before its answer. */
  wasLost = false;
  /** How often a member turned it away. */
  refusals = 0;
  /** How often a stream broke while nothing else was open on it. */
  strikes = 0;
  dueMs = 0;
  list: DueList | undefined;
  earlier: Timed | undefined;
  later: Timed | undefined;
  #resolve: ((value: T) => void) | undefined;
  #reject: ((error: unknown) => void) | undefined;
  #onOver: (() => void) | undefined;

  constructor(plan: OperationPlan<T>, timeoutMs: number) {
    this.message = plan.message;
    this.isWrite = plan.isWrite;
    this.isAct = plan.isAct === true;
    this.bytes = plan.bytes;
    this.read = plan.read;
    this.timeoutMs = timeoutMs;
  }

  /** To be called once. */
  promise(): Promise<T> {
    return new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  /** The caller waits. */
  get isAwaited(): boolean {
    return this.#resolve !== undefined;
  }

  /** Called once the caller waits no more. */
  whenOver(run: () => void): void {
    this.#onOver = run;
  }

  answer(response: OperationResponse): void {
    const resolve = this.#resolve;
    if (resolve === undefined) return;
    let value: T;
    try {
      value = this.read(response);
    } catch (error) {
      this.fail(error);
      return;
    }
    this.#forget();
    resolve(value);
  }

  fail(error: unknown): void {
    const reject = this.#reject;
    this.#forget();
    reject?.(error);
  }

  /** What a failure now says about its effect. */
  get outcome(): 'not-applied' | 'unknown' {
    return (this.isWrite || this.isAct) && this.wasSent ? 'unknown' : 'not-applied';
  }

  /** Nobody waits for it, and it is not to be applied any more: its seq is used up by nothing. */
  becomeSkip(): void {
    this.message = { id: 0, seq: this.message.seq, timeoutMs: 0, skip: true };
    this.strikes = 0;
  }

  #forget(): void {
    this.#onOver?.();
    this.#onOver = undefined;
    this.#resolve = undefined;
    this.#reject = undefined;
  }
}

/** `answer`: of the response, what was asked for. */
export function answered<T>({ result }: OperationResponse, answer: T | undefined): T {
  if (answer !== undefined) return answer;
  const text = `unexpected answer ${result ?? 'without a result'}`;
  throw new RollcallError('PROTOCOL', text, { outcome: 'unknown' });
}

/** For `catch`: undefined when it failed for one of these reasons. */
export function unless(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!isRollcallError(error) || !codes.includes(error.code)) throw error;
  };
}

/**
 * Messages of the API to the types that callers see. Bytes that are handed out are copies: a view
 * would keep the whole received frame in memory.
 */
export function nodeOf(message: wire.Node, override?: wire.Override): TreeNode {
  const node = nodeFrom(message, override);
  return { ...node, ...dataOf(node) };
}

function dataOf({ data }: { readonly data: Uint8Array }): Pick<TreeNode, 'data' | 'isNull'> {
  const copy = Buffer.from(data);
  return data === NULL_DATA ? { data: copy, isNull: true } : { data: copy };
}

export function changesOf(events: wire.Events): api.TreeChange[] {
  return eventsFrom(events).events.map(({ type, path, stat, data, cause, override }) => {
    const node = { path, ...dataOf({ data }), stat };
    return { type, path, node: override === undefined ? node : { ...node, override }, cause };
  });
}

/**
 * The option `root`: a path in front of all paths of a client's calls on the tree, as ZooKeeper's chroot. What comes back
 * is shown without it. Pure. A path that is none goes as it stands, so that the cluster refuses it.
 */
export class Root {
  /** Empty: none. */
  readonly #root: string;

  constructor(root = '') {
    this.#root = root === ROOT ? '' : root;
  }

  get isNone(): boolean {
    return this.#root === '';
  }

  /** Where it is in the cluster. */
  full(path: string): string {
    if (this.#root === '' || typeof path !== 'string' || !path.startsWith(ROOT)) return path;
    return path === ROOT ? this.#root : this.#root + path;
  }

  /** As its callers know it. */
  shown(path: string): string {
    if (this.#root === '' || !isWithin(path, this.#root)) return path;
    return path === this.#root ? ROOT : path.slice(this.#root.length);
  }

  node(node: TreeNode): TreeNode {
    return this.isNone ? node : { ...node, path: this.shown(node.path) };
  }
}

export const NO_ROOT = new Root();

/** What a message holds besides its text and data. */
const ENVELOPE_BYTES = 32;

/** Highest revision that any answer of this client has shown: the floor of its session reads. */
export interface Seen {
  revision: number;
  /** The history that it belongs to; empty until a member has named it. */
  readonly history: string;
}

/** Once for every call: looked up once. */
let operationProblem: ((body: OperationBody) => string | undefined) | undefined;

interface PlanParts<T> extends Omit<OperationPlan<T>, 'message'> {
  readonly body: OperationBody;
  /** The commonest are looked at by hand: it costs a tenth of looking at any message. */
  readonly isSound?: boolean;
}

/**
 * What each call on the tree sends, and how its answer is read. Messages are built once and sent as
 * they stand; the rest of the client never looks inside.
 */
export function plan<T>(parts: PlanParts<T>): OperationPlan<T> {
  const { body, isWrite, isAct, bytes, read } = parts;
  if (parts.isSound !== true) {
    operationProblem ??= codec('StreamOperation').problem;
    checkRequest(operationProblem(body));
  }
  if (bytes > REQUEST_BYTES_MAX) {
    const text = `a request of about ${bytes} bytes; ${REQUEST_BYTES_MAX} is the limit`;
    throw new RollcallError('TOO_LARGE', text);
  }
  const message = { id: 0, seq: 0, timeoutMs: 0, ...body };
  return { message, isWrite, isAct, bytes: ENVELOPE_BYTES + bytes, read };
}

export interface ReadTerms {
  /** 0 linearizable, 1 session. */
  readonly consistency: number;
  readonly minRevision: number;
}

/** Session reads never go back behind what this client has seen. */
export function readTerms(
  { consistency = 'linearizable' }: api.CallOptions,
  seen: Seen,
): ReadTerms {
  const isKnown = consistency === 'session' || consistency === 'linearizable';
  check('consistency', isKnown, 'linearizable or session');
  return consistency === 'session'
    ? { consistency: 1, minRevision: seen.revision }
    : { consistency: 0, minRevision: 0 };
}

export function planGet(path: string, terms: ReadTerms): OperationPlan<TreeNode | undefined> {
  const body = { get: { path, ...terms } };
  const isSound = isText(path);
  return plan({ body, isWrite: false, bytes: lengthOf(path), read: readGet, isSound });
}

/** What any living member answers at once, whatever roles the asker has: which services stand behind the last name. */
export const PROBE = {
  services: { consistency: 1, minRevision: 0, limit: 1, after: '\u{10ffff}' },
};

export function planProbe(): OperationPlan<void> {
  return plan({ body: PROBE, isWrite: false, bytes: 1, read: () => undefined });
}

export function isText(path: unknown): boolean {
  return typeof path === 'string' && path.isWellFormed();
}

/** Of a path; what is none is refused with the rest of its request. */
export function lengthOf(text: string): number {
  return typeof text === 'string' ? text.length : 0;
}

function readGet(response: OperationResponse): TreeNode | undefined {
  const { node } = answered(response, response.get);
  return node && nodeOf(node);
}

/** `cause`: what went wrong last on the way to a member. */
export function unreachable(
  outcome: FailureOutcome,
  cause: RollcallError | undefined,
): RollcallError {
  // One that answers, and does not believe who we are.
  if (cause?.code === 'UNAUTHENTICATED') return withOutcome(cause, outcome);
  const text =
    cause === undefined
      ? 'no member has answered in time'
      : `no member answers: ${plainText(cause)}`;
  return new RollcallError('UNAVAILABLE', text, { outcome, cause, reason: cause?.reason });
}

/** `cutOffBy`: why no member is in reach; then that is the reason, unless it may have been applied. */
export function tooLate(
  { outcome, timeoutMs }: Operation,
  cutOffBy: RollcallError | undefined,
): RollcallError {
  if (outcome === 'not-applied' && cutOffBy !== undefined) return unreachable(outcome, cutOffBy);
  return new RollcallError('TIMEOUT', `not answered within ${timeoutMs} ms`, { outcome });
}

/** Waited for in vain: `what` is missing, or only word of it. `trouble`: on the way there, when there was some. */
export function notInTime(
  what: string,
  cutOffBy: RollcallError | undefined,
  trouble: unknown,
): RollcallError {
  if (cutOffBy === undefined) return new RollcallError('TIMEOUT', what, { cause: trouble });
  const text = `${what}: no member answers: ${plainText(cutOffBy)}`;
  return new RollcallError('TIMEOUT', text, { cause: cutOffBy });
}

export function breaking({ outcome }: Operation, cause: RollcallError): RollcallError {
  const text = `this request breaks every connection that it is sent on: ${plainText(cause)}`;
  return new RollcallError('PROTOCOL', text, { outcome, cause });
}

export function closed(outcome: FailureOutcome = 'not-applied'): RollcallError {
  return new RollcallError('CLOSED', 'the client was closed', { outcome });
}

export function sessionEnded(cause: string): RollcallError {
  return new RollcallError('SESSION_EXPIRED', `the session has ended: ${cause}`);
}

export function ofAnotherHistory(): RollcallError {
  const text =
    'another cluster answers now, or this one was restored: the request was meant for the former';
  return new RollcallError('WRONG_CLUSTER', text);
}

export function withOutcome(error: RollcallError, outcome: FailureOutcome): RollcallError {
  if (error.outcome === outcome) return error;
  const { code, reason, retryAfterMs, endpoint, position, cause = error } = error;
  return new RollcallError(code, plainText(error), {
    outcome,
    cause,
    reason,
    ...(retryAfterMs !== undefined && { retryAfterMs }),
    ...(endpoint !== undefined && { endpoint }),
    ...(position !== undefined && { position }),
  });
}

/** A connection that was in use, or was to be. `why`: what its member does, or does not. */
export function lost(endpoint: string, why: string): RollcallError {
  const text = `${endpoint} ${why}`;
  return new RollcallError('UNAVAILABLE', text, { outcome: 'unknown', endpoint });
}

export function stranger(endpoint: string): RollcallError {
  return lost(endpoint, 'belongs to another cluster, or to an older state of this one');
}

/**
 * `over`: the session is gone. `moved`: another attachment took it. `again`: send it again, the same
 * seq. `final`: tell the caller.
 */
type Verdict = 'over' | 'moved' | 'again' | 'final';

/** Where the member, not the request, is at fault: another one may do better. */
const MEMBER_FAULTS: ReadonlySet<string> = new Set(['NO_QUORUM', 'UNAVAILABLE', 'CLOSED']);
const SESSION_OVER: ReadonlySet<string> = new Set(['SESSION_EXPIRED', 'WRONG_SECRET']);
const ATTACH_LOST: ReadonlySet<string> = new Set(['MOVED', 'NO_SESSION']);
/** Besides what is always worth another try. */
const TURNED_AWAY: readonly string[] = ['CLOSED', 'SEQ_GAP', 'WINDOW_FULL'];

/** What a failed request means for its connection: pure. */
export function verdictOf(detail: wire.ErrorDetail, isWrite: boolean): Verdict {
  if (SESSION_OVER.has(detail.code)) return 'over';
  if (ATTACH_LOST.has(detail.code)) return 'moved';
  const isPassing = detail.retryable || isRetryable(detail.code as ErrorCode);
  if (isPassing || TURNED_AWAY.includes(detail.code)) return 'again';
  const isUnknown = detail.outcome === wire.FailureOutcome.FAILURE_OUTCOME_UNKNOWN;
  // RESULT_DROPPED will never be known; anything else that is unknown can be resolved by its seq.
  return isWrite && isUnknown && detail.code === 'ABORTED' ? 'again' : 'final';
}

export function isMemberAtFault(code: string): boolean {
  return MEMBER_FAULTS.has(code);
}

export function wasNotApplied(detail: wire.ErrorDetail): boolean {
  return detail.outcome === wire.FailureOutcome.FAILURE_OUTCOME_NOT_APPLIED;
}

/** What a watch has shown its reader by this, or will before it answers anything newer. */
export function revisionShown(response: wire.WatchResponse): number {
  const { events, snapshot, bookmark, live } = response;
  return events?.revision ?? snapshot?.revision ?? bookmark ?? live ?? 0;
}

/** What an answer has seen; 0 when it says nothing. */
export function revisionOf(response: wire.OperationResponse): number {
  const result =
    response.set ??
    response.get ??
    response.create ??
    response.delete ??
    response.transact ??
    response.list ??
    response.getAcl ??
    response.history ??
    response.register ??
    response.instances ??
    response.services;
  return result?.revision ?? response.done ?? 0;
}

export function aborted(
  signal: AbortSignal,
  outcome: FailureOutcome = 'not-applied',
): RollcallError {
  return new RollcallError('ABORTED', 'the caller aborted', { outcome, cause: signal.reason });
}
