/**
 * The backup file format: reading a backup from a file or standard input, summarizing it, and
 * writing one. Only data covered by a checksum is trusted.
 */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { Readable } from 'node:stream';
import { crc32 } from 'node:zlib';
import {
  type BackupHeader,
  decodeBackupHeader,
  decodeRows,
} from '../../common/codec/checkpoint.js';
import { isNodeRow, isSessionRow } from '../../common/codec/checkpoint-row.js';
import { isInstancePath, SERVICES_ROOT } from '../../common/codec/instance.js';
import {
  convertRow,
  listHashedParts,
  VERSION_12,
  VERSION_13,
} from '../../common/codec/version-12.js';
import { writeFileAtomic } from '../../common/lib/fs/atomic-write.js';
import { PRIVATE_FILE_MODE } from '../../common/lib/fs/directories.js';
import {
  MAX_SUPPORTED_VERSION,
  newerVersionError,
  preReleaseFormatError,
} from '../../common/model/cluster-version.js';
import { RollcallError } from '../../common/model/errors.js';
import { BACKUP_BLOCK_BYTES_MAX } from '../../common/model/limits.js';
import type { CheckpointRow } from '../../common/model/raft-log.js';
import { Digest } from '../state/dirty-tracking.js';
import { StoredDigest } from '../state/stored-digest.js';

export interface BackupSummary {
  readonly head: BackupHeader;
  readonly nodes: number;
  readonly instances: number;
  readonly sessions: number;
  /** Size of the whole file in bytes. */
  readonly bytes: number;
}

export interface Backup {
  readonly head: BackupHeader;
  /**
   * The rows in key order; they can be iterated only once. Iteration throws CORRUPT if the file is
   * damaged or truncated.
   */
  readonly rows: AsyncIterable<readonly CheckpointRow[]>;
}

/** The file name that stands for standard input or standard output. */
export const STDIO_PATH = '-';
const SERVICES_PREFIX = Buffer.from(`${SERVICES_ROOT}/`);
const READ_CHUNK_BYTES = 256 * 1024;

/**
 * Opens a backup and returns its header and an iterator over its rows. Throws CORRUPT,
 * NEWER_VERSION, OLDER_VERSION, INVALID_ARGUMENT if the file is not a backup, or a file system
 * error. `onBytesRead` is called with the size of each chunk that is read.
 */
export async function openBackup(
  file: string,
  onBytesRead: (bytes: number) => void = () => {},
): Promise<Backup> {
  const name = getDisplayName(file);
  const blocks = decodeBackupFile(readChunks(file, onBytesRead), name);
  const firstBlock = await blocks.next();
  const header = firstBlock.done === true ? undefined : decodeBackupHeader(firstBlock.value);
  if (header === undefined) throw invalidContentError(name);
  const requiredVersion = header.meta.formatVersion;
  if (requiredVersion < VERSION_12) throw preReleaseFormatError(name);
  if (requiredVersion > MAX_SUPPORTED_VERSION)
    throw newerVersionError(name, { needed: requiredVersion, known: MAX_SUPPORTED_VERSION });
  const backup = { head: header, rows: decodeRowBlocks(blocks, name) };
  return requiredVersion === VERSION_12 ? convertBackup(backup, name) : backup;
}

/**
 * Verifies a backup of cluster version 12 and converts it to version 13. It holds all rows in
 * memory, as a member does, because the header needs the digest of the converted rows.
 */
async function convertBackup({ head, rows }: Backup, name: string): Promise<Backup> {
  const [oldDigest, newDigest] = [new Digest(), new StoredDigest()];
  const slices: CheckpointRow[][] = [];
  for await (const slice of rows)
    slices.push(
      slice.map((oldRow) => {
        const row = convertRow(oldRow);
        if (row === undefined) throw invalidContentError(name);
        for (const part of listHashedParts(oldRow, row)) oldDigest.add(...part);
        newDigest.add(...row);
        return row;
      }),
    );
  if (oldDigest.toHex() !== head.meta.digest) throw invalidContentError(name);
  const meta = { ...head.meta, formatVersion: VERSION_13, digest: newDigest.toHex() };
  return { head: { ...head, meta }, rows: Readable.from(slices) };
}

async function* readChunks(
  file: string,
  onBytesRead: (bytes: number) => void,
): AsyncGenerator<Uint8Array> {
  const chunks: AsyncIterable<Uint8Array> =
    file === STDIO_PATH
      ? process.stdin
      : createReadStream(file, { highWaterMark: READ_CHUNK_BYTES });
  for await (const chunk of chunks) {
    onBytesRead(chunk.length);
    yield chunk;
  }
}

function getDisplayName(file: string): string {
  return file === STDIO_PATH ? 'standard input' : file;
}

async function* decodeRowBlocks(
  blocks: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<readonly CheckpointRow[]> {
  for await (const block of blocks) {
    const rows = decodeRows(block);
    if (rows === undefined) throw invalidContentError(name);
    yield rows;
  }
}

/**
 * Error for a backup whose checksums are valid but whose content is not, which means that it was
 * written that way.
 */
function invalidContentError(name: string): RollcallError {
  return new RollcallError(
    'CORRUPT',
    `${name} has valid checksums, but does not contain a valid cluster state`,
  );
}

/**
 * Returns whether a row key names a local instance of the default namespace.
 * A key is one type byte followed by the path.
 */
function isInstanceKey(key: Uint8Array): boolean {
  const path = Buffer.from(key.buffer, key.byteOffset + 1, key.length - 1);
  if (!path.subarray(0, SERVICES_PREFIX.length).equals(SERVICES_PREFIX)) return false;
  return isInstancePath(path.toString());
}

/**
 * Reads an entire backup, verifies all checksums and the state digest, and returns a summary of its
 * contents.
 */
export async function verifyBackup(file: string): Promise<BackupSummary> {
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
      if (isInstanceKey(key)) counts.instances++;
    }
  if (digest.toHex() !== head.meta.digest) throw invalidContentError(getDisplayName(file));
  return { head, ...counts };
}

/**
 * The bytes that start every backup file. The last byte is the format version; version 1 was used
 * by pre-release builds.
 */
const FILE_MAGIC = Buffer.from('rollcall backup\n\x02');
const VERSION_OFFSET = FILE_MAGIC.length - 1;
/**
 * Size of a block header: the length, the content checksum, and a checksum of those two, four bytes
 * each.
 */
const BLOCK_HEADER_BYTES = 12;
const EMPTY_BLOCK = new Uint8Array(0);

/**
 * Encodes blocks as a backup file, yielding the bytes to write one block at a time. The file
 * consists of the magic line, then the blocks, each preceded by its length and checksums, and
 * finally an empty block. Each checksum is chained to the previous one, which detects missing,
 * duplicated or foreign blocks.
 */
export async function* encodeBackupFile(
  blocks: AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield FILE_MAGIC;
  let chainedCrc = 0;
  const frameBlock = (content: Uint8Array): Uint8Array => {
    const prefix = Buffer.alloc(BLOCK_HEADER_BYTES);
    prefix.writeUInt32LE(content.length, 0);
    prefix.writeUInt32LE(crc32(content, chainedCrc), 4);
    chainedCrc = crc32(prefix.subarray(0, 8), chainedCrc);
    prefix.writeUInt32LE(chainedCrc, 8);
    return Buffer.concat([prefix, content]);
  };
  for await (const content of blocks) yield frameBlock(content);
  yield frameBlock(EMPTY_BLOCK);
}

/**
 * Decodes a backup file and yields the content of each block. Throws on anything that
 * `encodeBackupFile` would not write. `name` identifies the file in error messages.
 */
async function* decodeBackupFile(
  bytes: AsyncIterable<Uint8Array>,
  name: string,
): AsyncGenerator<Uint8Array> {
  const source = new ChunkReader(bytes, name);
  await readFileMagic(source, name);
  for (let chainedCrc = 0; ;) {
    const blockOffset = source.offset;
    const prefix = await source.take(BLOCK_HEADER_BYTES);
    const nextCrc = crc32(prefix.subarray(0, 8), chainedCrc);
    const length = prefix.readUInt32LE(0);
    if (nextCrc !== prefix.readUInt32LE(8) || length > BACKUP_BLOCK_BYTES_MAX)
      throw corruptRangeError(name, blockOffset, source.offset);
    const content = await source.take(length);
    if (crc32(content, chainedCrc) !== prefix.readUInt32LE(4))
      throw corruptRangeError(name, blockOffset + BLOCK_HEADER_BYTES, source.offset);
    chainedCrc = nextCrc;
    if (length === 0) break;
    yield content;
  }
  if (await source.hasMore())
    throw new RollcallError(
      'CORRUPT',
      `${name}: unexpected data after the end of the backup at byte ${source.offset}`,
    );
}

async function readFileMagic(source: ChunkReader, name: string): Promise<void> {
  if (!(await source.hasMore()))
    throw new RollcallError('CORRUPT', `${name} is empty: no backup was written to it`);
  const line = await source.peek(FILE_MAGIC.length);
  const magicText = line.subarray(0, VERSION_OFFSET);
  if (!magicText.equals(FILE_MAGIC.subarray(0, magicText.length)))
    throw new RollcallError('INVALID_ARGUMENT', `${name} is not a Rollcall backup`);
  await source.take(FILE_MAGIC.length);
  if (line[VERSION_OFFSET] === 1) throw preReleaseFormatError(name);
  if (line[VERSION_OFFSET] !== FILE_MAGIC[VERSION_OFFSET])
    throw new RollcallError(
      'NEWER_VERSION',
      `${name} was written by a newer build: its format version is ${line[VERSION_OFFSET]}, but this build reads version ${FILE_MAGIC[VERSION_OFFSET]}`,
    );
}

function corruptRangeError(name: string, startOffset: number, endOffset: number): RollcallError {
  return new RollcallError(
    'CORRUPT',
    `${name} is damaged between bytes ${startOffset} and ${endOffset}`,
  );
}

/** Buffered reader that returns exact byte counts from a stream of arbitrarily sized chunks. */
class ChunkReader {
  readonly #chunks: AsyncIterator<Uint8Array>;
  readonly #name: string;
  #buffer: Buffer = Buffer.alloc(0);
  /** Number of bytes consumed so far. */
  offset = 0;

  constructor(bytes: AsyncIterable<Uint8Array>, name: string) {
    this.#chunks = bytes[Symbol.asyncIterator]();
    this.#name = name;
  }

  async hasMore(): Promise<boolean> {
    return (await this.peek(1)).length > 0;
  }

  /** Returns the next `length` bytes without consuming them, or fewer at the end of the stream. */
  async peek(length: number): Promise<Buffer> {
    if (this.#buffer.length < length) {
      const parts = [this.#buffer];
      for (let missingBytes = length - this.#buffer.length; missingBytes > 0;) {
        const { done, value } = await this.#chunks.next();
        if (done === true) break;
        parts.push(Buffer.from(value.buffer, value.byteOffset, value.length));
        missingBytes -= value.length;
      }
      this.#buffer = Buffer.concat(parts);
    }
    return this.#buffer.subarray(0, length);
  }

  async take(length: number): Promise<Buffer> {
    const chunk = await this.peek(length);
    if (chunk.length < length) {
      const end = this.offset + chunk.length;
      throw new RollcallError('CORRUPT', `${this.#name} is truncated at byte ${end}`);
    }
    this.#buffer = this.#buffer.subarray(length);
    this.offset += length;
    return chunk;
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
  onProgress: (bytes: number) => void = () => {},
): Promise<number> {
  const stats = await stat(file).catch(() => undefined);
  if (stats?.isDirectory() === true)
    throw new RollcallError('INVALID_ARGUMENT', `${file} is a directory: pass the path of a file`);
  // Restrict the file to its owner, because a backup contains the data of every node regardless of
  // ACLs.
  return await writeFileAtomic(file, PRIVATE_FILE_MODE, async (handle) => {
    let bytes = 0;
    for await (const part of encodeBackupFile(blocks)) {
      await handle.appendFile(part);
      bytes += part.length;
      onProgress(bytes);
    }
    return bytes;
  });
}
