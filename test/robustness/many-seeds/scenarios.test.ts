/**
 * Runs the deterministic cluster simulator on many seeds, beyond those of
 * test/robustness/simulation.
 */
import { inject, test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

const SEED_COUNT = 200;
const STORM_SEED_COUNT = 60;
const OPERATIONS_SEED_COUNT = 60;
const ROLLOUT_SEED_COUNT = 6;

test(`simulated cluster runs with ${SEED_COUNT} seeds violate no consistency guarantee`, {
  timeout: 30 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/simulate.mjs', '--first', inject('seed') + 100, '--seeds', SEED_COUNT);
});

test(`simulated clusters recover from the reconnect storms of ${STORM_SEED_COUNT} seeds`, {
  timeout: 30 * MINUTE_MS,
}, async () => {
  const seeds = ['--first', inject('seed') + 100, '--seeds', STORM_SEED_COUNT];
  await runTool('test/tools/simulate.mjs', '--scenario', 'storm', ...seeds);
});

test(`calls reach servers that respond in ${OPERATIONS_SEED_COUNT} scenarios of operations`, {
  timeout: 30 * MINUTE_MS,
}, async () => {
  const seeds = ['--first', inject('seed') + 100, '--seeds', OPERATIONS_SEED_COUNT];
  await runTool('test/tools/simulate.mjs', '--scenario', 'operations', ...seeds);
});

test(`rollouts and traffic splits keep their guarantees with ${ROLLOUT_SEED_COUNT} seeds`, {
  timeout: 30 * MINUTE_MS,
}, async () => {
  const seeds = ['--first', inject('seed'), '--seeds', ROLLOUT_SEED_COUNT];
  await runTool('test/tools/simulate.mjs', '--scenario', 'rollouts', ...seeds);
});
