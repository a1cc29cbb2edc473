/** Those that follow on the seeds of `sim.test.ts`. */
import { range, testSeeds } from '../../sim/range.js';
import { baseSeed, MORE_SEEDS, SEEDS } from '../../sim/seeds.js';

const first = (baseSeed() + SEEDS) >>> 0;

testSeeds(range(first, MORE_SEEDS), `${MORE_SEEDS} more seeds from ${first}`);
