/**
 * The languages of the conformance suite, and how to build their programs. ROLLCALL_TEST_LANGUAGES
 * selects some of them, as in `python,go`.
 */
import { execFile } from 'node:child_process';
import { mkdirSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { root } from '../../../scripts/staleness.mjs';
import { hasCommand } from '../system/languages.js';

export type Language = 'node' | 'python' | 'go';

export const BUILD_DIR = join(root, '.builds', 'sdks');
const GO_PROGRAM = join(BUILD_DIR, 'go-conformance');

interface Toolchain {
  /** The command that must be installed. */
  readonly tool: string;
  /** The command that prepares the SDK, and the directory in which it runs. */
  readonly build?: { readonly cwd: string; readonly command: readonly string[] };
  readonly program: readonly string[];
}

const TOOLCHAINS: Record<Language, Toolchain> = {
  node: {
    tool: process.execPath,
    program: [process.execPath, join(root, 'test/support/programs/sdk-conformance.mjs')],
  },
  python: {
    tool: 'uv',
    build: { cwd: 'sdk/python', command: ['uv', 'sync', '--quiet'] },
    program: ['.venv/bin/python', 'conformance/main.py'].map((it) => join(root, 'sdk/python', it)),
  },
  go: {
    tool: 'go',
    // With the race detector, a data race in any scenario makes the program exit with 66.
    build: {
      cwd: 'sdk/go',
      command: ['go', 'build', '-race', '-o', GO_PROGRAM, './internal/conformance'],
    },
    program: [GO_PROGRAM],
  },
};

export const LANGUAGES = (process.env.ROLLCALL_TEST_LANGUAGES?.split(',') ??
  Object.keys(TOOLCHAINS)) as Language[];

const missingTools = new Set(
  LANGUAGES.filter((language) => !hasCommand(TOOLCHAINS[language].tool)),
);

/** Returns the reason to skip a test of these languages, or undefined if their tools are installed. */
export function describeMissingTools(...languages: readonly Language[]): string | undefined {
  const missing = languages.find((language) => missingTools.has(language));
  return missing && `requires ${TOOLCHAINS[missing].tool}`;
}

export const getProgramCommand = (language: Language) => TOOLCHAINS[language].program;

/** Builds the selected SDKs. Test files run in parallel, so a lock guards each build. */
export async function buildSdks(): Promise<void> {
  mkdirSync(BUILD_DIR, { recursive: true });
  const builds = LANGUAGES.map((language) => {
    const { build } = TOOLCHAINS[language];
    if (build === undefined || missingTools.has(language)) return undefined;
    const args = [join(BUILD_DIR, `${language}.lock`), ...build.command];
    return promisify(execFile)('flock', args, { cwd: join(root, build.cwd) });
  });
  await Promise.all(builds);
}
