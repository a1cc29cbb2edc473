/**
 * Implements `Disk` on a real directory. Writes go to explicit offsets. Files are opened with
 * O_DSYNC, so a write returns only once the data and the new file size are on disk, and write plus
 * sync cost one trip through the thread pool. File names become durable only after `syncDirectory`,
 * which fsyncs the directory. Nothing is retried: the caller must stop after a failed write.
 */
import { constants, write, writev } from 'node:fs';
import { type FileHandle, open, readdir, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import type { Disk, DiskFile } from '../lib/environment.js';
import { syncDirectory } from '../lib/fs/atomic-write.js';
import { PRIVATE_FILE } from '../lib/fs/directories.js';

/**
 * O_DSYNC is used only on Linux. On other platforms the flag is missing or weaker than an explicit
 * sync.
 */
const WRITES_THROUGH = process.platform === 'linux';
const EXISTING = constants.O_RDWR | (WRITES_THROUGH ? constants.O_DSYNC : 0);
const CREATE = EXISTING | constants.O_CREAT | constants.O_TRUNC;

/** Creates a `Disk` backed by `directory`, which must already exist. */
export function createFileDisk(directory: string): Disk {
  const at = (name: string): string => join(directory, name);
  return {
    open: async (name, mode) =>
      new RealFile(await open(at(name), mode === 'create' ? CREATE : EXISTING, PRIVATE_FILE)),
    list: async () => (await readdir(directory)).sort(),
    exists: (name) => isThere(at(name)),
    rename: (from, to) => rename(at(from), at(to)),
    remove: (name) => rm(at(name)),
    syncDirectory: () => syncDirectory(directory),
  };
}

export async function isThere(path: string): Promise<boolean> {
  try {
    await stat(path);
    return true;
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'ENOENT') return false;
    throw error;
  }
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
    let rest = parts.filter((part) => part.length > 0);
    let at = offset;
    while (rest.length > 0) {
      const written = await writeAt(this.#handle.fd, rest, at);
      at += written;
      rest = withoutFirst(rest, written);
    }
    if (!WRITES_THROUGH) await this.#handle.datasync();
  }

  async read(offset: number, length: number): Promise<Uint8Array> {
    const bytes = new Uint8Array(length);
    let done = 0;
    while (done < length) {
      const { bytesRead } = await this.#handle.read(bytes, done, length - done, offset + done);
      if (bytesRead === 0) break;
      done += bytesRead;
    }
    return bytes.subarray(0, done);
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
function writeAt(fd: number, parts: readonly Uint8Array[], at: number): Promise<number> {
  return new Promise((resolve, reject) => {
    const done = (error: Error | null, written: number): void =>
      error === null ? resolve(written) : reject(error);
    if (parts.length === 1) write(fd, parts[0]!, 0, parts[0]!.length, at, done);
    else writev(fd, parts, at, done);
  });
}

function withoutFirst(parts: readonly Uint8Array[], count: number): Uint8Array[] {
  const rest: Uint8Array[] = [];
  let skip = count;
  for (const part of parts) {
    if (skip < part.length) rest.push(part.subarray(skip));
    skip = Math.max(0, skip - part.length);
  }
  return rest;
}
