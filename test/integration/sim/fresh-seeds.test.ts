/** Whole clusters in virtual time, from seeds that are derived from the commit. */
import { range, testDeterminism, testSeeds } from '../../sim/range.js';
import { freshSeed } from '../../tiers.mjs';

const firstSeed = freshSeed();

testSeeds(range(firstSeed, 10), `10 fresh seeds from ${firstSeed}`);
testDeterminism(range(firstSeed + 10, 2));
