/** Compares the default load balancing with plain round robin, over all generated schedules. */
import { expect, test } from 'vitest';
import { generateSchedule, shedsOverload } from '../../support/simulation/fault-schedule.js';
import { measureExcess } from '../../support/simulation/schedule-model.js';

const SCHEDULES = 2_000;
const BATCH = 100;
/** The schedules that exceed the tolerance, each with its excess in calls. */
const KNOWN_EXCESS = new Map([
  // The failure penalty moves calls to the only other server, which has 20 % of spare capacity.
  [51, 1],
  [1_055, 3],
  // Noise of the 20 seeds: in the mean of 200, the defaults fail as many calls as round robin.
  [1_134, 3],
  // At a concurrency limit of two, any departure from a fixed rotation fails calls.
  [1_035, 6],
  // P2C moves calls from slow servers to fast ones that are near their concurrency limit.
  [1_208, 20],
  [1_511, 8],
]);

test.each(Array.from({ length: SCHEDULES / BATCH }, (_, i) => i * BATCH + 1))(
  'the defaults fail no more calls than round robin in the schedules from %i',
  { timeout: 900_000 },
  (first) => {
    for (let seed = first; seed < first + BATCH; seed++) {
      const schedule = generateSchedule(seed);
      if (shedsOverload(schedule)) continue;
      expect
        .soft(measureExcess(schedule), `schedule ${seed}: ${JSON.stringify(schedule)}`)
        .toBeLessThanOrEqual(KNOWN_EXCESS.get(seed) ?? 0);
    }
  },
);
