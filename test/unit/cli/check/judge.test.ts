/**
 * Tests the rise and fall thresholds of health checks. A single result does not change the state,
 * and an instance that has never passed a check stays STARTING instead of going DOWN.
 */
import fc from 'fast-check';
import { expect, it } from 'vitest';
import { HealthStateTracker } from '../../../../src/cli/check/runner.js';

function statesOf(answers: string, thresholds = { rise: 2, fall: 3 }): string[] {
  const judge = new HealthStateTracker(thresholds);
  return [...answers].map((answer) => judge.report(answer === '+'));
}

it.each([
  ['+', ['STARTING'], 'one success is not enough'],
  ['++', ['STARTING', 'UP'], 'UP after two successes'],
  ['+-++', ['STARTING', 'STARTING', 'STARTING', 'UP'], 'successes must be consecutive'],
  ['-----', Array(5).fill('STARTING'), 'stays STARTING if it never succeeds'],
  ['++---', ['STARTING', 'UP', 'UP', 'UP', 'DOWN'], 'DOWN after three failures'],
  ['++--+--', ['STARTING', 'UP', 'UP', 'UP', 'UP', 'UP', 'UP'], 'a success resets the failure count'],
  ['+---', ['STARTING', 'STARTING', 'STARTING', 'DOWN'], 'can go DOWN after a single success'],
  ['++---++', ['STARTING', 'UP', 'UP', 'UP', 'DOWN', 'DOWN', 'UP'], 'recovers from DOWN'],
])('health check results %s produce the states %j (%s)', (answers, states) => {
  expect(statesOf(answers)).toEqual(states);
});

it('the state changes to UP only after `rise` consecutive successes, and to DOWN only after `fall` consecutive failures', () => {
  const answers = fc.array(fc.boolean(), { maxLength: 60 });
  const thresholds = fc.record({
    rise: fc.integer({ min: 1, max: 4 }),
    fall: fc.integer({ min: 1, max: 4 }),
  });
  fc.assert(
    fc.property(answers, thresholds, (list, { rise, fall }) => {
      const judge = new HealthStateTracker({ rise, fall });
      let before = judge.state;
      for (const [i, isWell] of list.entries()) {
        const state = judge.report(isWell);
        const wanted = isWell ? rise : fall;
        const lately = list.slice(Math.max(0, i + 1 - wanted), i + 1);
        const isDue = lately.length === wanted && lately.every((each) => each === isWell);
        const isFirst = !list.slice(0, i + 1).includes(true);
        if (state !== before) expect(state).toBe(isWell ? 'UP' : 'DOWN');
        if (isDue && !isFirst) expect(state).toBe(isWell ? 'UP' : 'DOWN');
        if (!isDue || isFirst) expect(state).toBe(before);
        before = state;
      }
    }),
  );
});
