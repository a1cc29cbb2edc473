/**
 * Simulates complete clusters in virtual time from fixed seeds. A failure prints the command that
 * reproduces it.
 */
import { range, testDeterminism, testSeeds } from '../../sim/range.js';
import { FIXED_SEED } from '../../tiers.mjs';

testSeeds(range(FIXED_SEED, 4), '4 fixed seeds');
testSeeds(range(FIXED_SEED, 2), '2 fixed seeds with managed instances', 'checks');
testSeeds([FIXED_SEED], 'the reconnect storms of a fixed seed', 'storm');
testDeterminism([FIXED_SEED + 4]);
