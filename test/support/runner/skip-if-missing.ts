/**
 * Skips a test with the given reason if a tool that it needs is missing, so that the skip is
 * counted and reported.
 */
import type { TestContext } from 'vitest';

export function skipIfMissing(context: TestContext, reason: string | undefined): void {
  if (reason !== undefined) context.skip(reason);
}
