/** Reduces expensive property tests and large tables in `npm test`. */
import { inject } from 'vitest';
import { FIXED_SEED } from '../../tiers.mjs';

/**
 * Returns an eighth of `full` in `npm test`, and all of it when the integration tier runs the test
 * again with its own seed.
 */
export function propertyRuns(full: number): number {
  return inject('seed') === FIXED_SEED ? Math.ceil(full / 8) : full;
}

/**
 * Returns every `stride`-th row in `npm test`, and all rows in the integration tier, which runs
 * every test file that calls this function again.
 */
export function sampleRows<Row>(rows: readonly Row[], stride: number): readonly Row[] {
  return inject('seed') === FIXED_SEED ? rows.filter((_, i) => i % stride === 0) : rows;
}
