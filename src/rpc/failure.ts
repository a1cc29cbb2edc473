/**
 * Error serialization: converts between `RollcallError` and the ErrorDetail protobuf message, and
 * formats a message for every state machine rejection. Messages are for people; no logic may depend
 * on their text.
 */
import { type ErrorDetail, FailureOutcome } from '../gen/index.js';
import {
  ERROR_CODES,
  ERROR_REASONS,
  type ErrorCode,
  type RefusalCode,
  RollcallError,
} from '../model/errors.js';
import type { Refused } from '../model/outcome.js';
import { parentPath } from '../model/path.js';
import type { Outgoing } from './message-types.js';

/**
 * Message formatter for each rejection code. The argument is the affected path, or a description
 * supplied by the state machine.
 */
const REFUSAL_TEXTS: Readonly<Record<RefusalCode, (what: string) => string>> = {
  NO_NODE: (what) => `${what} does not exist`,
  NODE_EXISTS: (what) => `${what} already exists`,
  NO_PARENT: (what) =>
    `${parentPath(what) ?? 'the parent'} does not exist: create it before ${what}`,
  BAD_VERSION: (what) => `version mismatch for ${what}: read the node again`,
  // For a non-empty namespace, the state machine supplies the complete message.
  NOT_EMPTY: (what) => (what.startsWith('/') ? `${what} has children: delete them first` : what),
  NO_CHILDREN_FOR_EPHEMERALS: (what) => `an ephemeral node cannot have children: ${what}`,
  GUARD_FAILED: (what) => `a transaction guard failed: ${what}`,
  INVALID_ARGUMENT: (what) => what,
  TOO_LARGE: (what) => `too large: ${what}`,
  SESSION_EXPIRED: () => 'the session has expired: open a new one',
  MOVED: () => 'another connection has taken over the session',
  WRONG_SECRET: () => 'the secret does not belong to the session',
  SEQ_GAP: (last) => `requests of the session are missing: send those after seq ${last} first`,
  SEQ_REUSED: () => 'this seq was used for another request',
  RESULT_DROPPED: () => 'the result was already acknowledged and is no longer stored',
  WINDOW_FULL: () => 'too many unacknowledged requests: acknowledge results first',
  NO_SESSION: () => 'this request requires a session: open or attach one first',
  ID_IN_USE: (what) => `the id is in use by a live registration: ${what}`,
  REPLACED: (what) => `another registration has taken the id: ${what}`,
  DENIED: (what) => `not permitted: ${what}`,
  QUOTA_EXCEEDED: (what) => `quota exceeded: ${what}`,
};

export function refusalText({ code, detail }: Refused): string {
  return REFUSAL_TEXTS[code](detail);
}

/**
 * Converts an error to its wire form. `position` is the index of the transaction guard or operation
 * that failed.
 */
export function errorDetail(error: RollcallError, position = 0): Outgoing<ErrorDetail> {
  return {
    code: error.code,
    retryable: error.retryable,
    outcome:
      error.outcome === 'unknown'
        ? FailureOutcome.FAILURE_OUTCOME_UNKNOWN
        : FailureOutcome.FAILURE_OUTCOME_NOT_APPLIED,
    message: plainText(error),
    retryAfterMs: error.retryAfterMs ?? 0,
    position,
    ...(error.reason !== undefined && { reason: error.reason }),
  };
}

/** Returns the error message without its leading "CODE: " prefix. */
export function plainText(error: RollcallError): string {
  const prefix = `${error.code}: `;
  return error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message;
}

/**
 * Converts a received ErrorDetail to a `RollcallError`. `endpoint` is the HOST:PORT of the member
 * that responded.
 */
export function errorFrom(
  detail: ErrorDetail,
  endpoint?: string,
  ofTransaction = false,
): RollcallError {
  const isUnknown = detail.outcome === FailureOutcome.FAILURE_OUTCOME_UNKNOWN;
  const hasPosition = ofTransaction && (detail.position !== 0 || BY_STEP.has(detail.code));
  return new RollcallError(codeFrom(detail), detail.message, {
    reason: ERROR_REASONS.find((reason) => reason === detail.reason),
    outcome: isUnknown ? 'unknown' : 'not-applied',
    ...(detail.retryAfterMs > 0 && { retryAfterMs: detail.retryAfterMs }),
    ...(endpoint !== undefined && { endpoint }),
    ...(hasPosition && { position: detail.position }),
  });
}

/**
 * Error codes that always come from a single guard or operation of a transaction. For these codes,
 * position 0 means the first step rather than "no position".
 */
const BY_STEP: ReadonlySet<string> = new Set<RefusalCode>([
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
  'DENIED',
  'QUOTA_EXCEEDED',
]);

/** Maps an unknown error code from a newer version to the closest code that this version knows. */
function codeFrom(detail: ErrorDetail): ErrorCode {
  const known = ERROR_CODES.find((code) => code === detail.code);
  return known ?? (detail.retryable ? 'UNAVAILABLE' : 'INTERNAL');
}
