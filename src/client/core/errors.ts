/** The client's error constructors, and its classification of error responses. */

import type * as wire from '../../common/gen/index.js';
import {
  type ErrorCode,
  type FailureOutcome,
  isRetryable,
  messageWithoutCode,
  RollcallError,
} from '../../common/model/errors.js';
import { wasNotApplied } from '../../common/rpc/error-conversion.js';
import type { Operation } from './operation.js';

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
  isDelayedByTransfer = false,
): RollcallError {
  if (outcome === 'not-applied' && disconnectError !== undefined)
    return unreachableError(outcome, disconnectError);
  const hint = isDelayedByTransfer
    ? ' while a large message was crossing a slow link: raise the timeout, or set none'
    : '';
  const text = `request timed out after ${timeoutMs} ms${hint}`;
  return new RollcallError('TIMEOUT', text, { outcome });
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

export function poisonRequestError(
  { outcome }: Pick<Operation, 'outcome'>,
  cause: RollcallError,
): RollcallError {
  const text = `this request breaks every stream that it is sent on: ${messageWithoutCode(cause)}`;
  return new RollcallError('PROTOCOL', text, { outcome, cause });
}

export function responseLostError(): RollcallError {
  const text =
    'the response to a write was lost, and the storage quota left no room for the session that a safe retry needs: check whether the write was applied before you repeat it';
  return new RollcallError('UNAVAILABLE', text, { outcome: 'unknown' });
}

export function clientClosedError(outcome: FailureOutcome = 'not-applied'): RollcallError {
  return new RollcallError('CLOSED', 'the client was closed', { outcome });
}

export function sessionEndedError(cause: string): RollcallError {
  return new RollcallError('SESSION_EXPIRED', `the session has ended: ${cause}`);
}

export function sessionRequiredError(): RollcallError {
  const text = 'ephemeral nodes require a session; create them through session()';
  return new RollcallError('NO_SESSION', text);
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
  // Resending a write with the same sequence number resolves an unknown outcome. The exception is
  // RESULT_DROPPED, where the cluster has discarded the result.
  return isWrite && !wasNotApplied(detail) && detail.code === 'ABORTED' ? 'resend' : 'final';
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

export function abortedError(
  signal: AbortSignal,
  outcome: FailureOutcome = 'not-applied',
): RollcallError {
  return new RollcallError('ABORTED', 'the request was aborted by the caller', {
    outcome,
    cause: signal.reason,
  });
}
