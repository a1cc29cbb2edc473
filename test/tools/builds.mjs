/**
 * Builds of the tests' programs for runs outside of a test runner: compiled, and copied with changes where a
 * run needs another core than the one that ships: a planted bug, or private fields opened to be looked into.
 */
import { spawnSync } from 'node:child_process';
import { cpSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { root } from '../../scripts/staleness.mjs';

const CACHE = join(root, 'node_modules', '.cache');

/** Compiles the project at `config`, whose output goes to the cache folder `name`; returns that folder. */
export function compile(config, name) {
  const compiler = join(root, 'node_modules', 'typescript', 'bin', 'tsc');
  const args = [compiler, '-p', join(root, ...config.split('/'))];
  const { status } = spawnSync(process.execPath, args, { cwd: root, stdio: 'inherit' });
  if (status !== 0) throw new Error(`${config} does not compile`);
  return join(CACHE, name);
}

/** A copy of a build, to be changed; `discard` it in the end. */
export function copyBuild(build, name) {
  const copy = join(CACHE, name);
  discard(copy);
  cpSync(build, copy, { recursive: true });
  return copy;
}

export function discard(copy) {
  rmSync(copy, { recursive: true, force: true });
}

/** Replaces the one place where `find` stands; anything else is an error. */
export function applyPatch(build, { name, file, find, replace }) {
  const path = join(build, ...file.split('/'));
  const source = readFileSync(path, 'utf8');
  const places = source.split(find).length - 1;
  if (places !== 1) throw new Error(`${name}: found ${places} times in ${file}: ${find}`);
  writeFileSync(
    path,
    source.replace(find, () => replace),
  );
}

/** Private fields become plain ones, so that a search can copy and compare what a core is made of. */
export function openFields(build, folder) {
  const path = join(build, ...folder.split('/'));
  for (const name of readdirSync(path).filter((entry) => entry.endsWith('.js'))) {
    const source = readFileSync(join(path, name), 'utf8');
    writeFileSync(join(path, name), source.replace(/#([a-zA-Z]\w*)/g, '_$1'));
  }
}

export function programOf(build, name) {
  return join(build, 'test', 'support', 'programs', name);
}
