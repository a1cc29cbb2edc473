/** Exhaustive search of the Raft core's state space within the published bounds. */
import { test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/tools.js';

test('no reachable state of the Raft model violates an invariant', {
  timeout: 30 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/model-check.mjs');
});
