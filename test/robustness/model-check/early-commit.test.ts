/** Checks the Spin model of early commit, and that the model fails without each of its rules. */
import { execFile, spawnSync } from 'node:child_process';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, type TestContext, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { MINUTE_MS } from '../../support/system/tools.js';

const MODEL = join(import.meta.dirname, 'early-commit.pml');
/** Four terms with three entries have more than 13 million states, too many for a test. */
const BOUNDS = [
  ['-DTERMS=4', '-DENTRIES=2'],
  ['-DTERMS=3', '-DENTRIES=3'],
] as const;
const OPTIONS = { timeout: 10 * MINUTE_MS };
const skipReason =
  spawnSync('spin', ['-V']).status === 0 ? undefined : 'spin is not installed (Debian: spin, gcc)';

/** Generates, compiles and runs the verifier, and returns its report. */
async function verify(context: TestContext, ...defines: string[]): Promise<string> {
  skipIfMissing(context, skipReason);
  const cwd = mkdtempSync(join(tmpdir(), 'rollcall-spin-'));
  context.onTestFinished(() => rmSync(cwd, { recursive: true, force: true }));
  const run = (command: string, ...args: string[]) =>
    promisify(execFile)(command, args, { cwd, signal: context.signal });
  await run('spin', ...defines, '-a', MODEL);
  await run('gcc', '-O2', '-w', '-DSAFETY', '-DNOREDUCE', '-o', 'pan', 'pan.c');
  return (await run('./pan', '-n')).stdout;
}

test.for(BOUNDS)(
  'no state of the early commit model violates safety with %s %s',
  OPTIONS,
  async (bounds, context) => {
    const report = await verify(context, ...bounds);
    expect(report).toContain('errors: 0');
    expect(report).not.toMatch(/not completed|too small|out of memory/i);
  },
);

test.for(['COMMIT_ANY_PREFIX', 'ANNOUNCE_UNSYNCED', 'ANNOUNCE_OLD_TERM'])(
  'the early commit model violates safety with %s',
  OPTIONS,
  async (macro, context) => {
    expect(await verify(context, ...BOUNDS[0], `-D${macro}`)).toMatch(
      /assertion violated .*committed/,
    );
  },
);
