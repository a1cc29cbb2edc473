/**
 * Error codes and the `RollcallError` class. The replicated state machine returns the
 * `RejectionCode`s; the other codes come from the member or the client before a request is applied.
 * Match on `code`, never on the message.
 */

import { RETRY_AFTER_MS } from './limits.js';

const STATE_MACHINE_CODES = [
  'NO_NODE',
  'NODE_EXISTS',
  'NO_PARENT',
  'BAD_VERSION',
  'NOT_EMPTY',
  'NO_CHILDREN_FOR_EPHEMERALS',
  'GUARD_FAILED',
  'INVALID_ARGUMENT',
  'TOO_LARGE',
  'SESSION_EXPIRED',
  'MOVED',
  'WRONG_SECRET',
  'SEQ_GAP',
  'SEQ_REUSED',
  'RESULT_DROPPED',
  'WINDOW_FULL',
  'NO_SESSION',
  'ID_IN_USE',
  'REPLACED',
  'DENIED',
  'QUOTA_EXCEEDED',
  'CONFIRMATION_REQUIRED',
] as const;

const MEMBER_AND_CLIENT_CODES = [
  'NO_QUORUM',
  'TIMEOUT',
  'ABORTED',
  'OVERLOADED',
  'BEHIND',
  'UNAVAILABLE',
  'CLOSED',
  'PROTOCOL',
  'COMPACTED',
  'WRONG_CLUSTER',
  'NEWER_VERSION',
  'WRONG_MEMBER',
  'REMOVED',
  'QUORUM_AT_RISK',
  'NO_INSTANCE',
  'DEREGISTERED',
  'UNIMPLEMENTED',
  'CORRUPT',
  'INTERNAL',
  'UNAUTHENTICATED',
  'OLDER_VERSION',
  'FAILED_PRECONDITION',
] as const;

/** The code with which the state machine rejects a command. */
export type RejectionCode = (typeof STATE_MACHINE_CODES)[number];
/** The machine-readable code that says why a request failed. Programs should branch on it. */
export type ErrorCode = RejectionCode | (typeof MEMBER_AND_CLIENT_CODES)[number];

/**
 * The state machine's rejection codes. Append only: the index of a code is its numeric value in the
 * log codec.
 */
export const REJECTION_CODES: readonly RejectionCode[] = STATE_MACHINE_CODES;
export const ERROR_CODES: readonly ErrorCode[] = [
  ...STATE_MACHINE_CODES,
  ...MEMBER_AND_CLIENT_CODES,
];

/** Error codes for which retrying the same request can succeed without any other change. */
const RETRYABLE: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'NO_QUORUM',
  'TIMEOUT',
  'OVERLOADED',
  'BEHIND',
  'UNAVAILABLE',
]);

/**
 * Whether a failed request took effect. `not-applied`: it definitely did not. `unknown`: it may
 * have been applied, or may still be.
 */
export type FailureOutcome = 'not-applied' | 'unknown';

export const ERROR_REASONS = [
  // Sent by a member.
  'TLS_REQUIRED',
  'TOKEN_EXPIRED',
  'HOST_NOT_ALLOWED',
  'CLIENT_CERTIFICATE_EXPIRED',
  'ISSUER_KEYS_UNAVAILABLE',
  'ISSUER_CHANGED',
  // Detected by the client.
  'PLAINTEXT_TOKEN',
  'INVALID_TLS_OPTIONS',
  'SERVER_CERTIFICATE_EXPIRED',
  'HOSTNAME_MISMATCH',
  'UNKNOWN_CA',
  'LIMIT_MISMATCH',
  'LOCK_HELD',
  'LOCK_LOST',
  'DEADLOCK',
] as const;

/** Distinguishes failures that share an error code but need different fixes. */
export type ErrorReason = (typeof ERROR_REASONS)[number];

/** Optional details of a `RollcallError` in addition to its code and message. */
export interface ErrorOptions {
  readonly reason?: ErrorReason | undefined;
  readonly hint?: string | undefined;
  readonly outcome?: FailureOutcome;
  readonly retryAfterMs?: number;
  readonly endpoint?: string;
  readonly position?: number;
  readonly cause?: unknown;
}

const BRAND = Symbol.for('rollcall.error');

/**
 * The error class for all operational failures. Check for it with `isRollcallError`, which also
 * works when several copies of the package are installed.
 */
export class RollcallError extends Error {
  override readonly name = 'RollcallError';
  readonly code: ErrorCode;
  /** Narrows `code`; undefined for most errors. */
  readonly reason: ErrorReason | undefined;
  /** What to do about this particular error, for people; undefined for most errors. */
  readonly hint: string | undefined;
  readonly retryable: boolean;
  readonly outcome: FailureOutcome;
  /** For OVERLOADED errors, how long to wait before retrying, in milliseconds. */
  readonly retryAfterMs: number | undefined;
  /** The member that returned the error, as HOST:PORT. */
  readonly endpoint: string | undefined;
  /**
   * For transactions, the zero-based index of the rejected operation, or −1 − index of the guard
   * that failed.
   */
  readonly position: number | undefined;
  readonly [BRAND] = true;

  constructor(code: ErrorCode, message: string, options: ErrorOptions = {}) {
    super(
      `${code}: ${message}`,
      options.cause === undefined ? undefined : { cause: options.cause },
    );
    this.code = code;
    this.reason = options.reason;
    this.hint = options.hint;
    this.retryable = isRetryable(code);
    this.outcome = options.outcome ?? 'not-applied';
    this.retryAfterMs = options.retryAfterMs;
    this.endpoint = options.endpoint;
    this.position = options.position;
  }
}

/**
 * Returns whether the value is a `RollcallError`, and has the given `code` if one is passed. Works
 * across multiple copies of the package.
 */
export function isRollcallError<C extends ErrorCode>(
  error: unknown,
  code?: C,
): error is RollcallError & { readonly code: C } {
  if (typeof error !== 'object' || error === null || !(BRAND in error)) return false;
  return code === undefined || (error as RollcallError).code === code;
}

export function invalidArgument(message: string): RollcallError {
  return new RollcallError('INVALID_ARGUMENT', message);
}

/**
 * Creates the OVERLOADED error with which a member rejects a request that it may accept shortly
 * afterwards.
 */
export function overloadedError(message: string): RollcallError {
  return new RollcallError('OVERLOADED', message, { retryAfterMs: RETRY_AFTER_MS });
}

/**
 * Returns whether an abort reason is a timeout, as from `AbortSignal.timeout`, rather than a
 * deliberate cancellation.
 */
export function isTimeout(reason: unknown): boolean {
  if (isRollcallError(reason, 'TIMEOUT')) return true;
  return reason instanceof Error && reason.name === 'TimeoutError';
}

export function isRetryable(code: ErrorCode): boolean {
  return RETRYABLE.has(code);
}

/** Returns the message of a thrown value, which need not be an `Error`. */
export function toErrorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error);
}

/** Returns a `catch` handler that turns errors with these codes into undefined. */
export function ignoreErrorCodes(...codes: readonly ErrorCode[]): (error: unknown) => undefined {
  return (error) => {
    if (!isRollcallError(error) || !codes.includes(error.code)) throw error;
  };
}

/** Returns the error message without its leading "CODE: " prefix. */
export function messageWithoutCode(error: RollcallError): string {
  const prefix = `${error.code}: `;
  return error.message.startsWith(prefix) ? error.message.slice(prefix.length) : error.message;
}
