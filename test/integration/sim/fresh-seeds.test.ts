/** Whole clusters in virtual time, from seeds that are derived from the commit. */
import { range, testDeterminism, testSeeds } from '../../sim/range.js';
import { freshSeed } from '../../tiers.mjs';

const first = freshSeed();

testSeeds(range(first, 10), `10 fresh seeds from ${first}`);
testDeterminism(range(first + 10, 2));
