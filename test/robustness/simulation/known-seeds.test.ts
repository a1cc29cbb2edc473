/** Replays the simulator's seeds in test/regression-seeds.txt. */
import { readRegressionSeeds, SCENARIOS } from '../../regression-seeds.mjs';
import { testDeterminism, testSeeds } from '../../sim/range.js';
import type { Scenario } from '../../sim/run.js';

for (const name of SCENARIOS) {
  const seeds = readRegressionSeeds().flatMap(({ target, seed }) => (target === name ? seed : []));
  const scenario = name === 'default' ? undefined : (name as Scenario);
  if (seeds.length > 0) testSeeds(seeds, `the regression seeds of the ${name} scenario`, scenario);
}
// The first has access rules, a rotated token, a cloned host and a restore. The second has regions.
testDeterminism([134, 29], 'operations');
