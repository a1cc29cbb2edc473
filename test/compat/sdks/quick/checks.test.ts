/** Runs the linters and tests of the Python and Go SDKs, and checks their generated code. */
import { execFile } from 'node:child_process';
import { cpSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, describe, expect, type TestContext, test } from 'vitest';
import { root } from '../../../../scripts/staleness.mjs';
import { MAIN } from '../../../support/clusters/processes.js';
import { skipIfMissing } from '../../../support/runner/skip-if-missing.js';
import { useCpuLock } from '../../../support/sdks/cpu-lock.js';
import {
  buildSdks,
  describeMissingTools,
  LANGUAGES,
  type Language,
} from '../../../support/sdks/languages.js';
import { COMPILE_TIMEOUT_MS } from '../../../support/system/languages.js';

const PYTHON_TOOLS = join(root, 'sdk/python/.venv/bin');

/** The checks of each SDK run in its directory, and so does the generator of its gRPC code. */
const SDKS = {
  python: {
    checks: ['ruff check ../..', 'ruff format --check', 'mypy', 'pytest -q'],
    generator: 'python scripts/generate.py',
    generated: 'src/rollcall/v1',
  },
  go: { checks: ['./check.sh'], generator: './generate.sh', generated: 'rollcallv1' },
};

useCpuLock('shared');

beforeAll(buildSdks, COMPILE_TIMEOUT_MS);

/** Fails the test, with the command's output, unless its exit code is 0. */
async function run({ signal }: TestContext, cwd: string, command: string): Promise<void> {
  const env = { ...process.env, ROLLCALL_BIN: MAIN, PATH: `${PYTHON_TOOLS}:${process.env.PATH}` };
  const failure = await new Promise((resolve) =>
    execFile('sh', ['-c', command], { cwd, env, signal }, (error, out) =>
      resolve(error && `${error.message}\n${out}`),
    ),
  );
  if (failure) expect.fail(`${failure}`);
}

for (const [language, { checks, generator, generated }] of Object.entries(SDKS)) {
  const directory = join(root, 'sdk', language);
  const skipReason = LANGUAGES.includes(language as Language)
    ? describeMissingTools(language as Language)
    : 'not in ROLLCALL_TEST_LANGUAGES';

  describe.concurrent(`sdk/${language}`, { timeout: COMPILE_TIMEOUT_MS }, () => {
    test.for(checks)('%s succeeds', async (command, context) => {
      skipIfMissing(context, skipReason);
      await run(context, directory, command);
    });

    // The generator runs in a copy, because the other tests are reading the code.
    test(`${generated} is what ${generator} writes`, async (context) => {
      skipIfMissing(context, skipReason);
      const copyRoot = mkdtempSync(join(tmpdir(), 'rollcall-sdk-'));
      context.onTestFinished(() => rmSync(copyRoot, { recursive: true }));
      const copy = join(copyRoot, 'sdk', language);
      cpSync(directory, copy, { recursive: true, filter: (path) => !/\/\.\w+$/.test(path) });
      for (const name of ['proto', 'buf.yaml'])
        cpSync(join(root, name), join(copyRoot, name), { recursive: true });
      symlinkSync(join(root, '.ci'), join(copyRoot, '.ci'));
      await run(context, copy, generator);
      await run(context, copy, `diff -rq -x __pycache__ ${generated} '${directory}/${generated}'`);
    });
  });
}
