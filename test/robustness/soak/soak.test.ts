/** Real members under random faults of every kind, judged by the simulator's checkers. */
import { test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/tools.js';
import { freshSeed } from '../../tiers.mjs';

test('three minutes of random faults violate no guarantee', {
  timeout: 15 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/soak.mjs', '--minutes', 3, '--seed', freshSeed());
});
