/**
 * Staleness checks: compares the installed packages with the lock file, and the build with its
 * sources. The checks use file contents, never timestamps, which cloning, copying or caching can
 * change.
 */
import { createHash } from 'node:crypto';
import { existsSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const root = fileURLToPath(new URL('..', import.meta.url));
export const stampFile = join(root, 'dist', '.sources');

/** Returns whether node_modules contains exactly the package versions in the lock file. */
export function packagesAreCurrent() {
  const installed = readLock(join(root, 'node_modules', '.package-lock.json'));
  const wanted = readLock(join(root, 'package-lock.json'));
  if (installed === undefined || wanted === undefined) return false;
  return Object.entries(wanted).every(([path, entry]) => isPresent(path, entry, installed));
}

function isPresent(path, entry, installed) {
  if (path === '') return true;
  const found = installed[path];
  if (found === undefined) return entry.optional === true;
  return found.version === entry.version && existsSync(join(root, path));
}

function readLock(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8')).packages;
  } catch {
    return undefined;
  }
}

/** Returns a hash of all input files of the build. */
export function sourcesFingerprint() {
  const hash = createHash('sha256');
  const settings = [
    'package.json',
    'tsconfig.json',
    'tsconfig.library.json',
    'scripts/bundle.mjs',
    'scripts/ui.mjs',
  ];
  for (const file of [...settings, ...listFiles('src')]) {
    hash
      .update(`${file}\0`)
      .update(readFileSync(join(root, file)))
      .update('\0');
  }
  return hash.digest('hex');
}

export function buildIsCurrent() {
  if (!existsSync(stampFile)) return false;
  return readFileSync(stampFile, 'utf8') === sourcesFingerprint();
}

/**
 * Lists all files under a directory recursively, except those in node_modules. Paths are relative
 * to the repository root and in a stable order.
 */
export function listFiles(folder) {
  const entries = readdirSync(join(root, folder), { withFileTypes: true });
  return entries
    .filter(({ name }) => name !== 'node_modules')
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = `${folder}/${entry.name}`;
      return entry.isDirectory() ? listFiles(path) : [path];
    });
}
