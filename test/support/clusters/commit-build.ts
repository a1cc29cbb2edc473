/**
 * Builds an earlier commit from the git history, so that tests run what users really have. Builds
 * are cached in .builds/.
 */
import { execFile } from 'node:child_process';
import { existsSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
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

export async function buildCommit(commit: string): Promise<Build> {
  const dir = join(root, '.builds', commit);
  const doneFile = join(dir, '.built');
  if (existsSync(doneFile)) return loadBuild(dir);
  const run = promisify(execFile);
  rmSync(dir, { recursive: true, force: true });
  mkdirSync(dir, { recursive: true });
  const archive = join(dir, 'sources.tar');
  await run('git', ['archive', '--output', archive, commit], { cwd: root }).catch((cause) => {
    throw new Error(`cannot read commit ${commit}: run \`git fetch --unshallow\``, { cause });
  });
  await run('tar', ['-xf', archive], { cwd: dir });
  rmSync(archive);
  await run(process.execPath, ['scripts/setup.mjs'], { cwd: dir });
  writeFileSync(doneFile, '');
  return loadBuild(dir);
}
