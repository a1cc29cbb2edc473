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
export const documentsStampFile = join(root, 'dist', '.documents');

/** Returns whether node_modules contains exactly the package versions in the lock file. */
export function packagesAreCurrent(dir = root) {
  const installedPackages = readLock(join(dir, 'node_modules', '.package-lock.json'));
  const lockedPackages = readLock(join(dir, 'package-lock.json'));
  if (installedPackages === undefined || lockedPackages === undefined) return false;
  return Object.entries(lockedPackages).every(
    ([path, entry]) => path === '' || isPresent(join(dir, path), entry, installedPackages[path]),
  );
}

function isPresent(path, entry, installedEntry) {
  if (installedEntry === undefined) return entry.optional === true;
  return installedEntry.version === entry.version && existsSync(path);
}

function readLock(file) {
  try {
    return JSON.parse(readFileSync(file, 'utf8')).packages;
  } catch {
    return undefined;
  }
}

/** Returns a hash of all input files of the build. */
export function computeSourcesFingerprint() {
  const configFiles = [
    'package.json',
    'tsconfig.json',
    'tsconfig.library.json',
    'scripts/bundle.mjs',
    'scripts/docs-index.mjs',
    'scripts/module-patches.mjs',
    'scripts/ui.mjs',
    'scripts/ui-documents.mjs',
  ];
  return hashFiles([...configFiles, ...listFiles('src')]);
}

/** Lists the documents that the web UI includes. */
export function listUiDocuments() {
  const pattern = /^docs\/((guides|operations|compatibility|reference)\/)?[a-z\d-]+\.md$/;
  return listFiles('docs').filter((file) => pattern.test(file));
}

/** The documents have their own hash, because a change to one needs no compilation. */
export const computeDocumentsFingerprint = () =>
  hashFiles(['docs/README.md', ...listUiDocuments()]);

export function documentsAreCurrent() {
  if (!existsSync(documentsStampFile)) return false;
  return readFileSync(documentsStampFile, 'utf8') === computeDocumentsFingerprint();
}

function hashFiles(files) {
  const hash = createHash('sha256');
  for (const file of files) {
    hash
      .update(`${file}\0`)
      .update(readFileSync(join(root, file)))
      .update('\0');
  }
  return hash.digest('hex');
}

export function buildIsCurrent() {
  if (!existsSync(stampFile)) return false;
  return readFileSync(stampFile, 'utf8') === computeSourcesFingerprint();
}

/**
 * Lists all files under a directory recursively, except those in node_modules. Paths are relative
 * to the repository root and in a stable order.
 */
export function listFiles(dir) {
  const entries = readdirSync(join(root, dir), { withFileTypes: true });
  return entries
    .filter(({ name }) => name !== 'node_modules')
    .sort((a, b) => (a.name < b.name ? -1 : 1))
    .flatMap((entry) => {
      const path = `${dir}/${entry.name}`;
      return entry.isDirectory() ? listFiles(path) : [path];
    });
}
