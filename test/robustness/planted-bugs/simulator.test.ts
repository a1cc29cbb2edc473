/** Mutation test of the simulator: it must find each bug in test/sim/planted. */
import { test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/tools.js';

test('the simulator finds every planted bug', { timeout: 240 * MINUTE_MS }, async () => {
  await runTool('test/tools/planted-bugs.mjs');
});
