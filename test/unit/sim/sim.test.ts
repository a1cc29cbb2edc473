/**
 * Simulates complete clusters in virtual time from fixed seeds. A failure prints the command that
 * reproduces it.
 */

import { range, testSeeds } from '../../sim/range.js';
import { sampleRows } from '../../support/runner/property-runs.js';
import { FIXED_SEED } from '../../tiers.mjs';

testSeeds(sampleRows(range(FIXED_SEED, 4), 2), 'fixed seeds');
testSeeds(sampleRows(range(FIXED_SEED, 2), 2), 'fixed seeds with managed instances', 'checks');
testSeeds([FIXED_SEED], 'the reconnect storms of a fixed seed', 'storm');
