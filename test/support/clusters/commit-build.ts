/**
 * Builds an earlier commit from the git history, so that tests run what users really have. Builds
 * are cached in .builds/.
 */
import { execFile } from 'node:child_process';
import { chmodSync, existsSync, mkdirSync, mkdtempSync, renameSync, rmSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { root } from '../../../scripts/staleness.mjs';
import type * as Sdk from '../../../src/client/index.js';

/** The commit of the latest release, 0.2.0. */
export const RELEASE_COMMIT = 'de65d6e45';
/** Its cluster version. */
export const RELEASE_VERSION = 14;

export interface Build {
  /** The root of its checkout, which is also its package. */
  readonly dir: string;
  /** The main module of its command. */
  readonly main: string;
  readonly sdk: typeof Sdk;
}

export function loadBuild(dir: string): Build {
  const sdk = createRequire(import.meta.url)(dir);
  return { dir, main: join(dir, 'dist', 'command', 'main.js'), sdk };
}

/** Test files run in parallel, so each builds apart, and the first to finish provides the build. */
export async function buildCommit(commit: string): Promise<Build> {
  const dir = join(root, '.builds', commit);
  if (existsSync(dir)) return loadBuild(dir);
  const run = promisify(execFile);
  mkdirSync(dirname(dir), { recursive: true });
  const ownDir = mkdtempSync(`${dir}-`);
  try {
    // Some tests start members as another user.
    chmodSync(ownDir, 0o755);
    const archive = join(ownDir, 'sources.tar');
    await run('git', ['archive', '--output', archive, commit], { cwd: root }).catch((cause) => {
      throw new Error(`cannot read commit ${commit}: run \`git fetch --unshallow\``, { cause });
    });
    await run('tar', ['-xf', archive], { cwd: ownDir });
    rmSync(archive);
    await run(process.execPath, ['scripts/setup.mjs'], { cwd: ownDir });
    if (!existsSync(dir)) renameSync(ownDir, dir);
  } finally {
    rmSync(ownDir, { recursive: true, force: true });
  }
  return loadBuild(dir);
}
