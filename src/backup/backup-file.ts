/**
 * The backup file format: reading a backup from a file or standard input, summarizing it, and
 * writing one. Only data covered by a checksum is trusted.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { type BackupHead, decodeBackupHead, decodeRows } from '../codec/checkpoint.js';
import { SERVICES_ROOT } from '../codec/instance.js';
import { isNodeRow, isSessionRow } from '../codec/row.js';
import { writeWhole } from '../lib/fs/atomic-write.js';
import { PRIVATE_FILE } from '../lib/fs/directories.js';
import { beforeFirstRelease, KNOWN_VERSION, newerVersion } from '../model/cluster-version.js';
import { RollcallError } from '../model/errors.js';
import { BACKUP_BLOCK_BYTES_MAX } from '../model/limits.js';
import type { CheckpointRow } from '../model/raft-log.js';
import { StoredDigest } from '../state/stored-digest.js';

export interface Contents {
  readonly head: BackupHead;
  readonly nodes: number;
  readonly instances: number;
  readonly sessions: number;
  /** Size of the whole file in bytes. */
  readonly bytes: number;
}

/** The file name that stands for standard input or standard output. */
export const STANDARD = '-';
const SERVICES_PREFIX = Buffer.from(`${SERVICES_ROOT}/`);
const READ_BYTES = 256 * 1024;

/**
 * Opens a backup and returns its header and an iterator over its rows. Throws CORRUPT,
 * NEWER_VERSION, OLDER_VERSION, INVALID_ARGUMENT if the file is not a backup, or a file system
 * error. `onBytesRead` is called with the size of each chunk that is read.
 */
export async function openBackup(file: string, took: (bytes: number) => void = () => {}) {
  const name = nameOf(file);
  const blocks = fromFile(piecesOf(file, took), name);
  const first = await blocks.next();
  const head = first.done === true ? undefined : decodeBackupHead(first.value);
  if (head === undefined) throw unreadable(name);
  const needed = head.meta.formatVersion;
  if (needed > KNOWN_VERSION) throw newerVersion(name, { needed, known: KNOWN_VERSION });
  /**
   * The rows in key order; they can be iterated only once. Iteration throws CORRUPT if the file is
   * damaged or truncated.
   */
  const rows = rowsIn(blocks, name);
  return { head, rows };
}

async function* piecesOf(file: string, took: (bytes: number) => void): AsyncGenerator<Uint8Array> {
  const pieces: AsyncIterable<Uint8Array> =
    file === STANDARD ? process.stdin : createReadStream(file, { highWaterMark: READ_BYTES });
  for await (const piece of pieces) {
    took(piece.length);
    yield piece;
  }
}

function nameOf(file: string): string {
  return file === STANDARD ? 'standard input' : file;
}

async function* rowsIn(
  blocks: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<readonly CheckpointRow[]> {
  for await (const block of blocks) {
    const rows = decodeRows(block);
    if (rows === undefined) throw unreadable(name);
    yield rows;
  }
}

/**
 * Error for a backup whose checksums are valid but whose content is not, which means that it was
 * written that way.
 */
function unreadable(name: string): RollcallError {
  return new RollcallError('CORRUPT', `${name} has valid checksums, but does not contain a valid cluster state`);
}

/**
 * Returns whether a row key names an instance, which is a node two levels below the services root.
 * A key is one type byte followed by the path.
 */
function isInstance(key: Uint8Array): boolean {
  const path = Buffer.from(key.buffer, key.byteOffset + 1, key.length - 1);
  if (!path.subarray(0, SERVICES_PREFIX.length).equals(SERVICES_PREFIX)) return false;
  const end = path.indexOf('/', SERVICES_PREFIX.length);
  return end >= 0 && !path.includes('/', end + 1);
}

/**
 * Reads an entire backup, verifies all checksums and the state digest, and returns a summary of its
 * contents.
 */
export async function surveyBackup(file: string): Promise<Contents> {
  const counts = { nodes: 0, instances: 0, sessions: 0, bytes: 0 };
  const { head, rows } = await openBackup(file, (bytes) => {
    counts.bytes += bytes;
  });
  const digest = new StoredDigest();
  for await (const slice of rows)
    for (const [key, value] of slice) {
      digest.add(key, value);
      if (isSessionRow({ key })) counts.sessions++;
      if (!isNodeRow({ key })) continue;
      counts.nodes++;
      if (isInstance(key)) counts.instances++;
    }
  if (digest.text() !== head.meta.digest) throw unreadable(nameOf(file));
  return { head, ...counts };
}

/**
 * The bytes that start every backup file. The last byte is the format version; version 1 was used
 * by pre-release builds.
 */
const FIRST_LINE = Buffer.from('rollcall backup\n\x02');
const VERSION_AT = FIRST_LINE.length - 1;
/**
 * Size of a block header: the length, the content checksum, and a checksum of those two, four bytes
 * each.
 */
const PREFIX_BYTES = 12;
const NOTHING = new Uint8Array(0);

/**
 * Encodes blocks as a backup file, yielding the bytes to write one block at a time. The file
 * consists of the magic line, then the blocks, each preceded by its length and checksums, and
 * finally an empty block. Each checksum is chained to the previous one, which detects missing,
 * duplicated or foreign blocks.
 */
export async function* toFile(blocks: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  yield FIRST_LINE;
  let chain = 0;
  const framed = (content: Uint8Array): Uint8Array => {
    const prefix = Buffer.alloc(PREFIX_BYTES);
    prefix.writeUInt32LE(content.length, 0);
    prefix.writeUInt32LE(crc32(content, chain), 4);
    chain = crc32(prefix.subarray(0, 8), chain);
    prefix.writeUInt32LE(chain, 8);
    return Buffer.concat([prefix, content]);
  };
  for await (const content of blocks) yield framed(content);
  yield framed(NOTHING);
}

/**
 * Decodes a backup file and yields the content of each block. Throws on anything that
 * `encodeBackupFile` would not write. `name` identifies the file in error messages.
 */
async function* fromFile(
  bytes: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<Uint8Array> {
  const source = new Source(bytes, name);
  await readFirstLine(source, name);
  for (let chain = 0; ; ) {
    const at = source.offset;
    const prefix = await source.take(PREFIX_BYTES);
    const next = crc32(prefix.subarray(0, 8), chain);
    const length = prefix.readUInt32LE(0);
    if (next !== prefix.readUInt32LE(8) || length > BACKUP_BLOCK_BYTES_MAX)
      throw damaged(name, at, source.offset);
    const content = await source.take(length);
    if (crc32(content, chain) !== prefix.readUInt32LE(4))
      throw damaged(name, at + PREFIX_BYTES, source.offset);
    chain = next;
    if (length === 0) break;
    yield content;
  }
  if (await source.hasMore())
    throw new RollcallError(
      'CORRUPT',
      `${name}: unexpected data after the end of the backup at byte ${source.offset}`,
    );
}

async function readFirstLine(source: Source, name: string): Promise<void> {
  if (!(await source.hasMore()))
    throw new RollcallError('CORRUPT', `${name} is empty: no backup was written to it`);
  const line = await source.peek(FIRST_LINE.length);
  const words = line.subarray(0, VERSION_AT);
  if (!words.equals(FIRST_LINE.subarray(0, words.length)))
    throw new RollcallError('INVALID_ARGUMENT', `${name} is not a Rollcall backup`);
  await source.take(FIRST_LINE.length);
  if (line[VERSION_AT] === 1) throw beforeFirstRelease(name);
  if (line[VERSION_AT] !== FIRST_LINE[VERSION_AT])
    throw new RollcallError(
      'NEWER_VERSION',
      `${name} was written by a newer build: its format version is ${line[VERSION_AT]}, but this build reads version ${FIRST_LINE[VERSION_AT]}`,
    );
}

function damaged(name: string, from: number, to: number): RollcallError {
  return new RollcallError('CORRUPT', `${name} is damaged between bytes ${from} and ${to}`);
}

/** Buffered reader that returns exact byte counts from a stream of arbitrarily sized chunks. */
class Source {
  readonly #pieces: AsyncIterator<Uint8Array>;
  readonly #name: string;
  #kept: Buffer = Buffer.alloc(0);
  /** Number of bytes consumed so far. */
  offset = 0;

  constructor(bytes: AsyncIterable<Uint8Array>, name: string) {
    this.#pieces = bytes[Symbol.asyncIterator]();
    this.#name = name;
  }

  async hasMore(): Promise<boolean> {
    return (await this.peek(1)).length > 0;
  }

  /** Returns the next `length` bytes without consuming them, or fewer at the end of the stream. */
  async peek(length: number): Promise<Buffer> {
    if (this.#kept.length < length) {
      const parts = [this.#kept];
      for (let missing = length - this.#kept.length; missing > 0; ) {
        const { done, value } = await this.#pieces.next();
        if (done === true) break;
        parts.push(Buffer.from(value.buffer, value.byteOffset, value.length));
        missing -= value.length;
      }
      this.#kept = Buffer.concat(parts);
    }
    return this.#kept.subarray(0, length);
  }

  async take(length: number): Promise<Buffer> {
    const taken = await this.peek(length);
    if (taken.length < length) {
      const end = this.offset + taken.length;
      throw new RollcallError('CORRUPT', `${this.#name} is truncated at byte ${end}`);
    }
    this.#kept = this.#kept.subarray(length);
    this.offset += length;
    return taken;
  }
}

/**
 * Writes a backup file atomically: the file is either complete and durable under its name, or
 * absent. `blocks` are the backup blocks as a member streams them. Returns the number of bytes
 * written, and calls `onProgress` with the running total.
 */
export async function writeBackup(
  file: string,
  blocks: AsyncIterable<Uint8Array>,
  wrote: (bytes: number) => void = () => {},
): Promise<number> {
  const found = await stat(file).catch(() => undefined);
  if (found?.isDirectory() === true)
    throw new RollcallError('INVALID_ARGUMENT', `${file} is a directory: pass the path of a file`);
  // Restrict the file to its owner, because a backup contains the data of every node regardless of
  // ACLs.
  return await writeWhole(file, PRIVATE_FILE, async (out) => {
    let bytes = 0;
    for await (const part of toFile(blocks)) {
      await out.appendFile(part);
      bytes += part.length;
      wrote(bytes);
    }
    return bytes;
  });
}
