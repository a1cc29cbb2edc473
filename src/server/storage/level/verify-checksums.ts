/**
 * Verifies the checksums of every table in a LevelDB directory before LevelDB opens it. LevelDB
 * itself checks no table checksums, and crashes the process on a corrupt index or block. Every byte
 * of a table is covered; the footer has no checksum, so it is checked for consistency with the
 * rest. Yields to the event loop after each chunk.
 */
import { ByteReader, DecodeError } from '../../../common/codec/byte-buffer.js';
import type { Disk, DiskFile } from '../../../common/lib/environment.js';
import { createFileDisk } from '../file-disk.js';
import { StateDamage } from '../state-database.js';

/**
 * Number of bytes to checksum before yielding to the event loop (a fraction of a millisecond of
 * work).
 */
const SLICE_BYTES = 256 * 1024;
const CURRENT_FILE = 'CURRENT';
const CURRENT_BYTES_MAX = 64;
const MANIFEST_NAME = /^(MANIFEST-\d+)\n$/;
const BLOCK_UNCOMPRESSED = 0;
/**
 * Type of the compressed blocks written by versions that had not yet disabled compression. Only
 * their checksum can be verified.
 */
const BLOCK_SNAPPY = 1;

/**
 * Verifies the manifest and all tables in a LevelDB directory. Throws `StateDamage` with the file
 * name and the offset of the corruption.
 */
export async function verifyLevelFiles(directory: string): Promise<void> {
  const disk = createFileDisk(directory);
  const manifest = await readLevelFile(disk, CURRENT_FILE, readCurrent);
  const tables = await readLevelFile(disk, manifest, readManifest);
  for (const [number, bytes] of tables) {
    const name = `${String(number).padStart(6, '0')}.ldb`;
    await readLevelFile(disk, name, (file) => verifyTable(file, bytes));
  }
}

async function readLevelFile<T>(
  disk: Disk,
  name: string,
  read: (file: DiskFile) => Promise<T>,
): Promise<T> {
  if (!(await disk.exists(name))) throw new StateDamage(`${name} is missing`);
  const file = await disk.open(name, 'existing');
  try {
    return await read(file);
  } catch (error) {
    if (!(error instanceof DecodeError)) throw error;
    throw new StateDamage(`${name}: ${error.message}`, { cause: error });
  } finally {
    await file.close();
  }
}

/**
 * Returns the manifest name from the CURRENT file. This is the only file without a checksum, and
 * LevelDB opens whatever name it contains.
 */
async function readCurrent(file: DiskFile): Promise<string> {
  const text = Buffer.from(await file.read(0, CURRENT_BYTES_MAX)).toString('latin1');
  const name = MANIFEST_NAME.exec(text)?.[1];
  if (name === undefined) throw new DecodeError('does not contain a manifest name');
  return name;
}

async function readManifest(file: DiskFile): Promise<ReadonlyMap<number, number>> {
  const manifest = new Manifest();
  for (let position = 0; ; position += LOG_BLOCK_BYTES) {
    const block = await file.read(position, LOG_BLOCK_BYTES);
    manifest.add(block);
    if (block.length < LOG_BLOCK_BYTES) return manifest.tables;
  }
}

async function verifyTable(file: DiskFile, bytes: number): Promise<void> {
  const size = await file.size();
  if (size !== bytes || size < FOOTER_BYTES)
    throw new DecodeError(`has ${size} bytes, expected ${bytes}`);
  const start = size - FOOTER_BYTES;
  const footer = readFooter(await file.read(start, FOOTER_BYTES), start);
  const index = await readBlock(file, footer.index);
  const metaindex = await readBlock(file, footer.metaindex);
  if (index === undefined || metaindex === undefined) return;
  const metaBlocks = [...iterateBlockHandles(metaindex)].sort((a, b) => a.offset - b.offset);
  const allBlocks = concatBlocks(iterateBlockHandles(index), [...metaBlocks, footer.metaindex]);
  for (const blocks of groupIntoReads(allBlocks, footer.index.offset))
    await verifyBlocks(file, blocks);
}

/** Reads a block and verifies its checksum. Returns `undefined` if the block is compressed. */
async function readBlock(file: DiskFile, block: BlockHandle): Promise<Uint8Array | undefined> {
  const storedBytes = await file.read(block.offset, block.bytes + TRAILER_BYTES);
  const type = await verifyBlock(storedBytes, block);
  return type === BLOCK_UNCOMPRESSED ? storedBytes.subarray(0, block.bytes) : undefined;
}

function* concatBlocks(
  firstBlocks: Iterable<BlockHandle>,
  secondBlocks: Iterable<BlockHandle>,
): Generator<BlockHandle> {
  yield* firstBlocks;
  yield* secondBlocks;
}

/**
 * Groups consecutive blocks into reads of at most `SLICE_BYTES`; a larger block is read alone.
 * Throws if the blocks leave a gap or extend past `end`.
 */
function* groupIntoReads(
  blocks: Iterable<BlockHandle>,
  end: number,
): Generator<readonly BlockHandle[]> {
  let slice: BlockHandle[] = [];
  let position = 0;
  for (const block of blocks) {
    if (block.offset !== position || blockEndOffset(block) > end)
      throw new DecodeError(`the index has a wrong entry for the block at offset ${position}`);
    position = blockEndOffset(block);
    if (slice.length > 0 && position - slice[0]!.offset > SLICE_BYTES) {
      yield slice;
      slice = [];
    }
    slice.push(block);
  }
  yield slice;
}

async function verifyBlocks(file: DiskFile, blocks: readonly BlockHandle[]): Promise<void> {
  const start = blocks[0]!.offset;
  const bytes = await file.read(start, blockEndOffset(blocks.at(-1)!) - start);
  for (const block of blocks) {
    await verifyBlock(bytes.subarray(block.offset - start, blockEndOffset(block) - start), block);
  }
}

/** Verifies the checksum of a block and returns its compression type. */
async function verifyBlock(
  storedBytes: Uint8Array,
  { offset, bytes }: BlockHandle,
): Promise<number> {
  const crc = await computeChecksum(storedBytes.subarray(0, bytes + 1));
  const trailer = Buffer.from(storedBytes.buffer, storedBytes.byteOffset + bytes, TRAILER_BYTES);
  const type = trailer[0]!;
  if (
    maskCrc(crc) !== trailer.readUInt32LE(1) ||
    (type !== BLOCK_UNCOMPRESSED && type !== BLOCK_SNAPPY)
  )
    throw new DecodeError(`the block at offset ${offset} does not match its checksum`);
  return type;
}

async function computeChecksum(bytes: Uint8Array): Promise<number> {
  let crc = 0;
  for (let position = 0; position < bytes.length; position += SLICE_BYTES) {
    if (position > 0) await yieldToEventLoop();
    crc = crc32c(bytes.subarray(position, position + SLICE_BYTES), crc);
  }
  return crc;
}

function yieldToEventLoop(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve));
}

export const FOOTER_BYTES = 48;
/** Size of a block trailer: one type byte, then the checksum of the content and the type. */
const TRAILER_BYTES = 5;

const MAGIC_OFFSET = 40;
const MAGIC = [0x8b80fb57, 0xdb477524] as const;

/** Offset and size of a block in a table file, excluding its trailer. */
interface BlockHandle {
  readonly offset: number;
  readonly bytes: number;
}

interface Footer {
  readonly metaindex: BlockHandle;
  readonly index: BlockHandle;
}

/**
 * Returns the offset just past a block and its trailer.
 *
 * A LevelDB sorted table consists of consecutive blocks, each followed by a trailer (type and
 * checksum): the data blocks, the meta blocks listed in the metaindex, the metaindex, the index,
 * and a footer that locates the last two. The parsers below read only verified bytes, except for
 * the footer, which has no checksum.
 */
function blockEndOffset(block: BlockHandle): number {
  return block.offset + block.bytes + TRAILER_BYTES;
}

/**
 * Parses a table footer. `start` is the footer's offset in the file, which is where the blocks end.
 * Throws `DecodeError`.
 */
export function readFooter(footer: Uint8Array, start: number): Footer {
  const magicReader = new ByteReader(footer, MAGIC_OFFSET);
  if (magicReader.u32() !== MAGIC[0] || magicReader.u32() !== MAGIC[1])
    magicReader.fail('the footer is damaged');
  const reader = new ByteReader(footer, 0, MAGIC_OFFSET);
  const metaindex = readBlockHandle(reader);
  const index = readBlockHandle(reader);
  if (blockEndOffset(metaindex) !== index.offset || blockEndOffset(index) !== start)
    reader.fail('the footer points to a wrong offset');
  return { metaindex, index };
}

function readBlockHandle(reader: ByteReader): BlockHandle {
  return { offset: reader.varint(), bytes: reader.varint() };
}

/** Yields the block handles listed in an index or metaindex block. Throws `DecodeError`. */
export function* iterateBlockHandles(content: Uint8Array): Generator<BlockHandle> {
  const reader = new ByteReader(content, 0, findEntriesEnd(content));
  while (reader.remaining > 0) {
    reader.varint(); // Length of the prefix shared with the previous key.
    const keyBytes = reader.varint();
    const valueBytes = reader.varint();
    reader.raw(keyBytes);
    const value = reader.raw(valueBytes);
    yield readBlockHandle(new ByteReader(value));
  }
}

/**
 * Returns the offset at which a block's entries end. They are followed by the restart points
 * (offsets of uncompressed keys) and their count.
 */
function findEntriesEnd(content: Uint8Array): number {
  const reader = new ByteReader(content);
  reader.raw(Math.max(0, content.length - 4));
  const end = content.length - 4 * (reader.u32() + 1);
  return end < 0 ? reader.fail('an index is damaged') : end;
}

/** Block size of LevelDB's log format. A record fragment never crosses a block boundary. */
export const LOG_BLOCK_BYTES = 32 * 1024;

const HEADER_BYTES = 7;
const FRAGMENT_TYPE = { fill: 0, whole: 1, first: 2, middle: 3, last: 4 } as const;
const EDIT_TAG = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
} as const;

interface Fragment {
  readonly type: number;
  readonly payload: Uint8Array;
}

/**
 * Parses a LevelDB manifest to find the live tables. The manifest is a log of version edits, the
 * last of which may be torn. It is interpreted exactly as LevelDB does, so that the verified tables
 * are the ones LevelDB will read. A table left behind by a crash is not part of the state and may
 * be partly written.
 */
export class Manifest {
  /** Size in bytes of each live table, by file number. */
  readonly tables = new Map<number, number>();
  #pendingFragments: Uint8Array[] | undefined;

  /**
   * Parses the next block of the manifest. Only the last block may be shorter than
   * `LOG_BLOCK_BYTES`. Throws `DecodeError`.
   */
  add(block: Uint8Array): void {
    for (const fragment of iterateFragments(block)) {
      const record = this.#assembleRecord(fragment);
      if (record !== undefined) this.#apply(new ByteReader(record));
    }
  }

  #assembleRecord({ type, payload }: Fragment): Uint8Array | undefined {
    const pendingFragments = this.#pendingFragments;
    const startsRecord = type === FRAGMENT_TYPE.whole || type === FRAGMENT_TYPE.first;
    if (
      type < FRAGMENT_TYPE.whole ||
      type > FRAGMENT_TYPE.last ||
      startsRecord !== (pendingFragments === undefined)
    )
      new ByteReader(payload).fail('a record is incomplete');
    if (type === FRAGMENT_TYPE.whole) return payload;
    this.#pendingFragments = [...(pendingFragments ?? []), payload];
    if (type !== FRAGMENT_TYPE.last) return undefined;
    const record = Buffer.concat(this.#pendingFragments);
    this.#pendingFragments = undefined;
    return record;
  }

  #apply(edit: ByteReader): void {
    const addedTables: [number, number][] = [];
    while (edit.remaining > 0) {
      const tag = edit.varint();
      if (tag === EDIT_TAG.newFile) addedTables.push(readNewFile(edit));
      else if (tag === EDIT_TAG.deletedFile) this.tables.delete(readDeletedFile(edit));
      else skipEditField(edit, tag);
    }
    // Apply additions last: one edit both deletes and adds a table that moves to another level, in
    // either order.
    for (const [number, bytes] of addedTables) this.tables.set(number, bytes);
  }
}

function* iterateFragments(block: Uint8Array): Generator<Fragment> {
  const isLast = block.length < LOG_BLOCK_BYTES;
  const reader = new ByteReader(block);
  while (reader.remaining >= HEADER_BYTES) {
    const checksum = reader.u32();
    const start = reader.offset + 2;
    const length = reader.u8() | (reader.u8() << 8);
    const type = reader.u8();
    // The rest of the block is preallocated space that was never written.
    if (type === FRAGMENT_TYPE.fill && length === 0) return;
    // The last record is torn (partly written), so ignore it.
    if (length > reader.remaining && isLast) return;
    const payload = reader.raw(length);
    const crc = crc32c(block.subarray(start, reader.offset));
    if (maskCrc(crc) !== checksum) reader.fail('a record does not match its checksum');
    yield { type, payload };
  }
}

function readNewFile(edit: ByteReader): [number, number] {
  edit.varint(); // Skip the table's level.
  const number = edit.varint();
  const bytes = edit.varint();
  edit.block(); // Skip the table's smallest and largest key.
  edit.block();
  return [number, bytes];
}

function readDeletedFile(edit: ByteReader): number {
  edit.varint(); // Skip the table's level.
  return edit.varint();
}

function skipEditField(edit: ByteReader, tag: number): void {
  switch (tag) {
    case EDIT_TAG.comparator:
      edit.block();
      return;
    case EDIT_TAG.logNumber:
    case EDIT_TAG.nextFile:
    case EDIT_TAG.lastSequence:
    case EDIT_TAG.previousLog:
      edit.varint();
      return;
    case EDIT_TAG.compactPointer:
      edit.varint(); // Skip the compaction level.
      edit.block();
      return;
    default:
      edit.fail(`unknown edit ${tag}`);
  }
}

/**
 * Polynomial of CRC-32C (Castagnoli), the checksum in LevelDB's files. Node provides only CRC-32
 * (IEEE). This implementation processes four bytes per step, about one gigabyte per second.
 */
const POLYNOMIAL = 0x82f63b78;
const CRC_TABLES = buildCrcTables();

/**
 * Builds the slicing-by-4 lookup tables. Row k gives a byte's contribution to the CRC when k more
 * bytes follow it in the same step.
 */
function buildCrcTables(): Int32Array {
  const tables = new Int32Array(4 * 256);
  for (let byte = 0; byte < 256; byte++) {
    let crc = byte;
    for (let bit = 0; bit < 8; bit++) crc = (crc & 1) === 1 ? (crc >>> 1) ^ POLYNOMIAL : crc >>> 1;
    tables[byte] = crc;
  }
  for (let i = 256; i < tables.length; i++) {
    const previousRowEntry = tables[i - 256]!;
    tables[i] = (previousRowEntry >>> 8) ^ tables[previousRowEntry & 0xff]!;
  }
  return tables;
}

/**
 * Computes the CRC-32C of `bytes`. To checksum incrementally, pass the CRC of the preceding bytes
 * as `initialCrc`.
 */
export function crc32c(bytes: Uint8Array, initialCrc = 0): number {
  const alignedEnd = bytes.length & ~3;
  let crc = ~initialCrc;
  let i = 0;
  for (; i < alignedEnd; i += 4) {
    crc ^= bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24);
    crc =
      CRC_TABLES[768 + (crc & 0xff)]! ^
      CRC_TABLES[512 + ((crc >>> 8) & 0xff)]! ^
      CRC_TABLES[256 + ((crc >>> 16) & 0xff)]! ^
      CRC_TABLES[crc >>> 24]!;
  }
  for (; i < bytes.length; i++) crc = CRC_TABLES[(crc ^ bytes[i]!) & 0xff]! ^ (crc >>> 8);
  return ~crc >>> 0;
}

const MASK_DELTA = 0xa282ead8;

/**
 * Masks a CRC the way LevelDB stores it. A CRC over data that contains its own unmasked CRC would
 * detect fewer errors.
 */
export function maskCrc(crc: number): number {
  return (((crc >>> 15) | (crc << 17)) + MASK_DELTA) >>> 0;
}
