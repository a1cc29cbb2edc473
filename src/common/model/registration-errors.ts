/** Classifies the errors of registration attempts, for the SDK and the programs that use it. */
import { type ErrorCode, isRollcallError, RollcallError } from './errors.js';

/** The codes that are transient for a registration, besides those that are for every call. */
const TRANSIENT_CODES: ReadonlySet<ErrorCode> = new Set<ErrorCode>([
  'SESSION_EXPIRED',
  'CLOSED',
  'MOVED',
  // The cluster was or is being replaced, and the instance must register with the new one too.
  'WRONG_CLUSTER',
  // Tokens and certificates expire and are renewed while the server is running.
  'UNAUTHENTICATED',
]);

/** Returns whether a later attempt may succeed although the instance is the same. */
export function isTransient({ code, retryable }: RollcallError): boolean {
  return retryable || TRANSIENT_CODES.has(code);
}

/**
 * Returns whether the cluster has rejected the instance or its credentials, as opposed to not
 * responding. This is the test for a program whose credentials are never renewed.
 */
export function isRejection(error: RollcallError): boolean {
  return !isTransient(error) || error.code === 'UNAUTHENTICATED';
}

export function toRollcallError(cause: unknown): RollcallError {
  return isRollcallError(cause) ? cause : new RollcallError('INTERNAL', String(cause), { cause });
}
