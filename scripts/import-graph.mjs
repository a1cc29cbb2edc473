/**
 * Walks the import graph of built files to find the files and packages that they depend on. For
 * JavaScript files these are the modules loaded at run time; for .d.ts files, the types that they
 * reference.
 */
import { readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';

const IMPORT_PATTERN = /(?:\bfrom |\bimport\(|\brequire\()["']([^"']+)["']/g;

/**
 * Returns the paths of all files reachable from `entries`, and the names of the packages that they
 * import, excluding Node.js built-ins.
 */
export function collectDependencies(entries) {
  // Iterating a Set also visits the items added during the iteration, so `files` doubles as the
  // work queue.
  const files = new Set(entries);
  const packages = new Set();
  for (const file of files) {
    for (const [, name] of readFileSync(file, 'utf8').matchAll(IMPORT_PATTERN)) {
      if (name.startsWith('.')) files.add(join(dirname(file), resolveImportFile(file, name)));
      else if (!name.startsWith('node:')) packages.add(getPackageName(name));
    }
  }
  return { files, packages };
}

/**
 * Resolves an import to a file name. An import in a .d.ts file names a .js file, but refers to the
 * .d.ts file next to it.
 */
const resolveImportFile = (file, name) =>
  file.endsWith('.d.ts') ? name.replace(/\.js$/, '.d.ts') : name;

const getPackageName = (name) => /^(@[^/]+\/)?[^/]+/.exec(name)[0];
