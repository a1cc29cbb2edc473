/** Helpers for tests of atomic file writes. */
import { join } from 'node:path';
import { writeFileAtomic } from '../../../src/common/lib/fs/atomic-write.js';
import { temporaryDirectory } from '../runner/temporary-directory.js';

export const FILE_MODE = 0o640;

/**
 * Creates a temporary directory, which is removed when the current test ends, and helpers to write
 * files in it atomically.
 */
export function setUpWrites() {
  const dir = temporaryDirectory();
  const pathTo = (name: string) => join(dir, name);
  const write = (name: string, text: string) =>
    writeFileAtomic(pathTo(name), FILE_MODE, (file) => file.writeFile(text));
  return { dir, pathTo, write };
}
