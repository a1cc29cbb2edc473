/** Tests that a member's JSON log output escapes control characters. */
import { spawnSync } from 'node:child_process';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { INVISIBLE_CHARACTER, UNSAFE_TEXTS } from '../../../support/cli/control-characters.js';

it('the JSON log escapes control characters and preserves their values', () => {
  const loggerPath = join(import.meta.dirname, '../../../../dist/cli/member/logger.js');
  const program = `import { createLogger } from ${JSON.stringify(loggerPath)};
    createLogger({ name: 'r1', logLevel: 'info' }).info({ actor: ${JSON.stringify(UNSAFE_TEXTS)} }, 'a');`;
  const { stderr } = spawnSync(process.execPath, ['--input-type=module', '--eval', program]);
  expect(String(stderr)).not.toMatch(INVISIBLE_CHARACTER);
  expect(JSON.parse(String(stderr)).actor).toEqual(UNSAFE_TEXTS);
});
