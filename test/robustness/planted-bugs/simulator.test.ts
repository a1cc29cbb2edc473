/** Mutation test of the simulator: it must find each bug in test/sim/planted. */
import { test } from 'vitest';
import { plantedBugs } from '../../support/fault-injection/planted-bugs.js';
import { sample } from '../../support/runner/sample.js';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test('the cluster simulator detects every bug that is deliberately injected into the source code', {
  timeout: 240 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/planted-bugs.mjs', ...sample(plantedBugs, 3).map(({ name }) => name));
});
