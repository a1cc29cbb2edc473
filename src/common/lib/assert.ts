/**
 * Assertions stay enabled in production, so that a member with a broken invariant stops instead of
 * continuing in a wrong state. Use them only for programmer errors, never for conditions that a
 * client or peer can cause.
 */

export class AssertionError extends Error {
  override readonly name = 'AssertionError';
}

export function assert(condition: boolean, message: string): asserts condition {
  if (!condition) throw new AssertionError(message);
}

/** Exhaustiveness check for the end of a switch: an unhandled variant becomes a compile error. */
export function unreachable(value: never): never {
  throw new AssertionError(`unreachable: ${JSON.stringify(value)}`);
}
