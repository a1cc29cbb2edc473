/**
 * The value history: replicated old values of nodes that were overwritten or deleted, retained even
 * after the node is gone. It keeps the latest values of each path, within a total size limit. Above
 * that limit, it evicts the oldest value of the largest partition, which is a top-level subtree or
 * a whole namespace. An application that constantly creates and deletes nodes therefore cannot
 * evict values that users set elsewhere.
 *
 * Invariant: eviction depends only on the stored rows, because a member that loaded them from a
 * checkpoint must evict the same values as all other members.
 */
import type { ByteWriter } from '../codec/byte-buffer.js';
import {
  dataLengthIn,
  type PastFacts,
  type PastRow,
  writePastHead,
  writePastKey,
} from '../codec/row.js';
import { countBefore } from '../lib/collections/binary-search.js';
import { type Ranked, Ranking } from '../lib/collections/indexed-heap.js';
import {
  type Author,
  NOBODY,
  type NodeVersion,
  type Replacement,
  type ShownAct,
} from '../model/audit-records.js';
import { NO_INDEX, type Revision } from '../model/ids.js';
import {
  PAST_BRIEF_MS,
  PAST_BRIEF_PER_PATH_MAX,
  PAST_BYTES_MAX,
  PAST_CHANGE_BYTES_MAX,
  PAST_PATH_BYTES_MAX,
  PAST_STOOD_MS,
  PAST_VALUE_BYTES,
  PAST_VALUES_PER_PATH_MAX,
} from '../model/limits.js';
import { rootAbove } from '../model/namespace.js';
import type { AclEntry } from '../model/node.js';
import { compareNames, ROOT } from '../model/path.js';
import { TrackedRow, type Tracker } from './dirty-tracking.js';
import {
  bytesInSlab,
  dataOf,
  headOf,
  NO_SLAB,
  numberOf,
  type RowHolder,
  RowStore,
  type Slab,
  type StoredRow,
  writeStoredRow,
} from './row-store.js';

/** The revision and time of a change that replaced values. */
type Change = Pick<PastFacts, 'revision' | 'time'>;

/** A value that has just been overwritten or deleted. */
export interface Ended extends Pick<PastFacts, 'path' | 'isDeleted' | 'by'> {
  /** The node's row before the change. */
  readonly row: StoredRow;
}

export interface ChangesRequest {
  /** Return only changes before this revision. 0 starts at the latest change. */
  readonly before: Revision;
  readonly limit: number;
  readonly isShown: (path: string) => boolean;
}

export interface ChangesPage {
  readonly entries: readonly ShownAct[];
  readonly more: boolean;
}

/** The value history of one path. */
interface PathPast {
  readonly path: string;
  readonly share: Share;
  /**
   * The path's old values, oldest first. The array is recreated on each change, because V8 grows an
   * array to 17 slots, which most paths never need.
   */
  records: readonly PastRecord[];
  bytes: number;
}

export class PastRecord extends TrackedRow implements RowHolder {
  readonly of: PathPast;
  readonly revision: Revision;
  readonly ordinal: number;
  readonly time: number;
  readonly isDeleted: boolean;
  readonly by: Author;
  slab: Slab = NO_SLAB;
  offset = 0;
  large: Uint8Array | undefined = undefined;

  constructor(of: PathPast, facts: Omit<PastFacts, 'path'>) {
    super();
    this.of = of;
    this.revision = facts.revision;
    this.ordinal = facts.ordinal;
    this.time = facts.time;
    this.isDeleted = facts.isDeleted;
    this.by = facts.by;
  }

  get rowKey(): string {
    return `p${this.revision}.${this.ordinal}`;
  }

  get path(): string {
    return this.of.path;
  }

  get bytes(): Uint8Array {
    return this.slab.bytes;
  }

  /** True if the value was overwritten by another actor shortly after it was written. */
  get isBrief(): boolean {
    return !hasStood(numberOf(this, 'modifyTime'), this.time);
  }

  get size(): number {
    return sizeOf(this);
  }

  writeKey(writer: ByteWriter): void {
    writePastKey(this, writer);
  }

  writeValue(writer: ByteWriter): void {
    writePastHead(this, writer);
    writeStoredRow(this, writer);
  }

  /** The revision of the change that wrote this value. */
  get wroteAt(): number {
    return numberOf(this, 'modifyRevision');
  }

  /** The node's ACL at the time the value was replaced. */
  get acl(): readonly AclEntry[] {
    return headOf(this).acl;
  }

  value(): NodeVersion {
    const { revision, time, isDeleted, by } = this;
    return valueIn(this, { revision, time, isDeleted, actor: by.actor, reason: by.reason });
  }
}

/**
 * Returns whether a value was current for long enough to be retained, regardless of which actor
 * overwrites it.
 */
export function hasStood(modifyTime: number, time: number): boolean {
  return time - modifyTime >= PAST_STOOD_MS;
}

/** Decodes the value in a node's row. For an old value, `end` is the change that replaced it. */
export function valueIn(row: StoredRow, end?: Replacement): NodeVersion {
  const { stat, author = NOBODY, acl } = headOf(row);
  const { modifyRevision, modifyTime, version } = stat;
  const written = { revision: modifyRevision, time: modifyTime, version, ...author };
  return { ...written, data: dataOf(row), acl, end };
}

function changeThatEnded(ended: readonly PastRecord[]): ShownAct {
  const { revision, time, isDeleted, by } = ended[0]!;
  const paths = ended.map(({ path }) => path);
  const top = paths.reduce((a, b) => ((b.length - a.length || compareNames(b, a)) < 0 ? b : a));
  const subject = paths.length === 1 ? top : `${top} and ${paths.length - 1} more`;
  const action = isDeleted ? 'delete' : 'change';
  return { revision, time, action, subject, actor: by.actor, reason: by.reason };
}

/** Returns the bytes charged for one value, including overhead. */
function sizeOf(row: StoredRow): number {
  return PAST_VALUE_BYTES + bytesInSlab(row) + (row.large?.length ?? 0);
}

/**
 * A queue of records in the order in which their values were replaced. Records removed from the
 * middle stay in the array until they make up half of it.
 */
class Line {
  /** The records. Slots before the oldest one are undefined. */
  #records: (PastRecord | undefined)[] = [];
  #head = 0;
  size = 0;

  add(record: PastRecord): void {
    this.#records.push(record);
    this.size++;
  }

  /**
   * Updates the queue after one of its records was removed. That is usually the oldest, which is
   * released immediately.
   */
  lost(): void {
    this.size--;
    const records = this.#records;
    while (records[this.#head]?.isRemoved) records[this.#head++] = undefined;
    if (records.length <= 2 * this.size + 64) return;
    this.#records = records.filter(isThere);
    this.#head = 0;
  }

  get oldest(): PastRecord {
    return this.#records[this.#head]!;
  }

  all(): readonly PastRecord[] {
    return this.#records.filter(isThere);
  }

  /**
   * Yields the records replaced before a revision, newest first. A `before` of 0 yields all of
   * them.
   */
  *latest(before: Revision): Iterable<PastRecord> {
    const records = this.#records;
    const isBefore = (record: PastRecord | undefined) =>
      record === undefined || before === NO_INDEX || record.revision < before;
    let at = countBefore(records, isBefore);
    while (--at >= this.#head) if (!records[at]!.isRemoved) yield records[at]!;
  }
}

/** Returns the bytes charged for a path in addition to its values. */
function sizeOfPath({ path }: PathPast): number {
  return PAST_VALUE_BYTES + path.length;
}

/**
 * Picks the path's oldest value for eviction, or its oldest short-lived value if it has too many of
 * those.
 */
function surplusOf({ records }: PathPast): PastRecord {
  const brief = records.filter((record) => record.isBrief);
  return brief.length > PAST_BRIEF_PER_PATH_MAX ? brief[0]! : records[0]!;
}

function isThere(record: PastRecord | undefined): record is PastRecord {
  return record?.isRemoved === false;
}

/** The value history and size of one top-level subtree or one whole namespace. */
class Share implements Ranked {
  readonly name: string;
  readonly line = new Line();
  bytes = 0;
  rank = 0;

  constructor(name: string) {
    this.name = name;
  }
}

/**
 * Orders partitions for eviction: the largest first, and on a tie the one with the oldest value.
 */
function takesMore(a: Share, b: Share): boolean {
  if (a.bytes !== b.bytes) return a.bytes > b.bytes;
  const [x, y] = [a.line.oldest, b.line.oldest];
  return x.revision < y.revision || (x.revision === y.revision && x.ordinal < y.ordinal);
}

function shareNameOf(path: string): string {
  const root = rootAbove(path);
  if (root !== ROOT) return root;
  const slash = path.indexOf('/', 1);
  return slash < 0 ? path : path.slice(0, slash);
}

export class PastTable {
  readonly #byPath = new Map<string, PathPast>();
  readonly #shares = new Map<string, Share>();
  readonly #greediest = new Ranking<Share>(takesMore);
  readonly #line = new Line();
  readonly #rows = new RowStore();
  readonly #tracker: Tracker;
  /** The revision of the most recently replaced value. */
  #revision: Revision = NO_INDEX;
  #ordinal = 0;
  bytes = 0;

  constructor(tracker: Tracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#line.size;
  }

  records(): readonly PastRecord[] {
    return this.#line.all();
  }

  /** Returns the old values of a path, oldest first. */
  of(path: string): readonly PastRecord[] {
    return this.#byPath.get(path)?.records ?? [];
  }

  /**
   * Adds the values that one change replaced. To bound the apply time, values beyond the per-change
   * size limit are skipped.
   */
  add(all: readonly Ended[], change: Change): void {
    let left = PAST_CHANGE_BYTES_MAX;
    for (const ended of all) {
      const size = sizeOf(ended.row);
      if (size > left || size > PAST_PATH_BYTES_MAX) continue;
      left -= size;
      this.#add(ended, change);
    }
  }

  #add({ path, row, isDeleted, by }: Ended, { revision, time }: Change): void {
    if (!hasStood(numberOf(row, 'modifyTime'), time) && this.#isCrowded(path, time)) return;
    this.#ordinal = revision === this.#revision ? this.#ordinal + 1 : 0;
    this.#revision = revision;
    const ordinal = this.#ordinal;
    const record = new PastRecord(this.#pathOf(path), { revision, ordinal, time, isDeleted, by });
    this.#rows.putBack(record, row);
    this.#take(record);
    this.#tracker.created(record);
    this.#tracker.weigh(record.size);
    this.#makeRoom(record.of);
  }

  /** Adds a stored row. Rows must be loaded in the order in which their values were replaced. */
  load(row: PastRow): TrackedRow {
    const record = new PastRecord(this.#pathOf(row.path), row);
    this.#rows.load(record, row.node, dataLengthIn(row.node)!);
    this.#take(record);
    return record;
  }

  /**
   * Lists the changes that replaced long-lived values, newest first, one entry per change. A change
   * that replaced several values is named after its topmost path.
   */
  changes({ before, limit, isShown }: ChangesRequest): ChangesPage {
    const entries: ShownAct[] = [];
    let ended: PastRecord[] = [];
    for (const record of this.#line.latest(before)) {
      if (record.isBrief || !isShown(record.path)) continue;
      if (ended.length > 0 && ended[0]!.revision !== record.revision) {
        entries.push(changeThatEnded(ended));
        ended = [];
      }
      if (entries.length >= limit) return { entries, more: true };
      ended.push(record);
    }
    return {
      entries: ended.length === 0 ? entries : [...entries, changeThatEnded(ended)],
      more: false,
    };
  }

  remove(record: PastRecord): void {
    const { of, size } = record;
    const { share } = of;
    this.#tracker.removed(record);
    this.#rows.release(record);
    of.records = of.records.toSpliced(of.records.indexOf(record), 1);
    const freed = of.records.length === 0 ? size + sizeOfPath(of) : size;
    if (of.records.length === 0) this.#byPath.delete(of.path);
    of.bytes -= size;
    share.bytes -= freed;
    this.bytes -= freed;
    this.#line.lost();
    share.line.lost();
    if (share.line.size > 0) return this.#greediest.changed(share);
    this.#greediest.remove(share);
    this.#shares.delete(share.name);
  }

  /** Removes the value history of a whole namespace. */
  removeNamespace(root: string): void {
    for (const record of this.#shares.get(root)?.line.all() ?? []) this.remove(record);
  }

  /**
   * Returns whether the path has recorded too many short-lived values recently. Without this limit,
   * clients that write alternately would evict long-lived values and add a cost to every write. The
   * limit also holds when the clock is set back, because timestamps then stand still.
   */
  #isCrowded(path: string, time: number): boolean {
    const brief = this.of(path).filter((record) => record.isBrief);
    const last = brief.at(-PAST_BRIEF_PER_PATH_MAX);
    return last !== undefined && time - last.time < PAST_BRIEF_MS;
  }

  #makeRoom(path: PathPast): void {
    const isFull = () =>
      path.records.length > PAST_VALUES_PER_PATH_MAX || path.bytes > PAST_PATH_BYTES_MAX;
    while (isFull()) this.remove(surplusOf(path));
    while (this.bytes > PAST_BYTES_MAX) this.remove(this.#greediest.first!.line.oldest);
  }

  #pathOf(path: string): PathPast {
    const known = this.#byPath.get(path);
    if (known !== undefined) return known;
    const made = { path, share: this.#shareOf(shareNameOf(path)), records: [], bytes: 0 };
    this.#byPath.set(path, made);
    return made;
  }

  #shareOf(name: string): Share {
    const share = this.#shares.get(name) ?? new Share(name);
    this.#shares.set(name, share);
    return share;
  }

  #take(record: PastRecord): void {
    const { of, size } = record;
    const { share } = of;
    const taken = of.records.length === 0 ? size + sizeOfPath(of) : size;
    of.records = [...of.records, record];
    of.bytes += size;
    share.bytes += taken;
    this.bytes += taken;
    this.#line.add(record);
    share.line.add(record);
    if (share.line.size === 1) this.#greediest.add(share);
    else this.#greediest.changed(share);
  }
}
