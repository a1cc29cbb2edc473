/**
 * Soak test: runs real members under random faults of every kind, and validates the history with
 * the simulator's checkers.
 */
import { inject, test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test('a real cluster violates no consistency guarantee during three minutes of random faults', {
  timeout: 15 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/soak.mjs', '--minutes', 3, '--seed', inject('seed'));
});
