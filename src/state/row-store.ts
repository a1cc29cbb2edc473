/**
 * Slab allocator for encoded node rows. Many rows share one slab, because separate objects would
 * cost each node several times its size. A slab is append-only and never reused, so anything that
 * refers to a row, such as an event, keeps seeing it unchanged. The live rows of a mostly dead slab
 * are moved to another slab. Invariant: at most three quarters of a full slab are dead, except for
 * slabs that have been evacuated.
 */
import type { ByteWriter } from '../codec/byte-buffer.js';
import {
  hasAuthorAt,
  isNullAt,
  isWrittenBy,
  type NodeNumber,
  nodeAuthorAt,
  nodeHeadAt,
  nodeKindAt,
  nodeNumberAt,
  nodeStatAt,
  type StatDraft,
} from '../codec/node-row.js';
import { type NodeKind, NULL_DATA } from '../model/node.js';

export const NO_DATA = new Uint8Array(0);

/**
 * Size of a slab: large enough to keep the number of slabs low, and small enough that one surviving
 * row pins little memory.
 */
const SLAB_BYTES = 16 * 1024;
/**
 * Larger data is stored in its own array, so that it need not be copied when only the row's header
 * changes.
 */
const SHARED_DATA_BYTES_MAX = 2 * 1024;
/** A larger row gets a slab of its own. Long ACLs can make rows this large. */
const SHARED_ROW_BYTES_MAX = SLAB_BYTES / 4;
/** Size of the prefix of each row: the lengths of its header and its data, four bytes each. */
const LENGTHS_BYTES = 8;

export class Slab {
  readonly bytes: Uint8Array;
  used = 0;
  /** The total size of the live rows in this slab. */
  live = 0;
  /** The records that have stored a row in this slab. Some may have moved to another slab since. */
  holders: RowHolder[] = [];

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
export interface RowHolder extends StoredRow {
  slab: Slab;
  offset: number;
  large: Uint8Array | undefined;
  readonly isRemoved: boolean;
}

export function dataLengthOf({ bytes, offset }: StoredRow): number {
  return lengthAt(bytes, offset + 4);
}

/** Returns a view of the row's data. It stays valid for as long as it is referenced. */
export function dataOf(row: StoredRow): Uint8Array {
  if (row.large !== undefined) return row.large;
  const length = dataLengthOf(row);
  if (length === 0) return isNullAt(row.bytes, row.offset + LENGTHS_BYTES) ? NULL_DATA : NO_DATA;
  const start = row.offset + LENGTHS_BYTES + lengthAt(row.bytes, row.offset);
  return row.bytes.subarray(start, start + length);
}

/** Compares two byte arrays. It is not constant-time, so do not use it for secrets. */
export function isSameData(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Decodes the row's stat into a new object. */
export function statOf(row: StoredRow, childCount: number): StatDraft {
  const more = { dataLength: dataLengthOf(row), childCount };
  return nodeStatAt(row.bytes, row.offset + LENGTHS_BYTES, more);
}

export function kindOf({ bytes, offset }: StoredRow): NodeKind {
  return nodeKindAt(bytes, offset + LENGTHS_BYTES);
}

export function numberOf({ bytes, offset }: StoredRow, name: NodeNumber): number {
  return nodeNumberAt(bytes, offset + LENGTHS_BYTES, name);
}

/** Returns the encoded author of the row's data (`codec/author.ts`). */
export function authorBytesOf({ bytes, offset }: StoredRow): Uint8Array {
  return nodeAuthorAt(bytes, offset + LENGTHS_BYTES);
}

/** Returns whether the row has an author, which means that the node has a value history. */
export function hasAuthor({ bytes, offset }: StoredRow): boolean {
  return hasAuthorAt(bytes, offset + LENGTHS_BYTES);
}

export function wasWrittenBy({ bytes, offset }: StoredRow, author: Uint8Array): boolean {
  return isWrittenBy(bytes, offset + LENGTHS_BYTES, author);
}

/** Decodes everything in a row except the data. */
export function headOf({ bytes, offset }: StoredRow): ReturnType<typeof nodeHeadAt> {
  return nodeHeadAt(bytes, offset + LENGTHS_BYTES);
}

/** Writes the row in checkpoint format. */
export function writeStoredRow(row: StoredRow, writer: ByteWriter): void {
  const start = row.offset + LENGTHS_BYTES;
  writer.raw(row.bytes.subarray(start, row.offset + bytesInSlab(row)));
  if (row.large !== undefined) writer.raw(row.large);
}

export class RowStore {
  #open = new Slab(SLAB_BYTES);

  /** Copies a header and data into a new row that replaces the owner's current row. */
  put(holder: RowHolder, head: Uint8Array, data: Uint8Array): void {
    const { slab, large } = holder;
    const before = bytesInSlab(holder);
    const isLarge = data.length > SHARED_DATA_BYTES_MAX;
    this.#makeRoom(holder, LENGTHS_BYTES + head.length + (isLarge ? 0 : data.length));
    const { bytes, offset } = holder;
    setLength(bytes, offset, head.length);
    setLength(bytes, offset + 4, data.length);
    bytes.set(head, offset + LENGTHS_BYTES);
    if (!isLarge) bytes.set(data, offset + LENGTHS_BYTES + head.length);
    // Separately stored data is immutable, so unchanged data is reused without a copy.
    holder.large = isLarge ? (data === large ? large : new Uint8Array(data)) : undefined;
    this.#release(slab, before);
  }

  /** Like `put`, but for a complete encoded row whose last `dataLength` bytes are its data. */
  load(holder: RowHolder, row: Uint8Array, dataLength: number): void {
    const headLength = row.length - dataLength;
    if (dataLength > SHARED_DATA_BYTES_MAX)
      return this.put(holder, row.subarray(0, headLength), row.subarray(headLength));
    const { slab } = holder;
    const before = bytesInSlab(holder);
    this.#makeRoom(holder, LENGTHS_BYTES + row.length);
    const { bytes, offset } = holder;
    setLength(bytes, offset, headLength);
    setLength(bytes, offset + 4, dataLength);
    bytes.set(row, offset + LENGTHS_BYTES);
    holder.large = undefined;
    this.#release(slab, before);
  }

  /** Replaces the owner's current row with one that it had earlier. */
  putBack(holder: RowHolder, row: StoredRow): void {
    const { slab } = holder;
    const before = bytesInSlab(holder);
    this.#copy(holder, row);
    this.#release(slab, before);
  }

  /** Marks a removed owner's row as dead. The owner can still read it. */
  release(holder: RowHolder): void {
    this.#release(holder.slab, bytesInSlab(holder));
  }

  /** Undoes a `release`. */
  restore(holder: RowHolder): void {
    this.#copy(holder, holder);
  }

  #release(slab: Slab, length: number): void {
    slab.live -= length;
    if (slab !== this.#open && slab.live * 4 < slab.used) this.#evacuate(slab);
  }

  #copy(holder: RowHolder, row: StoredRow): void {
    const { offset, large } = row;
    const bytes = row.bytes.subarray(offset, offset + bytesInSlab(row));
    this.#makeRoom(holder, bytes.length);
    holder.bytes.set(bytes, holder.offset);
    holder.large = large;
  }

  #makeRoom(holder: RowHolder, length: number): void {
    // Detach the owner first, so that an evacuation triggered by this allocation does not move its
    // old row.
    holder.slab = NO_SLAB;
    const slab = length > SHARED_ROW_BYTES_MAX ? new Slab(length) : this.#slabFor(length);
    holder.slab = slab;
    holder.offset = slab.used;
    slab.used += length;
    slab.live += length;
    slab.holders.push(holder);
  }

  #slabFor(length: number): Slab {
    const full = this.#open;
    if (full.used + length <= SLAB_BYTES) return full;
    this.#open = new Slab(SLAB_BYTES);
    if (full.live * 4 < full.used) this.#evacuate(full);
    return this.#slabFor(length);
  }

  /** Moves the few remaining live rows out of a slab. This happens once per slab. */
  #evacuate(slab: Slab): void {
    const { holders } = slab;
    slab.holders = [];
    for (const holder of holders) {
      if (holder.slab === slab && !holder.isRemoved) this.#copy(holder, holder);
    }
  }
}

/**
 * Returns the size of a row within its slab, excluding separately stored data. Returns 0 for a
 * record that has no row.
 */
export function bytesInSlab({ bytes, offset, large }: StoredRow): number {
  const head = lengthAt(bytes, offset);
  if (head === 0) return 0;
  return LENGTHS_BYTES + head + (large === undefined ? lengthAt(bytes, offset + 4) : 0);
}

function lengthAt(bytes: Uint8Array, at: number): number {
  return bytes[at]! | (bytes[at + 1]! << 8) | (bytes[at + 2]! << 16) | (bytes[at + 3]! << 24);
}

function setLength(bytes: Uint8Array, at: number, length: number): void {
  bytes[at] = length;
  bytes[at + 1] = length >>> 8;
  bytes[at + 2] = length >>> 16;
  bytes[at + 3] = length >>> 24;
}
