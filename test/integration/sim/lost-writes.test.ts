/** Runs fixed seeds of the simulator scenario in which a disk loses synced writes. */
import { expect, test } from 'vitest';
import { runLostWrites } from '../../sim/lost-writes.js';

const LOST_TRIM_SEED = 383009043;

test.each([1, 2, 3, 4, 5, 6, LOST_TRIM_SEED])(
  'lost writes violate no guarantee with seed %i',
  async (seed) => {
    expect((await runLostWrites(seed)).problems).toEqual([]);
  },
);
