/**
 * Error codes of validation messages. Validators return plain strings, so a size violation is marked
 * by a prefix. Only this file writes or reads that prefix.
 */
import { RollcallError } from '../model/errors.js';

const TOO_LARGE_PREFIX = 'too large: ';

/** Builds a validation message that `toValidationError` reports as TOO_LARGE. */
export function formatTooLarge(detail: string): string {
  return TOO_LARGE_PREFIX + detail;
}

/** Converts a validator's message to a TOO_LARGE or INVALID_ARGUMENT error. */
export function toValidationError(message: string): RollcallError {
  const code = message.startsWith(TOO_LARGE_PREFIX) ? 'TOO_LARGE' : 'INVALID_ARGUMENT';
  return new RollcallError(code, message);
}
