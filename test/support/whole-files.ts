/** Helpers for tests of atomic file writes. */
import { join } from 'node:path';
import { writeWhole } from '../../src/lib/fs/atomic-write.js';
import { temporaryDirectory } from './temporary-directory.js';

export const MODE = 0o640;

/**
 * Creates a temporary directory, which is removed when the current test ends, and helpers to write
 * files in it atomically.
 */
export function setUpWrites() {
  const folder = temporaryDirectory();
  const at = (name: string) => join(folder, name);
  const write = (name: string, text: string) =>
    writeWhole(at(name), MODE, (file) => file.writeFile(text));
  return { folder, at, write };
}
