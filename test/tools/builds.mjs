/**
 * Builds the test programs for runs outside the test runner. A build can be copied and patched when
 * a run needs modified product code: a planted bug, or private fields exposed for inspection.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

const CACHE = join(root, 'node_modules', '.cache');

/**
 * Compiles the project at `config`, which must emit into the cache directory `name`. Returns that
 * directory.
 */
export function compile(config, name) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const args = [compiler, '--noCheck', '-p', join(root, ...config.split('/'))];
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  if (status !== 0) throw new Error(`${config} does not compile`);
  return join(CACHE, name);
}

/** Copies a build so that it can be patched. Call `discard` on the copy afterwards. */
export function copyBuild(build, name) {
  const copy = join(CACHE, name);
  discard(copy);
  cpSync(build, copy, { recursive: true });
  return copy;
}

export function discard(copy) {
  rmSync(copy, { recursive: true, force: true });
}

/** Replaces the single occurrence of `find` in a file. Throws if there is not exactly one. */
export function applyPatch(build, { name, file, find, replace }) {
  const path = join(build, ...file.split('/'));
  const source = readFileSync(path, 'utf8');
  const occurrences = source.split(find).length - 1;
  if (occurrences !== 1) throw new Error(`${name}: found ${occurrences} times in ${file}: ${find}`);
  writeFileSync(
    path,
    source.replace(find, () => replace),
  );
}

/**
 * Rewrites `#private` fields as plain ones, so that the model checker can clone and compare the
 * state of the Raft core.
 */
export function exposePrivateFields(build, dir) {
  const path = join(build, ...dir.split('/'));
  for (const name of readdirSync(path).filter((entry) => entry.endsWith('.js'))) {
    const source = readFileSync(join(path, name), 'utf8');
    writeFileSync(join(path, name), source.replace(/#([a-zA-Z]\w*)/g, '_$1'));
  }
}

export function programPath(build, name) {
  return join(build, 'test', 'support', 'programs', name);
}
