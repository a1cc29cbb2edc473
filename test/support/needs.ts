/**
 * Skips a test with the given reason if a tool that it needs is missing, so that the skip is
 * counted and reported.
 */
import type { TestContext } from 'vitest';

export function needs(context: TestContext, missing: string | undefined): void {
  if (missing !== undefined) context.skip(missing);
}
