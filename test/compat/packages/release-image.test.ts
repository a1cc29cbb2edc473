import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { checkImagePrerequisites } from '../../../scripts/release/image.mjs';
import { mentioning } from '../../support/errors.js';

test('a release skips the container image if debootstrap or micromamba is not installed', () => {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-test-'));
  const asRoot = vi.spyOn(process as { getuid: () => number }, 'getuid').mockReturnValue(0);
  vi.stubEnv('PATH', folder);
  onTestFinished(() => {
    vi.unstubAllEnvs();
    asRoot.mockRestore();
    rmSync(folder, { recursive: true });
  });
  const missing = mentioning('debootstrap', 'micromamba');
  expect(checkImagePrerequisites()).toEqual(missing);
  writeFileSync(join(folder, 'debootstrap'), '', { mode: 0o755 });
  expect(checkImagePrerequisites()).toEqual(missing);
  writeFileSync(join(folder, 'micromamba'), '', { mode: 0o755 });
  expect(checkImagePrerequisites()).toBeUndefined();
});
