/**
 * Slab allocator for encoded node rows. Many rows share one buffer (slab), because separate objects
 * would use several times as much memory. A slab is append-only and never reused, so a watch event
 * can keep referring to an old row. When more than three quarters of a full slab are obsolete rows,
 * its live rows are moved to another slab.
 */
import type { ByteWriter } from '../../common/codec/byte-buffer.js';
import {
  hasAuthorAt,
  isNullAt,
  isWrittenBy,
  type MutableNodeStat,
  readNodeAuthorAt,
  readNodeHeaderAt,
  readNodeKindAt,
  readNodeStatAt,
  readStatFieldAt,
  type StatFieldName,
} from '../../common/codec/node-row.js';
import { type NodeKind, NULL_DATA } from '../../common/model/node.js';

export const NO_DATA = new Uint8Array(0);

/**
 * Size of a slab: large enough to keep the number of slabs low, and small enough that one surviving
 * row pins little memory.
 */
const SLAB_BYTES = 16 * 1024;
/**
 * Maximum size of node data that is stored inside its row. Larger data gets its own array, so that
 * it need not be copied when only the node's metadata changes.
 */
const INLINE_DATA_BYTES_MAX = 2 * 1024;
/**
 * Maximum size of a row that shares a slab (allocation buffer) with other rows. A larger row, such
 * as one with a long ACL, gets a slab of its own.
 */
const SHARED_ROW_BYTES_MAX = SLAB_BYTES / 4;
/** Size of the prefix of each row: the lengths of its header and its data, four bytes each. */
const LENGTHS_BYTES = 8;

export class Slab {
  readonly bytes: Uint8Array;
  used = 0;
  /** The total size of the live rows in this slab. */
  live = 0;
  /** The records that have stored a row in this slab. Some may have moved to another slab since. */
  owners: RowOwner[] = [];

  constructor(length: number) {
    this.bytes = new Uint8Array(length);
  }
}

/** The sentinel slab of records that have no row yet. */
export const NO_SLAB = new Slab(LENGTHS_BYTES);

/** An immutable reference to one version of a row. */
export interface StoredRow {
  readonly bytes: Uint8Array;
  readonly offset: number;
  /** The node's data if it is too large to be stored inline. */
  readonly large: Uint8Array | undefined;
}

/** The fields of a record that locate its row. Only `RowStore` modifies them. */
export interface RowOwner extends StoredRow {
  slab: Slab;
  offset: number;
  large: Uint8Array | undefined;
  readonly isRemoved: boolean;
}

export function readHeaderLength({ bytes, offset }: StoredRow): number {
  return readLength(bytes, offset);
}

export function readDataLength({ bytes, offset }: StoredRow): number {
  return readLength(bytes, offset + 4);
}

/** Returns a view of the row's data. It stays valid for as long as it is referenced. */
export function readRowData(row: StoredRow): Uint8Array {
  if (row.large !== undefined) return row.large;
  const length = readDataLength(row);
  if (length === 0) return isNullAt(row.bytes, row.offset + LENGTHS_BYTES) ? NULL_DATA : NO_DATA;
  const start = row.offset + LENGTHS_BYTES + readLength(row.bytes, row.offset);
  return row.bytes.subarray(start, start + length);
}

/** Compares two byte arrays. It is not constant-time, so do not use it for secrets. */
export function isSameData(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Decodes the row's stat into a new object. */
export function readRowStat(row: StoredRow, childCount: number): MutableNodeStat {
  const derivedFields = { dataLength: readDataLength(row), childCount };
  return readNodeStatAt(row.bytes, row.offset + LENGTHS_BYTES, derivedFields);
}

export function readRowKind({ bytes, offset }: StoredRow): NodeKind {
  return readNodeKindAt(bytes, offset + LENGTHS_BYTES);
}

export function readStatField({ bytes, offset }: StoredRow, name: StatFieldName): number {
  return readStatFieldAt(bytes, offset + LENGTHS_BYTES, name);
}

/** Returns the encoded author of the row's data (`codec/author.ts`). */
export function readAuthorBytes({ bytes, offset }: StoredRow): Uint8Array {
  const start = offset + LENGTHS_BYTES;
  return hasAuthorAt(bytes, start) ? readNodeAuthorAt(bytes, start) : NO_DATA;
}

/** Returns whether the row has an author, which means that the node has a value history. */
export function hasAuthor({ bytes, offset }: StoredRow): boolean {
  return hasAuthorAt(bytes, offset + LENGTHS_BYTES);
}

export function wasWrittenBy({ bytes, offset }: StoredRow, author: Uint8Array): boolean {
  return isWrittenBy(bytes, offset + LENGTHS_BYTES, author);
}

/** Decodes everything in a row except the data. */
export function readRowHeader({ bytes, offset }: StoredRow): ReturnType<typeof readNodeHeaderAt> {
  return readNodeHeaderAt(bytes, offset + LENGTHS_BYTES);
}

/** Writes the row in checkpoint format. */
export function writeStoredRow(row: StoredRow, writer: ByteWriter): void {
  const start = row.offset + LENGTHS_BYTES;
  writer.raw(row.bytes.subarray(start, row.offset + bytesInSlab(row)));
  if (row.large !== undefined) writer.raw(row.large);
}

export class RowStore {
  #activeSlab = new Slab(SLAB_BYTES);

  /**
   * Copies a header and data into a newly allocated row, which replaces the current row of the node
   * record `owner`.
   */
  put(owner: RowOwner, header: Uint8Array, data: Uint8Array): void {
    const { slab, large } = owner;
    const previousSize = bytesInSlab(owner);
    const isLarge = data.length > INLINE_DATA_BYTES_MAX;
    this.#allocate(owner, LENGTHS_BYTES + header.length + (isLarge ? 0 : data.length));
    const { bytes, offset } = owner;
    writeLength(bytes, offset, header.length);
    writeLength(bytes, offset + 4, data.length);
    bytes.set(header, offset + LENGTHS_BYTES);
    if (!isLarge) bytes.set(data, offset + LENGTHS_BYTES + header.length);
    // Separately stored data is immutable, so unchanged data is reused without a copy.
    owner.large = isLarge ? (data === large ? large : new Uint8Array(data)) : undefined;
    this.#release(slab, previousSize);
  }

  /** Like `put`, but for a complete encoded row whose last `dataLength` bytes are its data. */
  load(owner: RowOwner, row: Uint8Array, dataLength: number): void {
    const headerLength = row.length - dataLength;
    if (dataLength > INLINE_DATA_BYTES_MAX)
      return this.put(owner, row.subarray(0, headerLength), row.subarray(headerLength));
    const { slab } = owner;
    const previousSize = bytesInSlab(owner);
    this.#allocate(owner, LENGTHS_BYTES + row.length);
    const { bytes, offset } = owner;
    writeLength(bytes, offset, headerLength);
    writeLength(bytes, offset + 4, dataLength);
    bytes.set(row, offset + LENGTHS_BYTES);
    owner.large = undefined;
    this.#release(slab, previousSize);
  }

  /** Restores an earlier version of a node record's row, when a transaction rolls back. */
  revertTo(owner: RowOwner, row: StoredRow): void {
    const { slab } = owner;
    const previousSize = bytesInSlab(owner);
    this.#copy(owner, row);
    this.#release(slab, previousSize);
  }

  /**
   * Marks the row of a deleted node as reclaimable space in its slab. The row remains readable
   * through the node's record.
   */
  release(owner: RowOwner): void {
    this.#release(owner.slab, bytesInSlab(owner));
  }

  /** Undoes a `release`. */
  restore(owner: RowOwner): void {
    this.#copy(owner, owner);
  }

  #release(slab: Slab, length: number): void {
    slab.live -= length;
    if (slab !== this.#activeSlab && slab.live * 4 < slab.used) this.#evacuate(slab);
  }

  #copy(owner: RowOwner, row: StoredRow): void {
    const { offset, large } = row;
    const bytes = row.bytes.subarray(offset, offset + bytesInSlab(row));
    this.#allocate(owner, bytes.length);
    owner.bytes.set(bytes, owner.offset);
    owner.large = large;
  }

  #allocate(owner: RowOwner, length: number): void {
    // Unlink the record from its old slab first. The allocation may trigger compaction of that
    // slab, which must not copy the obsolete row.
    owner.slab = NO_SLAB;
    const slab = length > SHARED_ROW_BYTES_MAX ? new Slab(length) : this.#getSlabWithSpace(length);
    owner.slab = slab;
    owner.offset = slab.used;
    slab.used += length;
    slab.live += length;
    slab.owners.push(owner);
  }

  #getSlabWithSpace(length: number): Slab {
    const currentSlab = this.#activeSlab;
    if (currentSlab.used + length <= SLAB_BYTES) return currentSlab;
    this.#activeSlab = new Slab(SLAB_BYTES);
    if (currentSlab.live * 4 < currentSlab.used) this.#evacuate(currentSlab);
    return this.#getSlabWithSpace(length);
  }

  /** Moves the few remaining live rows out of a slab. This happens once per slab. */
  #evacuate(slab: Slab): void {
    const { owners } = slab;
    slab.owners = [];
    for (const owner of owners) {
      if (owner.slab === slab && !owner.isRemoved) this.#copy(owner, owner);
    }
  }
}

/**
 * Returns the size of a row within its slab, excluding separately stored data. Returns 0 for a
 * record that has no row.
 */
export function bytesInSlab({ bytes, offset, large }: StoredRow): number {
  const headerLength = readLength(bytes, offset);
  if (headerLength === 0) return 0;
  return LENGTHS_BYTES + headerLength + (large === undefined ? readLength(bytes, offset + 4) : 0);
}

function readLength(bytes: Uint8Array, offset: number): number {
  return (
    bytes[offset]! |
    (bytes[offset + 1]! << 8) |
    (bytes[offset + 2]! << 16) |
    (bytes[offset + 3]! << 24)
  );
}

function writeLength(bytes: Uint8Array, offset: number, length: number): void {
  bytes[offset] = length;
  bytes[offset + 1] = length >>> 8;
  bytes[offset + 2] = length >>> 16;
  bytes[offset + 3] = length >>> 24;
}
