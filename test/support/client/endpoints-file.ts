/** A project with an endpoints file in the parent of the working directory. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { onTestFinished, vi } from 'vitest';
import { findEndpoints } from '../../../src/client/find-endpoints.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

export const DEFAULT_ENDPOINT = '127.0.0.1:8655';

/** Everything is restored when the current test ends. */
export function setUpProject() {
  vi.stubEnv('ROLLCALL_ENDPOINTS', '');
  const project = temporaryDirectory();
  mkdirSync(join(project, '.rollcall'), { mode: 0o755 });
  mkdirSync(join(project, 'src'));
  const file = join(project, '.rollcall', 'endpoint');
  writeFileSync(file, '10.0.0.1:8655\n', { mode: 0o644 });
  vi.spyOn(process, 'cwd').mockReturnValue(join(project, 'src'));
  const reasons: string[] = [];
  onTestFinished(() => {
    vi.restoreAllMocks();
    vi.unstubAllEnvs();
  });
  const find = () => findEndpoints((reason) => reasons.push(reason)).trim();
  return { project, file, reasons, find };
}
