/** Simulated rollouts of correct and faulty versions. At full length, 5,000 are of correct ones. */
import { expect, test } from 'vitest';
import { figure, scaled, seed } from '../../support/drill.js';
import { CORRECT, FAULTY, type Scenario, simulate } from '../../support/rollout-model.js';

const TIMEOUT_MS = 900_000;

function measure(scenario: Scenario, runs: number) {
  const outcomes = simulate(scenario, runs, seed);
  const { promoted, blocked, rolledBack } = outcomes;
  figure(scenario, `${promoted} promoted, ${blocked} blocked, ${rolledBack} rolled back`);
  return outcomes;
}

test('at most one correct version in 500 is rolled back', { timeout: TIMEOUT_MS }, () => {
  const runs = scaled(500, 5_000);
  const all = CORRECT.map((scenario) => measure(scenario, runs / CORRECT.length));
  const rolledBack = all.reduce((sum, each) => sum + each.rolledBack, 0);
  figure('correct versions rolled back', `${rolledBack} of ${runs}`);
  expect(rolledBack).toBeLessThanOrEqual(runs / 500);
});

test.each(FAULTY)(
  'a faulty version (%s) is never promoted',
  { timeout: TIMEOUT_MS },
  (scenario) => {
    const runs = scaled(100, 1_000);
    const { promoted, rolledBack } = measure(scenario, runs);
    expect(promoted).toBe(0);
    expect(rolledBack).toBeGreaterThanOrEqual(0.95 * runs);
  },
);
