/**
 * Simulates rollouts of correct and faulty versions. A full-length run includes 5,000 rollouts of
 * correct versions.
 */
import { expect, test } from 'vitest';
import { recordMeasurement, scaled, seed } from '../../support/fault-injection/drill.js';
import {
  CORRECT_SCENARIOS,
  FAULTY_SCENARIOS,
  type Scenario,
  simulate,
} from '../../support/simulation/rollout-model.js';

const TIMEOUT_MS = 900_000;

function measure(scenario: Scenario, runs: number) {
  const outcomes = simulate(scenario, runs, seed);
  const { promoted, blocked, rolledBack } = outcomes;
  recordMeasurement(
    scenario,
    `${promoted} promoted, ${blocked} blocked, ${rolledBack} rolled back`,
  );
  return outcomes;
}

test('simulated rollouts roll back at most one correct version in 500', {
  timeout: TIMEOUT_MS,
}, () => {
  const runs = scaled(500, 5_000);
  const results = CORRECT_SCENARIOS.map((scenario) =>
    measure(scenario, runs / CORRECT_SCENARIOS.length),
  );
  const rolledBack = results.reduce((sum, result) => sum + result.rolledBack, 0);
  recordMeasurement('correct versions rolled back', `${rolledBack} of ${runs}`);
  expect(rolledBack).toBeLessThanOrEqual(runs / 500);
});

test.each(FAULTY_SCENARIOS)(
  'a faulty version (%s) is never promoted',
  { timeout: TIMEOUT_MS },
  (scenario) => {
    const runs = scaled(100, 1_000);
    const { promoted, rolledBack } = measure(scenario, runs);
    expect(promoted).toBe(0);
    expect(rolledBack).toBeGreaterThanOrEqual(0.95 * runs);
  },
);
