/** Exhaustive search of the Raft core's state space within the published bounds. */
import { test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test('exhaustive model checking finds no reachable Raft state that violates a safety invariant', {
  timeout: 30 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/model-check.mjs');
});
