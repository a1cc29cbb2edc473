/** Scales the number of runs of expensive property tests. */
import { inject } from 'vitest';
import { FIXED_SEED } from '../tiers.mjs';

/**
 * Returns a quarter of `full` under the fixed seed of `npm test`, which repeats the same inputs
 * every time. Returns all of it when the integration tier runs the test with a fresh seed.
 */
export function propertyRuns(full: number): number {
  return inject('seed') === FIXED_SEED ? Math.ceil(full / 4) : full;
}
