/**
 * Values that nodes had, until another took their place or the node went: replicated, and there when the node is long gone. Of each
 * path the last are kept, of all together a bounded number of bytes: past it the oldest goes of whatever takes most, which is a
 * folder at the top of the tree, or a whole namespace. So no program that makes and removes nodes all day pushes out what others
 * have set by hand.
 *
 * Invariant: what goes follows from the rows alone, for a member that has loaded them must choose as all others do.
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

/** That ended values. */
type Change = Pick<PastFacts, 'revision' | 'time'>;

/** A value that has just ended. */
export interface Ended extends Pick<PastFacts, 'path' | 'isDeleted' | 'by'> {
  /** Of the node, as it stood. */
  readonly row: StoredRow;
}

export interface ChangesRequest {
  /** 0: from the latest. */
  readonly before: Revision;
  readonly limit: number;
  readonly isShown: (path: string) => boolean;
}

export interface ChangesPage {
  readonly entries: readonly ShownAct[];
  readonly more: boolean;
}

/** What all values of one path have in common. */
interface PathPast {
  readonly path: string;
  readonly share: Share;
  /** The oldest first. Made anew at each change: an array that grows has room for 17, which most paths never need. */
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

  /** Somebody else overwrote it before it had stood for long. */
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

  /** Revision of the change that wrote it. */
  get wroteAt(): number {
    return numberOf(this, 'modifyRevision');
  }

  /** That the node had when it ended. */
  get acl(): readonly AclEntry[] {
    return headOf(this).acl;
  }

  value(): NodeVersion {
    const { revision, time, isDeleted, by } = this;
    return valueIn(this, { revision, time, isDeleted, actor: by.actor, reason: by.reason });
  }
}

/** Whether a value was in use, whoever overwrites it. */
export function hasStood(modifyTime: number, time: number): boolean {
  return time - modifyTime >= PAST_STOOD_MS;
}

/** What stands in the row of a node, or stood there until `end`. */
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

/** What a value takes. */
function sizeOf(row: StoredRow): number {
  return PAST_VALUE_BYTES + bytesInSlab(row) + (row.large?.length ?? 0);
}

/** Records in the order in which their values ended. Those that went out of turn are among them until they are half of it. */
class Line {
  /** Undefined: before the oldest. */
  #records: (PastRecord | undefined)[] = [];
  #head = 0;
  size = 0;

  add(record: PastRecord): void {
    this.#records.push(record);
    this.size++;
  }

  /** One of them was removed: mostly the oldest, which is let go at once. */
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

  /** Those that ended before a revision, the latest first; before 0 stands for all. */
  *latest(before: Revision): Iterable<PastRecord> {
    const records = this.#records;
    const isBefore = (record: PastRecord | undefined) =>
      record === undefined || before === NO_INDEX || record.revision < before;
    let at = countBefore(records, isBefore);
    while (--at >= this.#head) if (!records[at]!.isRemoved) yield records[at]!;
  }
}

/** What a path takes beside its values. */
function sizeOfPath({ path }: PathPast): number {
  return PAST_VALUE_BYTES + path.length;
}

/** The oldest, but for those that stood for long while there are many others. */
function surplusOf({ records }: PathPast): PastRecord {
  const brief = records.filter((record) => record.isBrief);
  return brief.length > PAST_BRIEF_PER_PATH_MAX ? brief[0]! : records[0]!;
}

function isThere(record: PastRecord | undefined): record is PastRecord {
  return record?.isRemoved === false;
}

/** What a folder at the top of the tree takes with all below it, or a whole namespace. */
class Share implements Ranked {
  readonly name: string;
  readonly line = new Line();
  bytes = 0;
  rank = 0;

  constructor(name: string) {
    this.name = name;
  }
}

/** Of those that take the same, the one with the oldest value. */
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
  /** Of the value that ended last. */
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

  /** The oldest first. */
  of(path: string): readonly PastRecord[] {
    return this.#byPath.get(path)?.records ?? [];
  }

  /** Of one change, which must not take too long: what is more than fits is not kept. */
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

  /** Rows come in the order in which their values ended. */
  load(row: PastRow): TrackedRow {
    const record = new PastRecord(this.#pathOf(row.path), row);
    this.#rows.load(record, row.node, dataLengthIn(row.node)!);
    this.#take(record);
    return record;
  }

  /**
   * Changes that ended values which had stood for long, the latest first, each once: of one that ended many the uppermost path is
   * named.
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

  /** A whole namespace goes. */
  removeNamespace(root: string): void {
    for (const record of this.#shares.get(root)?.line.all() ?? []) this.remove(record);
  }

  /**
   * Many who write in turn would push out what stood for long, and pay for each time. Stamps stand still when a clock was set
   * back, so this holds then too.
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
