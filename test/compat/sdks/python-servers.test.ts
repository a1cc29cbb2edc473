/** Runs the slow tests of the Python SDK, which start and replace uvicorn and gunicorn. */
import { execFile } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { root } from '../../../scripts/staleness.mjs';
import { MAIN } from '../../support/clusters/processes.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { useCpuLock } from '../../support/sdks/cpu-lock.js';
import { describeMissingTools } from '../../support/sdks/languages.js';
import { COMPILE_TIMEOUT_MS } from '../../support/system/languages.js';

useCpuLock('shared');

test('the slow tests of sdk/python pass', { timeout: COMPILE_TIMEOUT_MS }, async (context) => {
  skipIfMissing(context, describeMissingTools('python'));
  // The workers of a server leave their lock file there.
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-python-'));
  context.onTestFinished(() => rmSync(dir, { recursive: true }));
  const options = {
    cwd: join(root, 'sdk/python'),
    env: { ...process.env, ROLLCALL_BIN: MAIN, TMPDIR: dir },
    signal: context.signal,
  };
  const failure = await new Promise((resolve) =>
    execFile('uv', ['run', '--quiet', 'pytest', '-q', '-m', 'slow'], options, (error, stdout) =>
      resolve(error && `${error.message}\n${stdout}`),
    ),
  );
  expect(failure).toBeNull();
});
