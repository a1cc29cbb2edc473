/** The number of runs of an expensive property test. */
import { inject } from 'vitest';
import { FIXED_SEED } from '../tiers.mjs';

/**
 * A quarter of `full` with the fixed seed of `npm test`, which repeats the same inputs every time,
 * and all of it when the integration tier runs the test with a fresh seed.
 */
export function propertyRuns(full: number): number {
  return inject('seed') === FIXED_SEED ? Math.ceil(full / 4) : full;
}
