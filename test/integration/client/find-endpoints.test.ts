/** An endpoints file that belongs to another user is ignored. Changing its owner requires root. */
import { chownSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test, vi } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { DEFAULT_ENDPOINT, setUpProject } from '../../support/client/endpoints-file.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

test('an endpoints file owned by another user is ignored, even through a symlink', (context) => {
  skipIfMissing(
    context,
    process.getuid?.() === 0 ? undefined : 'changing the owner of a file requires root',
  );
  const { project, file, reasons, find } = setUpProject();
  chownSync(file, 4711, 4711);
  expect(find()).toBe(DEFAULT_ENDPOINT);
  expect(reasons).toEqual([mentioning(file, '4711')]);
  rmSync(file);
  writeFileSync(join(project, 'theirs'), '10.0.0.2:8655');
  chownSync(join(project, 'theirs'), 4711, 4711);
  symlinkSync(join(project, 'theirs'), file);
  expect(find()).toBe(DEFAULT_ENDPOINT);
  vi.stubEnv('SUDO_UID', '4711');
  expect(find()).toBe('10.0.0.2:8655');
});
