/**
 * Implements `Disk` on a real directory. Writes go to explicit offsets. Files are opened with
 * O_DSYNC, so a write returns only once the data and the new file size are on disk, and write plus
 * sync cost one trip through the thread pool. File names become durable only after `syncDirectory`,
 * which fsyncs the directory. Nothing is retried: the caller must stop after a failed write.
 */
import { constants, write, writev } from 'node:fs';
import { type FileHandle, open, readdir, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Disk, DiskFile } from '../../common/lib/environment.js';
import { ignoreNotFound, renamePath, syncDirectory } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE } from '../../common/lib/fs/directories.js';

/**
 * O_DSYNC is used only on Linux. On other platforms the flag is missing or weaker than an explicit
 * sync.
 */
const USE_O_DSYNC = process.platform === 'linux';
const OPEN_EXISTING_FLAGS = constants.O_RDWR | (USE_O_DSYNC ? constants.O_DSYNC : 0);
const CREATE_FLAGS = OPEN_EXISTING_FLAGS | constants.O_CREAT | constants.O_TRUNC;

/** Creates a `Disk` backed by `directory`, which must already exist. */
export function createFileDisk(directory: string): Disk {
  const resolvePath = (name: string): string => join(directory, name);
  return {
    open: async (name, mode) =>
      new RealFile(
        await open(
          resolvePath(name),
          mode === 'create' ? CREATE_FLAGS : OPEN_EXISTING_FLAGS,
          PRIVATE_FILE_MODE,
        ),
      ),
    list: async () => (await readdir(directory)).sort(),
    exists: (name) => pathExists(resolvePath(name)),
    rename: (from, to) => renamePath(resolvePath(from), resolvePath(to)),
    remove: (name) => rm(resolvePath(name)),
    syncDirectory: () => syncDirectory(directory),
  };
}

async function pathExists(path: string): Promise<boolean> {
  return (await ignoreNotFound(stat(path))) !== undefined;
}

class RealFile implements DiskFile {
  readonly #handle: FileHandle;

  constructor(handle: FileHandle) {
    this.#handle = handle;
  }

  /**
   * Writes all parts durably at `offset`, continuing after short writes until every byte is
   * written.
   */
  async write(offset: number, parts: readonly Uint8Array[]): Promise<void> {
    let remainingParts = parts.filter((part) => part.length > 0);
    let position = offset;
    while (remainingParts.length > 0) {
      const bytesWritten = await writeAt(this.#handle.fd, remainingParts, position);
      position += bytesWritten;
      remainingParts = dropLeadingBytes(remainingParts, bytesWritten);
    }
    if (!USE_O_DSYNC) await this.#handle.datasync();
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    let totalRead = 0;
    while (totalRead < length) {
      const { bytesRead } = await this.#handle.read(
        bytes,
        totalRead,
        length - totalRead,
        offset + totalRead,
      );
      if (bytesRead === 0) break;
      totalRead += bytesRead;
    }
    return bytes.subarray(0, totalRead);
  }

  async size(): Promise<number> {
    return (await this.#handle.stat()).size;
  }

  truncate(length: number): Promise<void> {
    return this.#handle.truncate(length);
  }

  close(): Promise<void> {
    return this.#handle.close();
  }
}

/**
 * Writes with the callback API of `fs`. The promise API of Node's file handles would add more
 * overhead to each log write than the rest of the call costs.
 */
function writeAt(fd: number, parts: readonly Uint8Array[], position: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, bytesWritten: number): void =>
      error === null ? resolve(bytesWritten) : reject(error);
    if (parts.length === 1) write(fd, parts[0]!, 0, parts[0]!.length, position, done);
    else writev(fd, parts, position, done);
  });
}

function dropLeadingBytes(parts: readonly Uint8Array[], count: number): Uint8Array[] {
  const remainingParts: Uint8Array[] = [];
  let bytesToSkip = count;
  for (const part of parts) {
    if (bytesToSkip < part.length) remainingParts.push(part.subarray(bytesToSkip));
    bytesToSkip = Math.max(0, bytesToSkip - part.length);
  }
  return remainingParts;
}
