/**
 * Regression test: replays the seeds in `seeds.txt`, each of which once violated a guarantee, in
 * the same way as `sim.test.ts`.
 */
import { testSeeds } from '../../sim/range.js';
import { knownSeeds } from '../../sim/seeds.js';

testSeeds(knownSeeds(), 'seeds that once violated a guarantee');
