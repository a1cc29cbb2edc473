import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkImagePrerequisites } from '../../../scripts/release/image.mjs';
import { mentioning } from '../../support/assertions/errors.js';

test('a release skips the container image if debootstrap or micromamba is not installed', () => {
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  const getuidSpy = vi.spyOn(process as { getuid: () => number }, 'getuid').mockReturnValue(0);
  vi.stubEnv('PATH', dir);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    getuidSpy.mockRestore();
    rmSync(dir, { recursive: true });
  });
  const missingToolsMessage = mentioning('debootstrap', 'micromamba');
  expect(checkImagePrerequisites()).toEqual(missingToolsMessage);
  writeFileSync(join(dir, 'debootstrap'), '', { mode: 0o755 });
  expect(checkImagePrerequisites()).toEqual(missingToolsMessage);
  writeFileSync(join(dir, 'micromamba'), '', { mode: 0o755 });
  expect(checkImagePrerequisites()).toBeUndefined();
});
