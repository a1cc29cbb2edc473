/**
 * Runs the cluster simulation with random seeds derived from the current Git commit, so that every
 * commit tests new scenarios.
 */
import { range, testDeterminism, testSeeds } from '../../sim/range.js';
import { freshSeed } from '../../tiers.mjs';

const firstSeed = freshSeed();

testSeeds(range(firstSeed, 10), `10 fresh seeds from ${firstSeed}`);
testSeeds(range(firstSeed, 5), `5 fresh seeds with managed instances from ${firstSeed}`, 'checks');
testSeeds(range(firstSeed, 3), `3 fresh seeds with reconnect storms from ${firstSeed}`, 'storm');
testSeeds(range(firstSeed, 3), `3 fresh scenarios of operations from ${firstSeed}`, 'operations');
testDeterminism(range(firstSeed + 10, 3));
testSeeds(range(firstSeed, 6), `6 fresh seeds with lost writes from ${firstSeed}`, 'lost-writes');
