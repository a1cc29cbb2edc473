/** Mutation test of the simulator: it must find each bug in test/sim/planted. */
import { test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test('the cluster simulator detects every bug that is deliberately injected into the source code', {
  timeout: 240 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/planted-bugs.mjs');
});
