/** The fixed simulator seeds for which `npm test` has no time. */
import { range, testSeeds } from '../../sim/range.js';
import { FIXED_SEED } from '../../tiers.mjs';

testSeeds(range(FIXED_SEED + 1, 3), 'fixed seeds');
testSeeds(range(FIXED_SEED, 2), 'fixed seeds with managed instances', 'checks');
testSeeds([FIXED_SEED], 'the reconnect storms of a fixed seed', 'storm');
