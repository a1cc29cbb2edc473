/** Coverage-guided fuzzing of every decoder of untrusted input. */
import { inject, test } from 'vitest';
import { MINUTE_MS, runTool } from '../../support/system/tools.js';

test('two minutes of coverage-guided fuzzing find no failure in any decoder', {
  timeout: 10 * MINUTE_MS,
}, async () => {
  await runTool('test/tools/fuzz.mjs', '--minutes', 2, '--seed', inject('seed'));
});
