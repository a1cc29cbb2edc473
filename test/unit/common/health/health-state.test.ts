/**
 * Tests the rise and fall thresholds of health checks. A single result does not change the state,
 * and an instance that has never passed a check stays STARTING instead of going DOWN.
 */
import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { HealthStateTracker } from '../../../../src/common/health/local/health-state.js';

const createTracker = (rise: number, fall: number) =>
  new HealthStateTracker({ successesBeforePassing: rise, failuresBeforeCritical: fall });
const toResult = (hasPassed: boolean) =>
  ({ status: hasPassed ? 'passing' : 'critical', output: '' }) as const;

function runChecks(results: string): string[] {
  const tracker = createTracker(2, 3);
  return [...results].map((result) => tracker.record(toResult(result === '+')));
}

it('a warning counts as a success, and becomes the result of the check', () => {
  const tracker = createTracker(2, 3);
  const warning = { status: 'warning', output: '429' } as const;
  tracker.record(toResult(true));
  expect([tracker.record(warning), tracker.result]).toEqual(['UP', warning]);
});

it.each([
  ['+', ['STARTING'], 'one success is not enough'],
  ['++', ['STARTING', 'UP'], 'UP after two successes'],
  ['+-++', ['STARTING', 'STARTING', 'STARTING', 'UP'], 'successes must be consecutive'],
  ['-----', Array(5).fill('STARTING'), 'stays STARTING if it never succeeds'],
  ['++---', ['STARTING', 'UP', 'UP', 'UP', 'DOWN'], 'DOWN after three failures'],
  [
    '++--+--',
    ['STARTING', 'UP', 'UP', 'UP', 'UP', 'UP', 'UP'],
    'a success resets the failure count',
  ],
  ['+---', ['STARTING', 'STARTING', 'STARTING', 'DOWN'], 'can go DOWN after a single success'],
  ['++---++', ['STARTING', 'UP', 'UP', 'UP', 'DOWN', 'DOWN', 'UP'], 'recovers from DOWN'],
])('health check results %s produce the states %j (%s)', (results, states) => {
  expect(runChecks(results)).toEqual(states);
});

it('a health-checked instance changes to UP only after the configured number of consecutive successes, and to DOWN likewise for failures', async () => {
  const results = fc.array(fc.boolean(), { maxLength: 60 });
  const thresholds = fc.record({
    rise: fc.integer({ min: 1, max: 4 }),
    fall: fc.integer({ min: 1, max: 4 }),
  });
  await fc.assert(
    fc.property(results, thresholds, (list, { rise, fall }) => {
      const tracker = createTracker(rise, fall);
      let previousState = tracker.state;
      for (const [i, isHealthy] of list.entries()) {
        const state = tracker.record(toResult(isHealthy));
        const threshold = isHealthy ? rise : fall;
        const recentResults = list.slice(Math.max(0, i + 1 - threshold), i + 1);
        const thresholdReached =
          recentResults.length === threshold &&
          recentResults.every((result) => result === isHealthy);
        const neverSucceeded = !list.slice(0, i + 1).includes(true);
        if (state !== previousState) expect(state).toBe(isHealthy ? 'UP' : 'DOWN');
        if (thresholdReached && !neverSucceeded) expect(state).toBe(isHealthy ? 'UP' : 'DOWN');
        if (!thresholdReached || neverSucceeded) expect(state).toBe(previousState);
        previousState = state;
      }
    }),
  );
});
