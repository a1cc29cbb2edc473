/**
 * Goal: no seed breaks a promise. Method: whole clusters in virtual time, each drawn from its seed; the commit says
 * which seeds. A failure names its seed and how to run it alone.
 */
import { expect, test } from 'vitest';
import { range, testSeeds } from '../../sim/range.js';
import { RUN, runSeed } from '../../sim/run.js';
import { baseSeed, SEEDS } from '../../sim/seeds.js';

const base = baseSeed();

testSeeds(range(base, SEEDS), `${SEEDS} seeds from ${base}, which the commit gives,`);

test('the same seed gives the same run', { timeout: 600_000 }, async () => {
  for (const seed of range(base, 3)) {
    const once = await runSeed({ seed, ...RUN });
    const again = await runSeed({ seed, ...RUN });
    expect([seed, again]).toEqual([seed, once]);
  }
});
