/** Reads a file that a user wrote. */
import { closeSync, openSync, readSync } from 'node:fs';
import { decodeText, formatSizeLimit, InvalidFileError } from '../file-text.js';

const CHUNK_BYTES = 64 * 1024;

/**
 * Returns the text of a file, which may be a pipe. Throws an InvalidFileError if it is not UTF-8, or
 * as soon as it exceeds `bytesMax`. A file descriptor stays open.
 */
export function readTextFile(file: string | number, bytesMax: number): string {
  const fd = typeof file === 'number' ? file : openSync(file, 'r');
  try {
    const chunks: Buffer[] = [];
    for (let totalBytes = 0; totalBytes <= bytesMax;) {
      const chunk = Buffer.allocUnsafe(CHUNK_BYTES);
      const length = readSync(fd, chunk);
      if (length === 0) return decodeText(Buffer.concat(chunks));
      // The copy frees the rest of the chunk, because a pipe may deliver a few bytes at a time.
      chunks.push(Buffer.from(chunk.subarray(0, length)));
      totalBytes += length;
    }
    throw new InvalidFileError(`is larger than the limit of ${formatSizeLimit(bytesMax)}`);
  } finally {
    if (fd !== file) closeSync(fd);
  }
}
