/** Tests the ownership rule of the CLI's code cache that needs root, which `npm test` does not have. */
import { lchownSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { CodeCache } from '../../../src/cli/launcher/code-cache.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';

const OTHER_UID = 54_321;

test('root does not use the code cache through a link that another user owns', (context) => {
  skipIfMissing(context, process.geteuid?.() === 0 ? undefined : 'needs root to change an owner');
  const [home, target] = [temporaryDirectory(), temporaryDirectory()];
  const open = () => CodeCache.open('/opt/rollcall', { HOME: home });
  symlinkSync(target, join(home, '.cache'));
  expect(open()).toBeDefined();
  lchownSync(join(home, '.cache'), OTHER_UID, OTHER_UID);
  expect(open()).toBeUndefined();
});
