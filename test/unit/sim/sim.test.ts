/**
 * Simulates complete clusters in virtual time from fixed seeds. A failure prints the command that
 * reproduces it.
 */

import { testSeeds } from '../../sim/range.js';
import { FIXED_SEED } from '../../tiers.mjs';

testSeeds([FIXED_SEED], 'the faults of a fixed seed');
