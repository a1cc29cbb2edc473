/** Goal: what once broke a promise stays mended. Method: the seeds of `seeds.txt`, as in `sim.test.ts`. */
import { testSeeds } from '../../sim/range.js';
import { knownSeeds } from '../../sim/seeds.js';

testSeeds(knownSeeds(), 'seeds that broke one once');
