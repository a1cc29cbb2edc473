/**
 * Where the rows of nodes are kept, in the form in which they are stored: many side by side in slabs, because
 * objects of their own would cost each node several times its size. A slab is written once and never reused,
 * so whoever holds a row, an event say, keeps seeing it as it was; what still lives in a slab that is mostly
 * dead moves on.
 * Invariant: at most three quarters of a full slab are dead, but for the rows that left with their last.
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

/** Large enough to make slabs few, small enough that one survivor pins little. */
const SLAB_BYTES = 16 * 1024;
/** Longer data stands alone: it need not be copied when only the head changes. */
const SHARED_DATA_BYTES_MAX = 2 * 1024;
/** Longer rows have a slab of their own: access lists can be long. */
const SHARED_ROW_BYTES_MAX = SLAB_BYTES / 4;
/** In front of each row: the lengths of its head and of its data, four bytes each. */
const LENGTHS_BYTES = 8;

export class Slab {
  readonly bytes: Uint8Array;
  used = 0;
  /** Bytes of rows that still stand. */
  live = 0;
  /** Who put a row here; some have moved on since. */
  holders: RowHolder[] = [];

  constructor(length: number) {
    this.bytes = new Uint8Array(length);
  }
}

/** Of those who have no row yet. */
export const NO_SLAB = new Slab(LENGTHS_BYTES);

/** A row as it was when it was looked at. */
export interface StoredRow {
  readonly bytes: Uint8Array;
  readonly offset: number;
  /** Data that stands alone. */
  readonly large: Uint8Array | undefined;
}

/** The fields of a record that say where its row is. Owned by `RowStore`. */
export interface RowHolder extends StoredRow {
  slab: Slab;
  offset: number;
  large: Uint8Array | undefined;
  readonly isRemoved: boolean;
}

export function dataLengthOf({ bytes, offset }: StoredRow): number {
  return lengthAt(bytes, offset + 4);
}

/** A view, valid for as long as somebody holds it. */
export function dataOf(row: StoredRow): Uint8Array {
  if (row.large !== undefined) return row.large;
  const length = dataLengthOf(row);
  if (length === 0) return isNullAt(row.bytes, row.offset + LENGTHS_BYTES) ? NULL_DATA : NO_DATA;
  const start = row.offset + LENGTHS_BYTES + lengthAt(row.bytes, row.offset);
  return row.bytes.subarray(start, start + length);
}

/** Nobody's secret: it may stop at the first difference. */
export function isSameData(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = 0; i < a.length; i++) if (a[i] !== b[i]) return false;
  return true;
}

/** Made anew for each who asks. */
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

/** Who wrote the data, encoded (`codec/author.ts`). */
export function authorBytesOf({ bytes, offset }: StoredRow): Uint8Array {
  return nodeAuthorAt(bytes, offset + LENGTHS_BYTES);
}

/** Whether anybody may ask later what the data were. */
export function hasAuthor({ bytes, offset }: StoredRow): boolean {
  return hasAuthorAt(bytes, offset + LENGTHS_BYTES);
}

export function wasWrittenBy({ bytes, offset }: StoredRow, author: Uint8Array): boolean {
  return isWrittenBy(bytes, offset + LENGTHS_BYTES, author);
}

/** All that stands in a row beside the data. */
export function headOf({ bytes, offset }: StoredRow): ReturnType<typeof nodeHeadAt> {
  return nodeHeadAt(bytes, offset + LENGTHS_BYTES);
}

/** As a checkpoint has it. */
export function writeStoredRow(row: StoredRow, writer: ByteWriter): void {
  const start = row.offset + LENGTHS_BYTES;
  writer.raw(row.bytes.subarray(start, row.offset + bytesInSlab(row)));
  if (row.large !== undefined) writer.raw(row.large);
}

export class RowStore {
  #open = new Slab(SLAB_BYTES);

  /** Copies a row, its data apart from the rest of it, in place of what the holder had. */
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
    // What stands alone already is never written again.
    holder.large = isLarge ? (data === large ? large : new Uint8Array(data)) : undefined;
    this.#release(slab, before);
  }

  /** The same of a row that was stored, whose last bytes are its data. */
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

  /** In place of what the holder has: a row that it had before. */
  putBack(holder: RowHolder, row: StoredRow): void {
    const { slab } = holder;
    const before = bytesInSlab(holder);
    this.#copy(holder, row);
    this.#release(slab, before);
  }

  /** The holder was removed: its row does not count any more, though the holder still sees it. */
  release(holder: RowHolder): void {
    this.#release(holder.slab, bytesInSlab(holder));
  }

  /** Takes a release back. */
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
    // What it had must not be moved once more by what makes room here.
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

  /** Moves a few rows, once in the life of a slab. */
  #evacuate(slab: Slab): void {
    const { holders } = slab;
    slab.holders = [];
    for (const holder of holders) {
      if (holder.slab === slab && !holder.isRemoved) this.#copy(holder, holder);
    }
  }
}

/** Without the data that stands alone; zero of those who have no row. */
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
