/**
 * Regression test: replays the seeds in `seeds.txt`, each of which once violated a guarantee, in
 * the same way as `sim.test.ts`.
 */
import { testDeterminism, testSeeds } from '../../sim/range.js';
import { knownSeeds } from '../../sim/seeds.js';

testSeeds(knownSeeds(), 'seeds that once violated a guarantee');
// The first has access rules, a rotated token, a cloned host and a restore. The second has regions.
testDeterminism([134, 29], 'operations');
