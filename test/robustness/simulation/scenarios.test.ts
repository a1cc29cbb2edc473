/** Runs a few seeds of each scenario of the simulator. */
import { inject } from 'vitest';
import { range, testDeterminism, testSeeds } from '../../sim/range.js';

const firstSeed = inject('seed');

testSeeds(range(firstSeed, 10), `10 seeds from ${firstSeed}`);
testSeeds(range(firstSeed, 5), `5 seeds with managed instances from ${firstSeed}`, 'checks');
testSeeds(range(firstSeed, 3), `3 seeds with reconnect storms from ${firstSeed}`, 'storm');
testSeeds(range(firstSeed, 3), `3 scenarios of operations from ${firstSeed}`, 'operations');
testDeterminism(range(firstSeed + 10, 3));
testSeeds(range(firstSeed, 6), `6 seeds with lost writes from ${firstSeed}`, 'lost-writes');
// Every fourth seed would run a whole scenario of operations.
const quickSeeds = range(firstSeed, 4).filter((seed) => seed % 4 !== 3);
testSeeds(quickSeeds, `3 seeds across an upgrade from ${firstSeed}`, 'upgrade');
