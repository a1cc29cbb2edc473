/**
 * Operations on a session stream: the request message, the response parser and the waiting caller.
 * Messages are built once and resent unchanged. A caller may give up early (deadline or abort), but
 * a write that already has a sequence number is still resolved, because sequence numbers must have
 * no gaps. This file also has the client's error constructors and its classification of error
 * responses.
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
import type { ProtocolData } from '../../model/instance-extension.js';
import { REQUEST_BYTES_MAX } from '../../model/limits.js';
import { NULL_DATA, type TreeNode } from '../../model/node.js';
import { isWithin, ROOT } from '../../model/path.js';
import { messageWithoutCode } from '../../rpc/error-conversion.js';
import type { Outgoing } from '../../rpc/message-types.js';
import { fromEventsMessage, fromNodeMessage } from '../../rpc/proto-conversions.js';
import { codec } from '../../rpc/service-definitions.js';
import type * as api from '../types.js';
import { check, checkRequest } from './validate-arguments.js';

export type OperationBody = Outgoing<
  Omit<StreamOperation, 'id' | 'seq' | 'timeoutMs' | 'proposalTimeoutMs' | 'operation'>
>;

/** The wire message of an operation. `id` and `seq` are filled in when it is sent. */
export type OperationMessage = {
  id: number;
  seq: number;
  timeoutMs: number;
  proposalTimeoutMs?: number;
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
  readonly isWrite: boolean;
  readonly isSessionlessWrite: boolean;
  readonly isCleanup: boolean;
  readonly bytes: number;
  readonly timeoutMs: number;
  readonly parseResponse: (response: OperationResponse) => T;
  /** Position of the operation in its connection's call order. */
  order = 0;
  /** True once the operation needs no further sending or response. */
  isDone = false;
  /** True if the operation was sent on the current stream. */
  isSent = false;
  /** True if the operation was ever sent on any stream, so it may have been applied. */
  wasSent = false;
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
  dueMs = 0;
  list: DeadlineList | undefined;
  previous: DeadlineEntry | undefined;
  next: DeadlineEntry | undefined;
  #resolve: ((value: T) => void) | undefined;
  #reject: ((error: unknown) => void) | undefined;
  #onSettled: (() => void) | undefined;

  constructor(plan: OperationPlan<T>, timeoutMs: number) {
    this.message = plan.message;
    this.isWrite = plan.isWrite;
    this.isSessionlessWrite = plan.isSessionlessWrite === true;
    this.isCleanup = plan.isCleanup === true;
    this.bytes = plan.bytes;
    this.parseResponse = plan.parseResponse;
    this.timeoutMs = timeoutMs;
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

/** Returns `payload`, the expected field of the response. Throws PROTOCOL if it is missing. */
export function expectResult<T>({ result }: OperationResponse, payload: T | undefined): T {
  if (payload !== undefined) return payload;
  const text = `unexpected response type: ${result ?? 'no result'}`;
  throw new RollcallError('PROTOCOL', text, { outcome: 'unknown' });
}

/**
 * Returns a `catch` handler that turns errors with the given codes into undefined and rethrows all
 * others.
 */
export function ignoreErrorCodes(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!isRollcallError(error) || !codes.includes(error.code)) throw error;
  };
}

/**
 * Converts a protobuf node to the public type. The data is copied, because a view into the buffer
 * would keep the whole received frame in memory.
 */
export function toTreeNode(message: wire.Node): TreeNode {
  const node = fromNodeMessage(message);
  return { ...node, ...copyData(node) };
}

function copyData({ data }: { readonly data: Uint8Array }): Pick<TreeNode, 'data' | 'isNull'> {
  const copy = Buffer.from(data);
  return data === NULL_DATA ? { data: copy, isNull: true } : { data: copy };
}

export function toTreeChanges(events: wire.Events): api.TreeChange[] {
  return fromEventsMessage(events).events.map((event) => {
    const { type, path, stat, cause, override, extension } = event;
    const metadata = { ...(override && { override }), ...(extension && { extension }) };
    return { type, path, node: { path, ...copyData(event), stat, ...metadata }, cause };
  });
}

/**
 * Implements the `root` option: a prefix for all node paths of a client, like ZooKeeper's chroot.
 * Returned paths have the prefix removed. An invalid path is passed through unchanged, so that the
 * cluster rejects it.
 */
export class PathPrefix {
  /** The path prefix, or empty if there is none. */
  readonly #root: string;

  constructor(root = '') {
    this.#root = root === ROOT ? '' : root;
  }

  get isEmpty(): boolean {
    return this.#root === '';
  }

  /** Converts a client path to the full path in the cluster. */
  toFullPath(path: string): string {
    if (this.#root === '' || typeof path !== 'string' || !path.startsWith(ROOT)) return path;
    return path === ROOT ? this.#root : this.#root + path;
  }

  /** Converts a full path in the cluster to the path that the client sees. */
  toClientPath(path: string): string {
    if (this.#root === '' || !isWithin(path, this.#root)) return path;
    return path === this.#root ? ROOT : path.slice(this.#root.length);
  }

  toClientNode(node: TreeNode): TreeNode {
    return this.isEmpty ? node : { ...node, path: this.toClientPath(node.path) };
  }
}

export const NO_ROOT = new PathPrefix();

/** Estimated per-message overhead in addition to its strings and data. */
const ENVELOPE_BYTES = 32;

/**
 * The highest revision that this client has seen in any response, which is the minimum revision of
 * its session reads.
 */
export interface ObservedRevision {
  revision: number;
  /** The cluster epoch of `revision`. Empty until a member has reported one. */
  readonly clusterEpoch: string;
}

/** The StreamOperation validator. It is cached because every call uses it. */
let validateOperation: ((body: OperationBody) => string | undefined) | undefined;

interface PlanOptions<T> extends Omit<OperationPlan<T>, 'message'> {
  readonly body: OperationBody;
  /**
   * True if the body was already validated. The most common operations are checked by hand, which
   * costs a tenth of the generic validation.
   */
  readonly isValidated?: boolean;
}

/**
 * Validates a request and builds its operation plan: the message to send and the response parser.
 * The message is built once, and the rest of the client treats it as opaque.
 */
export function createPlan<T>(options: PlanOptions<T>): OperationPlan<T> {
  const { body, isWrite, isSessionlessWrite, bytes, parseResponse } = options;
  if (options.isValidated !== true) {
    validateOperation ??= codec('StreamOperation').validate;
    checkRequest(validateOperation(body));
  }
  if (bytes > REQUEST_BYTES_MAX) {
    const text = `request of about ${bytes} bytes exceeds the limit of ${REQUEST_BYTES_MAX} bytes`;
    throw new RollcallError('TOO_LARGE', text);
  }
  const message = { id: 0, seq: 0, timeoutMs: 0, ...body };
  return { message, isWrite, isSessionlessWrite, bytes: ENVELOPE_BYTES + bytes, parseResponse };
}

export interface ReadConsistency {
  /** Wire value of the consistency level: 0 for linearizable, 1 for session. */
  readonly consistency: number;
  readonly minRevision: number;
}

/**
 * Returns the consistency fields of a read request. Session reads never return data older than what
 * this client has seen.
 */
export function toReadConsistency(
  { consistency = 'linearizable' }: api.CallOptions,
  observed: ObservedRevision,
): ReadConsistency {
  const isValid = consistency === 'session' || consistency === 'linearizable';
  check('consistency', isValid, 'linearizable or session');
  return consistency === 'session'
    ? { consistency: 1, minRevision: observed.revision }
    : { consistency: 0, minRevision: 0 };
}

export function planGet(
  path: string,
  readOptions: ReadConsistency,
): OperationPlan<TreeNode | undefined> {
  const body = { get: { path, ...readOptions } };
  const isValidated = isWellFormedString(path);
  return createPlan({
    body,
    isWrite: false,
    bytes: getStringLength(path),
    parseResponse: parseGetResponse,
    isValidated,
  });
}

export function planGetProtocolData(
  path: string,
  readOptions: ReadConsistency,
): OperationPlan<ProtocolData | undefined> {
  return createPlan({
    body: { get: { path, ...readOptions, withProtocolData: true } },
    isWrite: false,
    bytes: getStringLength(path),
    parseResponse: (response) => {
      const { protocolData: data } = expectResult(response, response.get);
      return data && ({ protocol: data.protocol, json: data.json } as ProtocolData);
    },
  });
}

/**
 * A cheap request used as a liveness probe. It lists services after the highest possible name, so
 * any member returns an empty result immediately, regardless of the client's permissions.
 */
export const PROBE_REQUEST = {
  services: { consistency: 1, minRevision: 0, limit: 1, after: '\u{10ffff}' },
};

export function planProbe(): OperationPlan<void> {
  return createPlan({
    body: PROBE_REQUEST,
    isWrite: false,
    bytes: 1,
    parseResponse: () => undefined,
  });
}

export function isWellFormedString(path: unknown): boolean {
  return typeof path === 'string' && path.isWellFormed();
}

/**
 * Returns the length of a string, or 0 for a non-string, which request validation rejects later.
 */
export function getStringLength(text: string): number {
  return typeof text === 'string' ? text.length : 0;
}

function parseGetResponse(response: OperationResponse): TreeNode | undefined {
  const { node } = expectResult(response, response.get);
  return node && toTreeNode(node);
}

/**
 * Creates the error for when no member is reachable. `cause` is the most recent connection error.
 */
export function unreachableError(
  outcome: FailureOutcome,
  cause: RollcallError | undefined,
): RollcallError {
  // The member is reachable but rejected the client's credentials, so report that error instead.
  if (cause?.code === 'UNAUTHENTICATED') return withOutcome(cause, outcome);
  const text =
    cause === undefined
      ? 'timed out waiting for a member to respond'
      : `no member is reachable: ${messageWithoutCode(cause)}`;
  return new RollcallError('UNAVAILABLE', text, { outcome, cause, reason: cause?.reason });
}

/**
 * Creates the error for an operation that missed its deadline. If no member is reachable
 * (`disconnectError`), that is reported as the cause, unless the operation may have been applied.
 */
export function operationTimeoutError(
  { outcome, timeoutMs }: Operation,
  disconnectError: RollcallError | undefined,
): RollcallError {
  if (outcome === 'not-applied' && disconnectError !== undefined)
    return unreachableError(outcome, disconnectError);
  return new RollcallError('TIMEOUT', `request timed out after ${timeoutMs} ms`, { outcome });
}

/**
 * Creates the error for a wait that timed out. `description` says what was missing; if no member is
 * reachable, the connection error is appended. `lastError` is any error that occurred while
 * waiting.
 */
export function waitTimeoutError(
  description: string,
  disconnectError: RollcallError | undefined,
  lastError: unknown,
): RollcallError {
  if (disconnectError === undefined)
    return new RollcallError('TIMEOUT', description, { cause: lastError });
  const text = `${description}: no member is reachable: ${messageWithoutCode(disconnectError)}`;
  return new RollcallError('TIMEOUT', text, { cause: disconnectError });
}

export function poisonRequestError({ outcome }: Operation, cause: RollcallError): RollcallError {
  const text = `this request breaks every stream that it is sent on: ${messageWithoutCode(cause)}`;
  return new RollcallError('PROTOCOL', text, { outcome, cause });
}

export function clientClosedError(outcome: FailureOutcome = 'not-applied'): RollcallError {
  return new RollcallError('CLOSED', 'the client was closed', { outcome });
}

export function sessionEndedError(cause: string): RollcallError {
  return new RollcallError('SESSION_EXPIRED', `the session has ended: ${cause}`);
}

export function epochChangedError(): RollcallError {
  const text =
    'the cluster was replaced or restored; the request was meant for the previous cluster epoch';
  return new RollcallError('WRONG_CLUSTER', text);
}

export function withOutcome(error: RollcallError, outcome: FailureOutcome): RollcallError {
  if (error.outcome === outcome) return error;
  const { code, reason, retryAfterMs, endpoint, position, cause = error } = error;
  return new RollcallError(code, messageWithoutCode(error), {
    outcome,
    cause,
    reason,
    ...(retryAfterMs !== undefined && { retryAfterMs }),
    ...(endpoint !== undefined && { endpoint }),
    ...(position !== undefined && { position }),
  });
}

/**
 * Creates the error for a connection that was lost or could not be established. `reason` is a
 * phrase that follows the endpoint, such as "has no leader".
 */
export function connectionLostError(endpoint: string, reason: string): RollcallError {
  const text = `${endpoint} ${reason}`;
  return new RollcallError('UNAVAILABLE', text, { outcome: 'unknown', endpoint });
}

export function foreignClusterError(endpoint: string): RollcallError {
  return connectionLostError(endpoint, 'belongs to a different cluster or an older cluster epoch');
}

/**
 * How the connection handles an error response. `session-ended`: the session has ended. `moved`:
 * another connection attached to the session. `resend`: resend with the same sequence number.
 * `final`: return the error to the caller.
 */
type ErrorAction = 'session-ended' | 'moved' | 'resend' | 'final';

/**
 * Error codes that indicate a problem with the member rather than the request, so another member
 * may succeed.
 */
const MEMBER_FAULT_CODES: ReadonlySet<string> = new Set(['NO_QUORUM', 'UNAVAILABLE', 'CLOSED']);
const SESSION_ENDED_CODES: ReadonlySet<string> = new Set(['SESSION_EXPIRED', 'WRONG_SECRET']);
const ATTACHMENT_LOST_CODES: ReadonlySet<string> = new Set(['MOVED', 'NO_SESSION']);
/** Error codes that the connection retries in addition to the generally retryable ones. */
const EXTRA_RETRYABLE_CODES: readonly string[] = ['CLOSED', 'SEQ_GAP', 'WINDOW_FULL'];

/** Classifies an error response to decide how the connection handles it. */
export function classifyErrorResponse(detail: wire.ErrorDetail, isWrite: boolean): ErrorAction {
  if (SESSION_ENDED_CODES.has(detail.code)) return 'session-ended';
  if (ATTACHMENT_LOST_CODES.has(detail.code)) return 'moved';
  const isTransient = detail.retryable || isRetryable(detail.code as ErrorCode);
  if (isTransient || EXTRA_RETRYABLE_CODES.includes(detail.code)) return 'resend';
  const isUnknown = detail.outcome === wire.FailureOutcome.FAILURE_OUTCOME_UNKNOWN;
  // Resending a write with the same sequence number resolves an unknown outcome. The exception is
  // RESULT_DROPPED, where the cluster has discarded the result.
  return isWrite && isUnknown && detail.code === 'ABORTED' ? 'resend' : 'final';
}

/** Returns the caller's error if the response means that a write missed its proposal timeout. */
export function toLateWriteError(
  { isWrite, timeoutMs }: Operation,
  detail: wire.ErrorDetail,
): RollcallError | undefined {
  const isSkipped = detail.code === 'ABORTED' && wasNotApplied(detail);
  if (!isWrite || !(isSkipped || detail.code === 'SEQ_REUSED')) return undefined;
  const outcome = isSkipped ? 'not-applied' : 'unknown';
  return new RollcallError('TIMEOUT', `request timed out after ${timeoutMs} ms`, { outcome });
}

export function isMemberAtFault(code: string): boolean {
  return MEMBER_FAULT_CODES.has(code);
}

export function wasNotApplied(detail: wire.ErrorDetail): boolean {
  return detail.outcome === wire.FailureOutcome.FAILURE_OUTCOME_NOT_APPLIED;
}

/**
 * Returns the revision carried by a watch response (events, snapshot, bookmark or live message), or
 * 0 if it has none.
 */
export function getWatchRevision(response: wire.WatchResponse): number {
  const { events, snapshot, bookmark, live } = response;
  return events?.revision ?? snapshot?.revision ?? bookmark ?? live ?? 0;
}

/** Returns the revision of a response, or 0 if it has none. */
export function getResponseRevision(response: wire.OperationResponse): number {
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

export function abortedError(
  signal: AbortSignal,
  outcome: FailureOutcome = 'not-applied',
): RollcallError {
  return new RollcallError('ABORTED', 'the request was aborted by the caller', {
    outcome,
    cause: signal.reason,
  });
}
