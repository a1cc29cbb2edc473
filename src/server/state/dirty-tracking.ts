/**
 * Dirty tracking for state rows: which rows the next checkpoint must write, and the incremental
 * digest of all rows. `DirtyTracker` owns the bookkeeping fields on each record.
 */
import { ByteWriter } from '../../common/codec/byte-buffer.js';
import {
  type Row,
  type StateRow,
  writeRowKey,
  writeRowValue,
} from '../../common/codec/checkpoint-row.js';
import { assert } from '../../common/lib/assert.js';
import type { Revision } from '../../common/model/id-types.js';
import { CHECKPOINT_SLICE_BYTES_MAX } from './limits.js';
import {
  type ChargedRow,
  type ClientAccount,
  OVERHEAD_BYTES,
  StorageUsage,
  toConsumer,
} from './storage-usage.js';

/**
 * Computes a 64-bit hash of a row's encoded key and value, as two independent 32-bit halves (`high`
 * and `low`).
 */
export class RowHasher {
  high = 0;
  low = 0;
  readonly writer = new ByteWriter(4096);

  hashRow(row: TrackedRow): void {
    this.writer.clear();
    row.writeKey(this.writer);
    const keyLength = this.writer.length;
    row.writeValue(this.writer);
    const bytes = this.writer.finish();
    this.hashParts(bytes.subarray(0, keyLength), bytes.subarray(keyLength));
  }

  /** Hashes a row that is already encoded. */
  hashParts(key: Uint8Array, value: Uint8Array): void {
    this.high = 0x2545_f491;
    this.low = 0x9e37_79b9;
    this.#absorb(key);
    this.#absorb(value);
    this.high = finalMix(this.high);
    this.low = finalMix(this.low);
  }

  hashBytes(bytes: Uint8Array): void {
    this.hashParts(bytes, bytes.subarray(0, 0));
  }

  /**
   * Mixes the bytes into both 32-bit halves of the hash: four bytes at a time, then the remaining
   * bytes one by one, then the length.
   */
  #absorb(bytes: Uint8Array): void {
    let { high, low } = this;
    const alignedLength = bytes.length & ~3;
    let i = 0;
    for (; i < alignedLength; i += 4) {
      const word = bytes[i]! | (bytes[i + 1]! << 8) | (bytes[i + 2]! << 16) | (bytes[i + 3]! << 24);
      high = Math.imul(((high << 5) | (high >>> 27)) ^ word, 0x27d4_eb2f);
      low = Math.imul(((low << 13) | (low >>> 19)) ^ word, 0x85eb_ca6b) + 0x1656_67b1;
    }
    for (; i < bytes.length; i++) {
      high = Math.imul(high ^ bytes[i]!, 0x0100_0193);
      low = Math.imul(low ^ bytes[i]!, 0xc2b2_ae35);
    }
    this.high = Math.imul(high ^ bytes.length, 0x27d4_eb2f);
    this.low = Math.imul(low ^ bytes.length, 0x85eb_ca6b);
  }
}

function finalMix(lane: number): number {
  let mixed = lane ^ (lane >>> 16);
  mixed = Math.imul(mixed, 0x85eb_ca6b);
  mixed ^= mixed >>> 13;
  mixed = Math.imul(mixed, 0xc2b2_ae35);
  return (mixed ^ (mixed >>> 16)) >>> 0;
}

export abstract class TrackedRow implements ChargedRow {
  /**
   * A key that is unique across all tables: a node's path, or a table letter followed by the id.
   */
  abstract readonly rowKey: string;
  /**
   * The number (generation) of the checkpoint interval in which this row was last marked dirty, or
   * 0 if it is not waiting to be written.
   */
  dirtyGeneration = 0;
  /**
   * The number (generation) of the checkpoint interval in which the row was created, if no
   * checkpoint contains its key yet. Otherwise 0.
   */
  freshGeneration = 0;
  isRemoved = false;
  /** True if the row has changed since its hash was last added to the digest. */
  isHashStale = false;
  /**
   * The high and low halves of this row's hash, as currently included in the state digest. They are
   * stored as signed 32-bit numbers, which V8 does not heap-allocate.
   */
  hashHigh = 0;
  hashLow = 0;
  chargedBytes = 0;
  chargedAccount: ClientAccount | undefined = undefined;

  get consumer(): string {
    return 'other';
  }

  abstract measure(writer: ByteWriter): number;

  /** Writes the row's key in checkpoint format. */
  abstract writeKey(writer: ByteWriter): void;
  /** Writes the row's value in checkpoint format. */
  abstract writeValue(writer: ByteWriter): void;

  /** Computes the row's hash and leaves it in the hasher's `high` and `low` lanes. */
  hashInto(hasher: RowHasher): void {
    hasher.hashRow(this);
  }
}

/**
 * The tables that do not count against the storage quota. Histories are bounded and have a fixed
 * allowance. Suspects have their own bound, or a mass timeout would keep its servers from returning.
 */
const UNCHARGED_TABLES: ReadonlySet<StateRow['table']> = new Set([
  'origin',
  'version',
  'epochStart',
  'storageQuota',
  'audit',
  'suspect',
]);

/**
 * Base class for state rows that are converted to a `StateRow` object (`asRow`) whenever they must
 * be encoded for a checkpoint or hashed.
 */
export abstract class PlainRow extends TrackedRow {
  abstract asRow(): StateRow;

  writeKey(writer: ByteWriter): void {
    writeRowKey(this.asRow(), writer);
  }

  writeValue(writer: ByteWriter): void {
    writeRowValue(this.asRow(), writer);
  }
}

/** A state row with dirty tracking that keeps its contents as a plain `StateRow` object. */
export class RetainedRow<Row extends StateRow> extends PlainRow {
  readonly rowKey: string;
  row: Row;

  constructor(rowKey: string, row: Row) {
    super();
    this.rowKey = rowKey;
    this.row = row;
  }

  asRow(): Row {
    return this.row;
  }

  override get consumer(): string {
    return 'path' in this.row ? toConsumer(this.row.path) : super.consumer;
  }

  measure(writer: ByteWriter): number {
    if (UNCHARGED_TABLES.has(this.row.table)) return 0;
    writer.clear();
    this.writeKey(writer);
    // The metadata of a key is a few numbers, so passing a lock on adds nothing.
    if (this.row.table !== 'key') this.writeValue(writer);
    return OVERHEAD_BYTES.row + 2 * writer.length;
  }
}

/**
 * The digest format version. Increment it whenever row encoding or hashing changes, so that members
 * of different versions do not report false mismatches.
 */
export const DIGEST_FORMAT = 1;

/**
 * An incremental digest of the whole state: the sum of all row hashes. It is independent of the
 * order of changes, and an update costs only the changed rows. It shows whether two members, or a
 * member and its checkpoint, hold the same state, but does not protect against forgery. Changed
 * rows are rehashed only in `flush`, so a hot row is hashed once for many changes.
 */
export class Digest {
  #high = 0;
  #low = 0;
  #pending: TrackedRow[] = [];
  readonly #hasher = new RowHasher();

  get pendingCount(): number {
    return this.#pending.length;
  }

  markChanged(row: TrackedRow): void {
    if (row.isHashStale) return;
    row.isHashStale = true;
    this.#pending.push(row);
  }

  /** Adds a newly loaded row to the digest, using its encoded form. */
  include(row: TrackedRow, key: Uint8Array, value: Uint8Array): void {
    this.#hasher.hashParts(key, value);
    this.#replace(row);
  }

  /**
   * Adds a row's hash to the sum without modifying the row. Used to recompute a digest from
   * scratch.
   */
  recount(row: TrackedRow): void {
    row.hashInto(this.#hasher);
    this.#addHash();
  }

  /** Adds the hash of an encoded row to the sum. Used to recompute a digest from scratch. */
  add(key: Uint8Array, value: Uint8Array): void {
    this.#hasher.hashParts(key, value);
    this.#addHash();
  }

  flush(): void {
    const pendingRows = this.#pending;
    if (pendingRows.length === 0) return;
    this.#pending = [];
    for (const row of pendingRows) {
      row.isHashStale = false;
      this.#hash(row);
      this.#replace(row);
    }
  }

  /** Returns the up-to-date digest as 16 hex digits. */
  toHex(): string {
    this.flush();
    return hex32(this.#high) + hex32(this.#low);
  }

  #addHash(): void {
    this.#high = (this.#high + this.#hasher.high) >>> 0;
    this.#low = (this.#low + this.#hasher.low) >>> 0;
  }

  #hash(row: TrackedRow): void {
    if (!row.isRemoved) {
      row.hashInto(this.#hasher);
      return;
    }
    this.#hasher.high = 0;
    this.#hasher.low = 0;
  }

  #replace(row: TrackedRow): void {
    const { high, low } = this.#hasher;
    this.#high = (this.#high - row.hashHigh + high) >>> 0;
    this.#low = (this.#low - row.hashLow + low) >>> 0;
    row.hashHigh = high | 0;
    row.hashLow = low | 0;
  }
}

/**
 * Returns the digest of the whole state after one part of it changed. A digest is a sum of row
 * hashes, so this subtracts the part's old digest and adds its new one.
 */
export function replaceDigestPart(
  stateDigest: string,
  { before, after }: { readonly before: string; readonly after: string },
): string {
  const computeLane = (hexOffset: number): string => {
    const [total, oldPart, newPart] = [stateDigest, before, after].map((text) =>
      Number.parseInt(text.slice(hexOffset, hexOffset + 8), 16),
    );
    return hex32((total! - oldPart! + newPart!) >>> 0);
  };
  return computeLane(0) + computeLane(8);
}

/** Formats a 32-bit value as eight hex digits. */
export function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}

/** A frozen set of the rows that changed up to `revision`, with their contents at that revision. */
export class DirtyRows {
  readonly revision: Revision;
  /** The digest of the whole state at `revision`. */
  readonly digest: string;
  readonly generation: number;
  /**
   * The rows that the checkpoint must write. A row whose `dirtyGeneration` no longer equals
   * `generation` is skipped: it was already encoded, or replaced by a new row with the same key.
   */
  #rows: readonly TrackedRow[];
  #position = 0;
  readonly #encoded = new RowSliceWriter();

  constructor(
    snapshot: { readonly revision: Revision; readonly digest: string },
    generation: number,
    rows: readonly TrackedRow[],
  ) {
    this.revision = snapshot.revision;
    this.digest = snapshot.digest;
    this.generation = generation;
    this.#rows = rows;
  }

  get isDrained(): boolean {
    return this.#position === this.#rows.length && this.#encoded.count === 0;
  }

  /**
   * Encodes and returns the next batch of changed rows for the checkpoint, limited to about
   * `rowsMax` rows and `CHECKPOINT_SLICE_BYTES_MAX` bytes. Returns undefined when no rows are left.
   */
  next(rowsMax: number): DirtySlice | undefined {
    while (this.#position < this.#rows.length) {
      if (this.#encoded.count >= rowsMax) break;
      if (this.#encoded.bytes >= CHECKPOINT_SLICE_BYTES_MAX) break;
      this.encodeIfPending(this.#rows[this.#position++]!);
    }
    if (this.#position === this.#rows.length) this.#releaseRows();
    return this.#encoded.count === 0 ? undefined : this.#encoded.take();
  }

  /**
   * Drops the references to the encoded rows so that they can be garbage collected. `DirtyTracker`
   * keeps this object until the next checkpoint, which may never come in an idle cluster.
   */
  #releaseRows(): void {
    this.#rows = [];
    this.#position = 0;
  }

  /** Encodes the row's current contents, unless it has already been encoded for this set. */
  encodeIfPending(row: TrackedRow): void {
    if (row.dirtyGeneration !== this.generation) return;
    row.dirtyGeneration = 0;
    if (row.isRemoved) this.#encoded.delete(row);
    else this.#encoded.put(row);
  }
}

/** Maximum number of rows to hash in one batch, which takes a few milliseconds at most. */
const UNHASHED_ROWS_MAX = 512;
const UNHASHED_BYTES_MAX = 1024 * 1024;

/** The dirty list is not compacted until it holds at least this many rows. */
const DIRTY_COMPACTION_ROWS_MIN = 1024;

/**
 * Tracks which rows the next checkpoint must write. It must be notified before every change to a
 * row. `takeDirty` takes a copy-on-write snapshot of the changed rows, which is encoded in batches
 * while log entries continue to be applied. Invariant: a snapshot is fully encoded before the next
 * one is taken.
 */
export class DirtyTracker {
  readonly digest = new Digest();
  readonly usage: StorageUsage;
  #generation = 1;
  /**
   * The rows changed since the last checkpoint. Entries whose `dirtyGeneration` is not the current
   * one are stale and ignored. An array suffices, because most rows are never looked up by key.
   */
  #dirty: TrackedRow[] = [];
  #dirtyCount = 0;
  /** The dirty rows that were removed but still exist in the store, by key. */
  #removed = new Map<string, TrackedRow>();
  #frozen: DirtyRows | undefined;
  #unhashedBytes = 0;

  constructor(usage = new StorageUsage()) {
    this.usage = usage;
  }

  get dirtyCount(): number {
    return this.#dirtyCount;
  }

  /** Marks a row as dirty. Call it before the row changes. */
  touch(row: TrackedRow): void {
    if (row.dirtyGeneration !== this.#generation) this.#mark(row);
    if (!row.isHashStale) this.digest.markChanged(row);
    this.usage.markChanged(row);
  }

  /**
   * Marks a newly created row as dirty. Unless it replaces a removed row whose delete is still
   * pending, it is also flagged as absent from disk, so that removing it before the next checkpoint
   * needs no delete.
   */
  markCreated(row: TrackedRow): void {
    if (!this.#supersede(row.rowKey)) row.freshGeneration = this.#generation;
    this.touch(row);
  }

  /**
   * Marks a row as removed, so that the next checkpoint deletes it from disk if it was ever
   * written. Call it before the row is removed from its table.
   */
  markRemoved(row: TrackedRow): void {
    this.touch(row);
    row.isRemoved = true;
    if (row.freshGeneration === this.#generation) this.#unmark(row);
    else this.#removed.set(row.rowKey, row);
  }

  /** Undoes the removal of a row within the same log entry. */
  markRestored(row: TrackedRow): void {
    row.isRemoved = false;
    this.#supersede(row.rowKey);
    this.#mark(row);
    this.digest.markChanged(row);
  }

  /** Accounts for the size of changed data, so that large rows are hashed sooner. */
  addUnhashedBytes(bytes: number): void {
    this.#unhashedBytes += bytes;
  }

  /**
   * Called after each entry. Updates the usage, and hashes the pending rows once there are enough,
   * so that computing the digest never has much work left.
   */
  flush(): void {
    this.usage.flush();
    const isFlushDue =
      this.digest.pendingCount >= UNHASHED_ROWS_MAX || this.#unhashedBytes >= UNHASHED_BYTES_MAX;
    if (!isFlushDue) return;
    this.digest.flush();
    this.#unhashedBytes = 0;
  }

  takeDirty(revision: Revision): DirtyRows {
    assert(this.#frozen?.isDrained ?? true, 'the previous frozen set is not drained');
    this.usage.flush();
    const snapshot = { revision, digest: this.digest.toHex() };
    this.#frozen = new DirtyRows(snapshot, this.#generation, this.#dirty);
    this.#dirty = [];
    this.#dirtyCount = 0;
    this.#removed = new Map();
    this.#generation++;
    return this.#frozen;
  }

  #mark(row: TrackedRow): void {
    const frozenRows = this.#frozen;
    if (frozenRows !== undefined) frozenRows.encodeIfPending(row);
    row.dirtyGeneration = this.#generation;
    this.#dirty.push(row);
    this.#dirtyCount++;
  }

  /**
   * Removes a row from the dirty set, so that rows created and deleted between two checkpoints are
   * not retained until the next one.
   */
  #unmark(row: TrackedRow): void {
    row.dirtyGeneration = 0;
    this.#dirtyCount--;
    if (this.#dirty.length < DIRTY_COMPACTION_ROWS_MIN || this.#dirtyCount * 2 > this.#dirty.length)
      return;
    this.#dirty = this.#dirty.filter((dirtyRow) => dirtyRow.dirtyGeneration === this.#generation);
  }

  /**
   * Cancels the pending delete of a removed row with this key, because the new row overwrites it.
   * Returns whether there was one.
   */
  #supersede(key: string): boolean {
    const row = this.#removed.size === 0 ? undefined : this.#removed.get(key);
    if (row === undefined) return false;
    this.#removed.delete(key);
    this.#unmark(row);
    return true;
  }
}

/**
 * One batch of an incremental checkpoint: rows to write and keys to delete. Order does not matter,
 * because no key appears twice in one checkpoint.
 */
interface DirtySlice {
  readonly puts: readonly Row[];
  readonly deletes: readonly Uint8Array[];
}

/**
 * Initial buffer size for encoding a batch of checkpoint rows, enough for a few dozen rows. The
 * buffer grows as needed.
 */
const SLICE_BYTES = 4096;

/**
 * Encodes many rows into one contiguous buffer. A separate buffer would cost each row several times
 * its size, and a checkpoint has many rows.
 */
class RowSliceWriter {
  #writer = new ByteWriter(SLICE_BYTES);
  /** For each written row, the buffer offsets at which its key and its value end. */
  #putEnds: number[] = [];
  /** The buffer offset at which each deleted key ends. */
  #deleteEnds: number[] = [];
  /** The buffer for the keys of deleted rows, kept separate from the buffer for written rows. */
  #deleted = new ByteWriter(0);

  get count(): number {
    return this.#putEnds.length / 2 + this.#deleteEnds.length;
  }

  get bytes(): number {
    return this.#writer.length + this.#deleted.length;
  }

  put(row: TrackedRow): void {
    row.writeKey(this.#writer);
    this.#putEnds.push(this.#writer.length);
    row.writeValue(this.#writer);
    this.#putEnds.push(this.#writer.length);
  }

  delete(row: TrackedRow): void {
    row.writeKey(this.#deleted);
    this.#deleteEnds.push(this.#deleted.length);
  }

  /** Returns the rows encoded since the last call. The caller may retain the bytes. */
  take(): DirtySlice {
    const parts = splitAt(this.#writer.finish(), this.#putEnds);
    const puts: Row[] = [];
    for (let i = 0; i < parts.length; i += 2) puts.push({ key: parts[i]!, value: parts[i + 1]! });
    const deletes = splitAt(this.#deleted.finish(), this.#deleteEnds);
    // Presize the next buffer. The next slice is probably as large, and growing a buffer costs more
    // than writing it.
    this.#writer = new ByteWriter(this.#writer.length);
    this.#deleted = new ByteWriter(0);
    this.#putEnds = [];
    this.#deleteEnds = [];
    return { puts, deletes };
  }
}

function splitAt(bytes: Uint8Array, ends: readonly number[]): Uint8Array[] {
  return ends.map((end, i) => bytes.subarray(ends[i - 1] ?? 0, end));
}
