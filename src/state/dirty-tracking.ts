/**
 * The rows of the state, as they change: which of them the next checkpoint must write, and the digest of all.
 * `Tracker` owns what the records carry for that.
 */
import { ByteWriter } from '../codec/byte-buffer.js';
import { type Row, type StateRow, writeRowKey, writeRowValue } from '../codec/row.js';
import { assert } from '../lib/assert.js';
import type { Revision } from '../model/ids.js';
import { CHECKPOINT_SLICE_BYTES_MAX } from '../model/limits.js';

/** Hashes the key and the value of a row, as they are stored, into two independent 32-bit lanes. */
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

  /** The hash of a row in its stored form. */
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

  /** Four bytes a step, the rest one by one, the length last. */
  #absorb(bytes: Uint8Array): void {
    let { high, low } = this;
    const whole = bytes.length & ~3;
    let i = 0;
    for (; i < whole; i += 4) {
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

export abstract class TrackedRow {
  /** Unique over all tables: a node's path, or a letter and the id. */
  abstract readonly rowKey: string;
  /** The set of dirty rows that this row last entered; 0 for none. */
  dirtyGeneration = 0;
  /** The generation in which the row was made, when the next checkpoint need not remove its key; else 0. */
  freshGeneration = 0;
  isRemoved = false;
  /** Changed since its hash was last counted. */
  isUnhashed = false;
  /** What the digest's sum holds of this row, as signed 32-bit numbers: those need no memory of their own. */
  hashHigh = 0;
  hashLow = 0;

  /** Both as a checkpoint has them. */
  abstract writeKey(writer: ByteWriter): void;
  abstract writeValue(writer: ByteWriter): void;

  /** Leaves the row's hash in the hasher's lanes. */
  hashInto(hasher: RowHasher): void {
    hasher.hashRow(this);
  }
}

/** A row that is encoded when it is needed. */
export abstract class PlainRow extends TrackedRow {
  abstract asRow(): StateRow;

  writeKey(writer: ByteWriter): void {
    writeRowKey(this.asRow(), writer);
  }

  writeValue(writer: ByteWriter): void {
    writeRowValue(this.asRow(), writer);
  }
}

/** One that is kept as it is written. */
export class KeptRow<Row extends StateRow> extends PlainRow {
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
}

/** Rises with every change of how rows are written or hashed, so that members of two versions do not accuse each other. */
export const DIGEST_FORMAT = 1;

/**
 * The digest of the whole state: the sum of the hashes of all rows, so that it does not depend on the
 * order of changes and follows each change at the price of the changed rows. It tells whether two members
 * (or a member and its checkpoint) hold equal state; it is no defence against forgery. Changed rows wait until
 * `settle`, so that a hot row is hashed once for many changes.
 */
export class Digest {
  #high = 0;
  #low = 0;
  #pending: TrackedRow[] = [];
  readonly #hasher = new RowHasher();

  get pendingCount(): number {
    return this.#pending.length;
  }

  note(row: TrackedRow): void {
    if (row.isUnhashed) return;
    row.isUnhashed = true;
    this.#pending.push(row);
  }

  /** Counts a row that was just loaded, from its stored form. */
  include(row: TrackedRow, key: Uint8Array, value: Uint8Array): void {
    this.#hasher.hashParts(key, value);
    this.#replace(row);
  }

  /** Counts a row and leaves it as it is: for a sum made from nothing. */
  recount(row: TrackedRow): void {
    row.hashInto(this.#hasher);
    this.#sum();
  }

  /** The same of one that is only known in its stored form. */
  add(key: Uint8Array, value: Uint8Array): void {
    this.#hasher.hashParts(key, value);
    this.#sum();
  }

  settle(): void {
    const pending = this.#pending;
    if (pending.length === 0) return;
    this.#pending = [];
    for (const row of pending) {
      row.isUnhashed = false;
      this.#hash(row);
      this.#replace(row);
    }
  }

  /** 16 hex digits. */
  text(): string {
    this.settle();
    return hex32(this.#high) + hex32(this.#low);
  }

  #sum(): void {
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

/** Of a state in which a part changed, by the digests of that part: all are sums. */
export function digestWithPart(
  whole: string,
  { before, after }: { readonly before: string; readonly after: string },
): string {
  const lane = (from: number): string => {
    const [all, old, now] = [whole, before, after].map((text) =>
      Number.parseInt(text.slice(from, from + 8), 16),
    );
    return hex32((all! - old! + now!) >>> 0);
  };
  return lane(0) + lane(8);
}

/** Eight hex digits. */
export function hex32(value: number): string {
  return value.toString(16).padStart(8, '0');
}

/** The rows that changed up to `revision`, as they were then. */
export class DirtyRows {
  readonly revision: Revision;
  /** Of the whole state at `revision`. */
  readonly digest: string;
  readonly generation: number;
  /** Those count whose generation is this one: others are encoded, or were superseded. */
  #rows: readonly TrackedRow[];
  #position = 0;
  readonly #encoded = new RowSliceWriter();

  constructor(
    at: { readonly revision: Revision; readonly digest: string },
    generation: number,
    rows: readonly TrackedRow[],
  ) {
    this.revision = at.revision;
    this.digest = at.digest;
    this.generation = generation;
    this.#rows = rows;
  }

  get isDrained(): boolean {
    return this.#position === this.#rows.length && this.#encoded.count === 0;
  }

  /** The next slice: at most about `rowsMax` rows and a bounded number of bytes; undefined when drained. */
  next(rowsMax: number): DirtySlice | undefined {
    while (this.#position < this.#rows.length) {
      if (this.#encoded.count >= rowsMax) break;
      if (this.#encoded.bytes >= CHECKPOINT_SLICE_BYTES_MAX) break;
      this.keep(this.#rows[this.#position++]!);
    }
    if (this.#position === this.#rows.length) this.#letGo();
    return this.#encoded.count === 0 ? undefined : this.#encoded.take();
  }

  /** The tracker keeps this set until the next one, which in a quiet cluster may never come. */
  #letGo(): void {
    this.#rows = [];
    this.#position = 0;
  }

  /** Encodes a row as it stands, unless that was done. */
  keep(row: TrackedRow): void {
    if (row.dirtyGeneration !== this.generation) return;
    row.dirtyGeneration = 0;
    if (row.isRemoved) this.#encoded.delete(row);
    else this.#encoded.put(row);
  }
}

/** Rows hashed in one go: a few milliseconds at most. */
const UNHASHED_ROWS_MAX = 512;
const UNHASHED_BYTES_MAX = 1024 * 1024;

/** So many may be held for nothing. */
const UNMARKED_ROWS_MIN = 1024;

/**
 * Told of every change of a row, before it happens. `takeDirty` freezes what has changed; those rows are then
 * encoded in slices while entries go on being applied: a frozen row that is about to change is encoded first.
 * Invariant: at most one frozen set is not yet drained.
 */
export class Tracker {
  readonly digest = new Digest();
  #generation = 1;
  /** Those count whose generation is the present one, each once: most never need to be found by key. */
  #dirty: TrackedRow[] = [];
  #dirtyCount = 0;
  /** Of the dirty, by key: removed rows that the store holds. */
  #removed = new Map<string, TrackedRow>();
  #frozen: DirtyRows | undefined;
  #unhashedBytes = 0;

  get dirtyCount(): number {
    return this.#dirtyCount;
  }

  /** Before a row changes. */
  touch(row: TrackedRow): void {
    if (row.dirtyGeneration !== this.#generation) this.#mark(row);
    if (!row.isUnhashed) this.digest.note(row);
  }

  /**
   * A row that is new in its table. The store may hold its key only when a row that it held was removed
   * since the last frozen set; one removed before that is removed from the store by that set.
   */
  created(row: TrackedRow): void {
    if (!this.#supersede(row.rowKey)) row.freshGeneration = this.#generation;
    this.touch(row);
  }

  /** Before a row leaves its table. A row that no checkpoint knows leaves no trace. */
  removed(row: TrackedRow): void {
    this.touch(row);
    row.isRemoved = true;
    if (row.freshGeneration === this.#generation) this.#unmark(row);
    else this.#removed.set(row.rowKey, row);
  }

  /** A removal is undone within the same entry. */
  revived(row: TrackedRow): void {
    row.isRemoved = false;
    this.#supersede(row.rowKey);
    this.#mark(row);
    this.digest.note(row);
  }

  /** Large rows are hashed sooner. */
  weigh(bytes: number): void {
    this.#unhashedBytes += bytes;
  }

  /** After an entry: keeps the work that `digest` leaves bounded. */
  settle(): void {
    const full =
      this.digest.pendingCount >= UNHASHED_ROWS_MAX || this.#unhashedBytes >= UNHASHED_BYTES_MAX;
    if (!full) return;
    this.digest.settle();
    this.#unhashedBytes = 0;
  }

  takeDirty(revision: Revision): DirtyRows {
    assert(this.#frozen?.isDrained ?? true, 'the previous frozen set is not drained');
    const at = { revision, digest: this.digest.text() };
    this.#frozen = new DirtyRows(at, this.#generation, this.#dirty);
    this.#dirty = [];
    this.#dirtyCount = 0;
    this.#removed = new Map();
    this.#generation++;
    return this.#frozen;
  }

  #mark(row: TrackedRow): void {
    const frozen = this.#frozen;
    if (frozen !== undefined) frozen.keep(row);
    row.dirtyGeneration = this.#generation;
    this.#dirty.push(row);
    this.#dirtyCount++;
  }

  /** Rows that come and go between two checkpoints must not be held until the next. */
  #unmark(row: TrackedRow): void {
    row.dirtyGeneration = 0;
    this.#dirtyCount--;
    if (this.#dirty.length < UNMARKED_ROWS_MIN || this.#dirtyCount * 2 > this.#dirty.length) return;
    this.#dirty = this.#dirty.filter((one) => one.dirtyGeneration === this.#generation);
  }

  /** Whether a removed row had that key: what is there now is written in place of its removal. */
  #supersede(key: string): boolean {
    const row = this.#removed.size === 0 ? undefined : this.#removed.get(key);
    if (row === undefined) return false;
    this.#removed.delete(key);
    this.#unmark(row);
    return true;
  }
}

/** Rows to write and keys to remove, in any order: no key comes twice in one frozen set. */
interface DirtySlice {
  readonly puts: readonly Row[];
  readonly deletes: readonly Uint8Array[];
}

/** Enough for a few dozen rows; the first slice grows. */
const SLICE_BYTES = 4096;

/**
 * Rows encoded side by side in one buffer: a buffer of its own would cost each row several times its size, and a
 * checkpoint has many.
 */
class RowSliceWriter {
  #writer = new ByteWriter(SLICE_BYTES);
  /** Where the key and the value of each put end, and the key of each delete. */
  #putEnds: number[] = [];
  #deleteEnds: number[] = [];
  /** Keys of deletes stand apart, so that both lists are without gaps. */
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

  /** What came since the last call; its bytes are the holder's to keep. */
  take(): DirtySlice {
    const parts = cut(this.#writer.finish(), this.#putEnds);
    const puts: Row[] = [];
    for (let i = 0; i < parts.length; i += 2) puts.push({ key: parts[i]!, value: parts[i + 1]! });
    const deletes = cut(this.#deleted.finish(), this.#deleteEnds);
    // The next slice is likely as large, and growing there would cost more than writing.
    this.#writer = new ByteWriter(this.#writer.length);
    this.#deleted = new ByteWriter(0);
    this.#putEnds = [];
    this.#deleteEnds = [];
    return { puts, deletes };
  }
}

function cut(bytes: Uint8Array, ends: readonly number[]): Uint8Array[] {
  return ends.map((end, i) => bytes.subarray(ends[i - 1] ?? 0, end));
}
