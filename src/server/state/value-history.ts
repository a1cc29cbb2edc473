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

import type { ByteWriter } from '../../common/codec/byte-buffer.js';
import {
  readNodeDataLength,
  type ValueHistoryMetadata,
  type ValueHistoryRow,
  writeValueHistoryHeader,
  writeValueHistoryKey,
} from '../../common/codec/checkpoint-row.js';
import { countBefore } from '../../common/lib/collections/binary-search.js';
import { type HeapItem, IndexedHeap } from '../../common/lib/collections/indexed-heap.js';
import {
  type AuditEntry,
  type ChangeAuthor,
  NO_AUTHOR,
  type NodeVersion,
  type Replacement,
} from '../../common/model/audit-records.js';
import { asRevision, NO_INDEX, type Revision } from '../../common/model/id-types.js';
import { extractNamespaceRoot } from '../../common/model/namespace.js';
import type { AclEntry } from '../../common/model/node.js';
import { compareNames, ROOT } from '../../common/model/path.js';
import {
  VALUE_HISTORY_CHANGE_BYTES_MAX,
  VALUE_HISTORY_PATH_BYTES_MAX,
} from '../../common/model/value-history-limits.js';
import { type DirtyTracker, TrackedRow } from './dirty-tracking.js';
import {
  VALUE_HISTORY_BYTES_MAX,
  VALUE_HISTORY_OVERHEAD_BYTES,
  VALUE_HISTORY_PER_PATH_MAX,
  VALUE_HISTORY_SHARE,
  VALUE_HISTORY_SHORT_LIVED_MAX,
  VALUE_HISTORY_SHORT_LIVED_WINDOW_MS,
  VALUE_HISTORY_STABLE_MS,
} from './limits.js';
import {
  bytesInSlab,
  NO_SLAB,
  type RowOwner,
  RowStore,
  readRowData,
  readRowHeader,
  readStatField,
  type Slab,
  type StoredRow,
  writeStoredRow,
} from './node-row-allocator.js';

/** The revision and time of a change that replaced values. */
type ReplacingChange = Pick<ValueHistoryMetadata, 'revision' | 'time'>;

/** A value that has just been overwritten or deleted. */
export interface ReplacedValue
  extends Pick<ValueHistoryMetadata, 'path' | 'isDeleted' | 'by' | 'flags'> {
  /** The node's row before the change. */
  readonly row: StoredRow;
  /**
   * Whether the change names its actor, as the CLI and the web UI do. Such a change is exempt from
   * the rate limit.
   */
  readonly isOperatorChange: boolean;
}

export interface ChangesRequest {
  /** Return only changes before this revision. 0 starts at the latest change. */
  readonly before: Revision;
  readonly limit: number;
  readonly isVisible: (path: string) => boolean;
}

export interface ChangesPage {
  readonly entries: readonly AuditEntry[];
  readonly more: boolean;
}

/** The value history of one path. */
interface PathHistory {
  readonly path: string;
  readonly partition: HistoryPartition;
  /**
   * The path's old values, oldest first. The array is copied on each change instead of using
   * `push`, which makes V8 reserve 17 slots that most paths never need.
   */
  records: readonly ValueHistoryRecord[];
  bytes: number;
}

class ValueHistoryRecord extends TrackedRow implements RowOwner {
  readonly pathHistory: PathHistory;
  readonly revision: Revision;
  readonly ordinal: number;
  readonly time: number;
  readonly isDeleted: boolean;
  readonly by: ChangeAuthor;
  readonly flags: string | undefined;
  slab: Slab = NO_SLAB;
  offset = 0;
  large: Uint8Array | undefined = undefined;

  constructor(pathHistory: PathHistory, metadata: Omit<ValueHistoryMetadata, 'path'>) {
    super();
    this.pathHistory = pathHistory;
    this.revision = metadata.revision;
    this.ordinal = metadata.ordinal;
    this.time = metadata.time;
    this.isDeleted = metadata.isDeleted;
    this.by = metadata.by;
    this.flags = metadata.flags;
  }

  get rowKey(): string {
    return `p${this.revision}.${this.ordinal}`;
  }

  get path(): string {
    return this.pathHistory.path;
  }

  get bytes(): Uint8Array {
    return this.slab.bytes;
  }

  /** True if the value was overwritten shortly after it was written. */
  get isShortLived(): boolean {
    return !wasValueStable(readStatField(this, 'modifyTime'), this.time);
  }

  get size(): number {
    return computeValueSize(this);
  }

  /** A bounded history is part of the fixed allowance. */
  measure(): number {
    return 0;
  }

  writeKey(writer: ByteWriter): void {
    writeValueHistoryKey(this, writer);
  }

  writeValue(writer: ByteWriter): void {
    writeValueHistoryHeader(this, writer);
    writeStoredRow(this, writer);
  }

  /** The revision of the change that wrote this value. */
  get writeRevision(): number {
    return readStatField(this, 'modifyRevision');
  }

  /** The node's ACL at the time the value was replaced. */
  get acl(): readonly AclEntry[] {
    return readRowHeader(this).acl;
  }

  value(): NodeVersion {
    const { revision, time, isDeleted, by, flags } = this;
    const value = decodeNodeVersion(this, {
      revision,
      time,
      isDeleted,
      actor: by.actor,
      reason: by.reason,
    });
    return flags === undefined ? value : { ...value, flags };
  }
}

/**
 * Returns whether a node's value stayed unchanged for at least `VALUE_HISTORY_STABLE_MS`. Such a
 * value is always saved to the value history when it is overwritten.
 */
export function wasValueStable(modifyTime: number, time: number): boolean {
  return time - modifyTime >= VALUE_HISTORY_STABLE_MS;
}

/**
 * Decodes a node's current or previous value from its row. For a previous value, `replacement`
 * describes the change that replaced it.
 */
export function decodeNodeVersion(row: StoredRow, replacement?: Replacement): NodeVersion {
  const { stat, author = NO_AUTHOR, acl } = readRowHeader(row);
  const { modifyRevision, modifyTime, version } = stat;
  const writeInfo = { revision: modifyRevision, time: modifyTime, version, ...author };
  return { ...writeInfo, data: readRowData(row), acl, end: replacement };
}

/** Returns the path after which a change to several nodes is named. */
export function findTopmostPath(paths: readonly string[]): string {
  return paths.reduce((a, b) => ((b.length - a.length || compareNames(b, a)) < 0 ? b : a));
}

function toAuditEntry(replacedRecords: readonly ValueHistoryRecord[]): AuditEntry {
  const { revision, time, isDeleted, by } = replacedRecords[0]!;
  const subject = findTopmostPath(replacedRecords.map(({ path }) => path));
  const action = isDeleted ? 'delete' : 'change';
  const otherNodes = replacedRecords.length - 1;
  return { revision, time, action, subject, actor: by.actor, reason: by.reason, otherNodes };
}

/**
 * Returns the bytes that one old value counts against the value history's size limits, including
 * overhead.
 */
function computeValueSize(row: StoredRow): number {
  return VALUE_HISTORY_OVERHEAD_BYTES + bytesInSlab(row) + (row.large?.length ?? 0);
}

/**
 * A queue of records in the order in which their values were replaced. Records removed from the
 * middle stay in the array until they make up half of it.
 */
class RecordQueue {
  /**
   * The queued records, oldest first. Slots before `#head` have been dequeued and are undefined.
   */
  #records: (ValueHistoryRecord | undefined)[] = [];
  #head = 0;
  size = 0;

  add(record: ValueHistoryRecord): void {
    this.#records.push(record);
    this.size++;
  }

  /**
   * Updates the queue after one of its records was marked as removed. Removed records at the head
   * are dropped immediately; others are dropped by a later compaction.
   */
  onRecordRemoved(): void {
    this.size--;
    const records = this.#records;
    while (records[this.#head]?.isRemoved) records[this.#head++] = undefined;
    if (records.length <= 2 * this.size + 64) return;
    this.#records = records.filter(isRetained);
    this.#head = 0;
  }

  get oldest(): ValueHistoryRecord {
    return this.#records[this.#head]!;
  }

  all(): readonly ValueHistoryRecord[] {
    return this.#records.filter(isRetained);
  }

  /**
   * Yields the records replaced before a revision, newest first. A `before` of 0 yields all of
   * them.
   */
  *latest(before: Revision): Iterable<ValueHistoryRecord> {
    const records = this.#records;
    const isBefore = (record: ValueHistoryRecord | undefined) =>
      record === undefined || before === NO_INDEX || record.revision < before;
    let index = countBefore(records, isBefore);
    while (--index >= this.#head) if (!records[index]!.isRemoved) yield records[index]!;
  }
}

/**
 * Returns the bytes that a path counts against the value history's size limit, in addition to the
 * size of its values.
 */
function computePathOverhead({ path }: PathHistory): number {
  return VALUE_HISTORY_OVERHEAD_BYTES + path.length;
}

/**
 * Picks which old value of a path to evict. This is the oldest value, unless the path has too many
 * short-lived (quickly overwritten) values, in which case it is the oldest of those.
 */
function pickRecordToEvict({ records }: PathHistory): ValueHistoryRecord {
  const shortLivedRecords = records.filter((record) => record.isShortLived);
  return shortLivedRecords.length > VALUE_HISTORY_SHORT_LIVED_MAX
    ? shortLivedRecords[0]!
    : records[0]!;
}

function isRetained(record: ValueHistoryRecord | undefined): record is ValueHistoryRecord {
  return record?.isRemoved === false;
}

/** The value history and size of one top-level subtree or one whole namespace. */
class HistoryPartition implements HeapItem {
  readonly name: string;
  readonly queue = new RecordQueue();
  bytes = 0;
  heapIndex = 0;

  constructor(name: string) {
    this.name = name;
  }
}

/**
 * Orders partitions for eviction: the largest first, and on a tie the one with the oldest value.
 */
function shouldEvictFirst(a: HistoryPartition, b: HistoryPartition): boolean {
  if (a.bytes !== b.bytes) return a.bytes > b.bytes;
  const [oldestA, oldestB] = [a.queue.oldest, b.queue.oldest];
  return (
    oldestA.revision < oldestB.revision ||
    (oldestA.revision === oldestB.revision && oldestA.ordinal < oldestB.ordinal)
  );
}

function getPartitionName(path: string): string {
  const root = extractNamespaceRoot(path);
  if (root !== ROOT) return root;
  const slashIndex = path.indexOf('/', 1);
  return slashIndex < 0 ? path : path.slice(0, slashIndex);
}

export class ValueHistory {
  readonly #byPath = new Map<string, PathHistory>();
  readonly #partitions = new Map<string, HistoryPartition>();
  readonly #partitionsBySize = new IndexedHeap<HistoryPartition>(shouldEvictFirst);
  readonly #queue = new RecordQueue();
  readonly #rows = new RowStore();
  readonly #tracker: DirtyTracker;
  /** The revision of the most recently replaced value. */
  #revision: Revision = NO_INDEX;
  #ordinal = 0;
  bytes = 0;

  constructor(tracker: DirtyTracker) {
    this.#tracker = tracker;
  }

  get size(): number {
    return this.#queue.size;
  }

  records(): readonly ValueHistoryRecord[] {
    return this.#queue.all();
  }

  /** Returns the old values of a path, oldest first. */
  listForPath(path: string): readonly ValueHistoryRecord[] {
    return this.#byPath.get(path)?.records ?? [];
  }

  /** Returns the old values of a path, newest first, without ACL checks. */
  listValues(path: string): NodeVersion[] {
    return this.listForPath(path)
      .map((record) => record.value())
      .reverse();
  }

  /**
   * Yields a superset of the old values in a subtree, newest first. It begins with those that
   * `revision` has replaced, or with the newest if that is 0.
   */
  listLatest(path: string, revision: Revision): Iterable<ValueHistoryRecord> {
    const queue = path === ROOT ? this.#queue : this.#partitions.get(getPartitionName(path))?.queue;
    return queue?.latest(revision === NO_INDEX ? NO_INDEX : asRevision(revision + 1)) ?? [];
  }

  /**
   * Adds the values that one change replaced. To bound the apply time, values beyond the per-change
   * size limit are skipped. `capacityBytes` is that of the storage quota, or 0 if it is unknown.
   */
  add(
    replacedValues: readonly ReplacedValue[],
    change: ReplacingChange,
    capacityBytes: number,
  ): void {
    const bytesMax = Math.min(
      VALUE_HISTORY_BYTES_MAX,
      capacityBytes * VALUE_HISTORY_SHARE || Infinity,
    );
    let remainingBytes = VALUE_HISTORY_CHANGE_BYTES_MAX;
    for (const replacedValue of replacedValues) {
      const size = computeValueSize(replacedValue.row);
      if (size > remainingBytes || size > VALUE_HISTORY_PATH_BYTES_MAX) continue;
      remainingBytes -= size;
      this.#add(replacedValue, change);
      while (this.bytes > bytesMax) this.remove(this.#partitionsBySize.first!.queue.oldest);
    }
  }

  #add(replacedValue: ReplacedValue, { revision, time }: ReplacingChange): void {
    const { path, row, isDeleted, by, flags, isOperatorChange } = replacedValue;
    const isExempt = isOperatorChange || wasValueStable(readStatField(row, 'modifyTime'), time);
    if (!isExempt && this.#isRateLimited(path, time)) return;
    this.#ordinal = revision === this.#revision ? this.#ordinal + 1 : 0;
    this.#revision = revision;
    const ordinal = this.#ordinal;
    const record = new ValueHistoryRecord(this.#getOrCreatePathHistory(path), {
      revision,
      ordinal,
      time,
      isDeleted,
      by,
      flags,
    });
    this.#rows.revertTo(record, row);
    this.#insert(record);
    this.#tracker.markCreated(record);
    this.#tracker.addUnhashedBytes(record.size);
    this.#evictIfFull(record.pathHistory);
  }

  /** Adds a stored row. Rows must be loaded in the order in which their values were replaced. */
  load(row: ValueHistoryRow): TrackedRow {
    const record = new ValueHistoryRecord(this.#getOrCreatePathHistory(row.path), row);
    this.#rows.load(record, row.node, readNodeDataLength(row.node)!);
    this.#insert(record);
    return record;
  }

  /**
   * Lists the changes that replaced long-lived values, newest first, one entry per change. A change
   * that replaced several values is named after its topmost path.
   */
  changes({ before, limit, isVisible }: ChangesRequest): ChangesPage {
    const entries: AuditEntry[] = [];
    let replacedRecords: ValueHistoryRecord[] = [];
    for (const record of this.#queue.latest(before)) {
      if (record.isShortLived || !isVisible(record.path)) continue;
      if (replacedRecords.length > 0 && replacedRecords[0]!.revision !== record.revision) {
        entries.push(toAuditEntry(replacedRecords));
        replacedRecords = [];
      }
      if (entries.length >= limit) return { entries, more: true };
      replacedRecords.push(record);
    }
    return {
      entries: replacedRecords.length === 0 ? entries : [...entries, toAuditEntry(replacedRecords)],
      more: false,
    };
  }

  remove(record: ValueHistoryRecord): void {
    const { pathHistory, size } = record;
    const { partition } = pathHistory;
    this.#tracker.markRemoved(record);
    this.#rows.release(record);
    pathHistory.records = pathHistory.records.toSpliced(pathHistory.records.indexOf(record), 1);
    const freedBytes =
      pathHistory.records.length === 0 ? size + computePathOverhead(pathHistory) : size;
    if (pathHistory.records.length === 0) this.#byPath.delete(pathHistory.path);
    pathHistory.bytes -= size;
    partition.bytes -= freedBytes;
    this.bytes -= freedBytes;
    this.#queue.onRecordRemoved();
    partition.queue.onRecordRemoved();
    if (partition.queue.size > 0) return this.#partitionsBySize.update(partition);
    this.#partitionsBySize.remove(partition);
    this.#partitions.delete(partition.name);
  }

  /** Removes the value history of a whole namespace. */
  removeNamespace(root: string): void {
    for (const record of this.#partitions.get(root)?.queue.all() ?? []) this.remove(record);
  }

  /**
   * Returns whether too many short-lived (quickly overwritten) values of this path were saved
   * recently. Without this rate limit, clients that take turns writing a node would evict its
   * long-lived values and slow down every write.
   */
  #isRateLimited(path: string, time: number): boolean {
    const shortLivedRecords = this.listForPath(path).filter((record) => record.isShortLived);
    const oldestInWindow = shortLivedRecords.at(-VALUE_HISTORY_SHORT_LIVED_MAX);
    return (
      oldestInWindow !== undefined &&
      time - oldestInWindow.time < VALUE_HISTORY_SHORT_LIVED_WINDOW_MS
    );
  }

  #evictIfFull(pathHistory: PathHistory): void {
    const isFull = () =>
      pathHistory.records.length > VALUE_HISTORY_PER_PATH_MAX ||
      pathHistory.bytes > VALUE_HISTORY_PATH_BYTES_MAX;
    while (isFull()) this.remove(pickRecordToEvict(pathHistory));
  }

  #getOrCreatePathHistory(path: string): PathHistory {
    return this.#byPath.getOrInsertComputed(path, () => ({
      path,
      partition: this.#getOrCreatePartition(getPartitionName(path)),
      records: [],
      bytes: 0,
    }));
  }

  #getOrCreatePartition(name: string): HistoryPartition {
    return this.#partitions.getOrInsertComputed(name, () => new HistoryPartition(name));
  }

  #insert(record: ValueHistoryRecord): void {
    const { pathHistory, size } = record;
    const { partition } = pathHistory;
    const addedBytes =
      pathHistory.records.length === 0 ? size + computePathOverhead(pathHistory) : size;
    pathHistory.records = [...pathHistory.records, record];
    pathHistory.bytes += size;
    partition.bytes += addedBytes;
    this.bytes += addedBytes;
    this.#queue.add(record);
    partition.queue.add(record);
    if (partition.queue.size === 1) this.#partitionsBySize.add(partition);
    else this.#partitionsBySize.update(partition);
  }
}
