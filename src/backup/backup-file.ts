/** Reads a backup from a file or from standard input, and says what is in it. Nothing is trusted but what its checksums cover. */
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
  /** Of the whole file. */
  readonly bytes: number;
}

/** In place of a file: standard input or output. */
export const STANDARD = '-';
const SERVICES_PREFIX = Buffer.from(`${SERVICES_ROOT}/`);
const READ_BYTES = 256 * 1024;

/**
 * Throws CORRUPT, NEWER_VERSION, OLDER_VERSION, INVALID_ARGUMENT for what is no backup, or what the system says of the file. `took` is
 * told of the bytes of each piece that is read.
 */
export async function openBackup(file: string, took: (bytes: number) => void = () => {}) {
  const name = nameOf(file);
  const blocks = fromFile(piecesOf(file, took), name);
  const first = await blocks.next();
  const head = first.done === true ? undefined : decodeBackupHead(first.value);
  if (head === undefined) throw unreadable(name);
  const needed = head.meta.formatVersion;
  if (needed > KNOWN_VERSION) throw newerVersion(name, { needed, known: KNOWN_VERSION });
  /** Once, in the order of their keys. Throws CORRUPT where the file is damaged or ends early. */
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

/** The checksums hold, so it was written so. */
function unreadable(name: string): RollcallError {
  return new RollcallError('CORRUPT', `${name} is whole, and holds what is no state of a cluster`);
}

/** Two levels below the root of services: the key is a byte and the path. */
function isInstance(key: Uint8Array): boolean {
  const path = Buffer.from(key.buffer, key.byteOffset + 1, key.length - 1);
  if (!path.subarray(0, SERVICES_PREFIX.length).equals(SERVICES_PREFIX)) return false;
  const end = path.indexOf('/', SERVICES_PREFIX.length);
  return end >= 0 && !path.includes('/', end + 1);
}

/** Reads all of it, and holds every checksum and the digest of the state against what is there. */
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

/** The last byte is the version of this layout; 1 was that of builds before the first release. */
const FIRST_LINE = Buffer.from('rollcall backup\n\x02');
const VERSION_AT = FIRST_LINE.length - 1;
/** Length, checksum of the content, checksum of these two: four bytes each. */
const PREFIX_BYTES = 12;
const NOTHING = new Uint8Array(0);

/**
 * The layout: a first line that says what it is, then blocks, each behind its length and checksums, and an empty one at
 * the end. Each checksum goes on from the one before it, so no block can be missing, doubled or of another file. Of the
 * contents of all blocks: what to write, a block at a time.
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

/** The contents of all blocks. Throws on whatever `toFile` does not write; `name`: what to call the file then. */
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
      `${name}: something follows its end at byte ${source.offset}`,
    );
}

async function readFirstLine(source: Source, name: string): Promise<void> {
  if (!(await source.hasMore()))
    throw new RollcallError('CORRUPT', `${name} is empty: no backup was written there`);
  const line = await source.peek(FIRST_LINE.length);
  const words = line.subarray(0, VERSION_AT);
  if (!words.equals(FIRST_LINE.subarray(0, words.length)))
    throw new RollcallError('INVALID_ARGUMENT', `${name} is no backup of Rollcall`);
  await source.take(FIRST_LINE.length);
  if (line[VERSION_AT] === 1) throw beforeFirstRelease(name);
  if (line[VERSION_AT] !== FIRST_LINE[VERSION_AT])
    throw new RollcallError(
      'NEWER_VERSION',
      `${name} was written by a newer build: its layout is ${line[VERSION_AT]}, and this one reads ${FIRST_LINE[VERSION_AT]}`,
    );
}

function damaged(name: string, from: number, to: number): RollcallError {
  return new RollcallError('CORRUPT', `${name} is damaged between bytes ${from} and ${to}`);
}

/** Bytes as they are asked for, in place of how they come. */
class Source {
  readonly #pieces: AsyncIterator<Uint8Array>;
  readonly #name: string;
  #kept: Buffer = Buffer.alloc(0);
  /** Taken so far. */
  offset = 0;

  constructor(bytes: AsyncIterable<Uint8Array>, name: string) {
    this.#pieces = bytes[Symbol.asyncIterator]();
    this.#name = name;
  }

  async hasMore(): Promise<boolean> {
    return (await this.peek(1)).length > 0;
  }

  /** Fewer at the end. */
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
      throw new RollcallError('CORRUPT', `${this.#name} ends at byte ${end}: the rest is missing`);
    }
    this.#kept = this.#kept.subarray(length);
    this.offset += length;
    return taken;
  }
}

/**
 * Writes a backup to a file: it is there as a whole, on disk and under its name, or not at all. `blocks`: as a member
 * gives them. Answers the bytes written; `wrote` is told of them as they grow.
 */
export async function writeBackup(
  file: string,
  blocks: AsyncIterable<Uint8Array>,
  wrote: (bytes: number) => void = () => {},
): Promise<number> {
  const found = await stat(file).catch(() => undefined);
  if (found?.isDirectory() === true)
    throw new RollcallError('INVALID_ARGUMENT', `${file} is a folder: name a file in it`);
  // It holds what every node holds, whoever may read that.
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
