/**
 * The in-memory Raft log, stored as batches of entries, starting after the last compacted entry
 * (the trim point). It looks up terms, finds conflicts and reads ranges. It does not track what is
 * committed or durable, and never decides to truncate. Operations cost time per batch, not per
 * entry.
 *
 * Invariant: the batches are contiguous from trimmed.index + 1, and their terms never decrease.
 */

import { encodeConfiguration } from '../../common/codec/log-batch.js';
import { assert } from '../../common/lib/assert.js';
import { asIndex, type Index, type MemberId, type Term } from '../../common/model/id-types.js';
import type {
  Configuration,
  EntryBatch,
  HardState,
  LogBatch,
  LogWrite,
} from '../../common/model/raft-log.js';
import type { RaftMessage } from '../../common/model/raft-messages.js';

/** The index and term that identify a log entry. */
export interface Position {
  readonly index: Index;
  readonly term: Term;
}

export class RaftLog {
  #batches: LogBatch[] = [];
  /** The last entry that was trimmed from the log, or (0, 0). It is always committed. */
  #trimmed: Position;
  /** The highest batch timestamp seen so far. It is kept after those batches are trimmed. */
  #lastTime = 0;

  constructor(trimmed: Position, batches: readonly LogBatch[]) {
    this.#trimmed = trimmed;
    for (const logBatch of batches) this.append(logBatch);
  }

  get trimmed(): Position {
    return this.#trimmed;
  }

  get lastIndex(): Index {
    const last = this.#batches.at(-1);
    return last === undefined ? this.#trimmed.index : lastIndexOfBatch(last);
  }

  get lastTerm(): Term {
    return this.#batches.at(-1)?.term ?? this.#trimmed.term;
  }

  get lastTime(): number {
    return this.#lastTime;
  }

  append(logBatch: LogBatch): void {
    assert(
      logBatch.first === this.lastIndex + 1,
      'a log batch must directly follow the last entry',
    );
    assert(
      logBatch.count >= 1 && logBatch.term >= this.lastTerm,
      'a log batch must have entries, and its term must not decrease',
    );
    this.#batches.push(logBatch);
    this.#lastTime = Math.max(this.#lastTime, logBatch.time);
  }

  /** Returns the term of an entry at or after the trim point, or `undefined` outside the log. */
  termAt(index: Index): Term | undefined {
    if (index === this.#trimmed.index) return this.#trimmed.term;
    if (index < this.#trimmed.index || index > this.lastIndex) return undefined;
    return this.#batches[this.#findBatchIndex(index)]!.term;
  }

  /**
   * Returns whether the log contains the entry. Trimmed entries are committed and therefore match
   * in every log.
   */
  hasEntry(index: Index, term: Term): boolean {
    return index < this.#trimmed.index || this.termAt(index) === term;
  }

  /**
   * Returns the first index in the given batches at which this log has no entry or one with a
   * different term.
   */
  findFirstConflict(batches: readonly LogBatch[]): Index | undefined {
    for (const logBatch of batches) {
      const conflictIndex = this.#findConflictInBatch(logBatch);
      if (conflictIndex !== undefined) return conflictIndex;
    }
    return undefined;
  }

  #findConflictInBatch(logBatch: LogBatch): Index | undefined {
    const last = this.lastIndex;
    let index = asIndex(Math.max(logBatch.first, this.#trimmed.index + 1));
    while (index <= lastIndexOfBatch(logBatch)) {
      if (index > last) return index;
      const localBatch = this.#batches[this.#findBatchIndex(index)]!;
      if (localBatch.term !== logBatch.term) return index;
      index = asIndex(lastIndexOfBatch(localBatch) + 1);
    }
    return undefined;
  }

  /** Removes the entry at `fromIndex` and all later entries. */
  truncate(from: Index): void {
    assert(from > this.#trimmed.index, 'cannot truncate trimmed entries');
    while (this.#batches.length > 0 && lastIndexOfBatch(this.#batches.at(-1)!) >= from) {
      const logBatch = this.#batches.pop()!;
      if (logBatch.first < from)
        this.#batches.push(sliceBatch(logBatch, logBatch.first, asIndex(from - 1)));
    }
  }

  /**
   * Returns the greatest index ≤ `index` whose term is ≤ `term`. It is the last point at which two
   * logs may still agree.
   */
  lastIndexWithin(index: Index, term: Term): Index {
    const bound = asIndex(Math.min(index, this.lastIndex));
    if (bound <= this.#trimmed.index) return bound;
    let batchIndex = this.#findBatchIndex(bound);
    while (batchIndex >= 0 && this.#batches[batchIndex]!.term > term) batchIndex -= 1;
    if (batchIndex < 0) return this.#trimmed.index;
    return asIndex(Math.min(bound, lastIndexOfBatch(this.#batches[batchIndex]!)));
  }

  /**
   * Returns the entries from `fromIndex` to `toIndex`, inclusive. The first and last batch are
   * sliced to fit.
   */
  read(from: Index, to: Index): LogBatch[] {
    const batches: LogBatch[] = [];
    if (from > to) return batches;
    for (
      let batchIndex = this.#findBatchIndex(from);
      batchIndex < this.#batches.length;
      batchIndex++
    ) {
      const logBatch = this.#batches[batchIndex]!;
      if (logBatch.first > to) break;
      batches.push(sliceBatch(logBatch, from, to));
    }
    return batches;
  }

  /**
   * Returns as many entries starting at `fromIndex` as fit into `bytesMax`, but at least one.
   * Returns none if `fromIndex` is past the end of the log.
   */
  readBounded(from: Index, bytesMax: number): LogBatch[] {
    const last = this.lastIndex;
    const batches: LogBatch[] = [];
    if (from > last) return batches;
    let remainingBytes = bytesMax;
    for (
      let batchIndex = this.#findBatchIndex(from);
      batchIndex < this.#batches.length;
      batchIndex++
    ) {
      const logBatch = sliceBatch(this.#batches[batchIndex]!, from, last);
      const fits = batchCostBytes(logBatch) <= remainingBytes;
      if (!fits && batches.length > 0) break;
      batches.push(fits ? logBatch : takeBatchPrefix(logBatch, bytesMax));
      if (!fits) break;
      remainingBytes -= batchCostBytes(logBatch);
    }
    return batches;
  }

  /** Returns the total size of the entries from `fromIndex` to `toIndex`, inclusive. */
  bytesBetween(from: Index, to: Index): number {
    let bytes = 0;
    if (from > to) return bytes;
    for (
      let batchIndex = this.#findBatchIndex(from);
      batchIndex < this.#batches.length;
      batchIndex++
    ) {
      const logBatch = this.#batches[batchIndex]!;
      if (logBatch.first > to) break;
      const start = Math.max(0, from - logBatch.first);
      const end = Math.min(logBatch.count, to - logBatch.first + 1);
      bytes += logBatch.offsets[end]! - logBatch.offsets[start]!;
    }
    return bytes;
  }

  /** Discards the entries up to and including `toIndex`, which must be in the log. */
  trim(to: Index): void {
    const term = this.termAt(to);
    assert(term !== undefined, 'the trim point must be in the log');
    if (to === this.#trimmed.index) return;
    const batchIndex = this.#findBatchIndex(to);
    const logBatch = this.#batches[batchIndex]!;
    const rest =
      lastIndexOfBatch(logBatch) > to
        ? [sliceBatch(logBatch, asIndex(to + 1), lastIndexOfBatch(logBatch))]
        : [];
    this.#batches.splice(0, batchIndex + 1, ...rest);
    this.#trimmed = { index: to, term };
  }

  /** Empties the log, so that it continues after `trimmed`. */
  restart(trimmed: Position): void {
    this.#batches = [];
    this.#trimmed = trimmed;
  }

  /** Returns the array index of the batch that contains `index`, which must be in the log. */
  #findBatchIndex(index: Index): number {
    assert(index > this.#trimmed.index && index <= this.lastIndex, 'index outside the log');
    let low = 0;
    let high = this.#batches.length - 1;
    if (this.#batches[high]!.first <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#batches[middle]!.first <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

interface InflightWrite {
  readonly token: number;
  readonly hardState: HardState;
  lastIndex: Index;
  readonly heldMessages: RaftMessage[];
}

interface TakenWrite {
  readonly token: number;
  readonly write: LogWrite | undefined;
}

/**
 * Tracks the unstable part of the log: which entries were submitted for writing, which are durable,
 * and which messages wait for durability. Writes complete in the order in which they were taken.
 * Truncating the log lowers all tracked indexes, including those of in-flight writes, so that a
 * superseded write never counts for the entries that replaced it (build rules R2, R22).
 *
 * Invariant: durableIndex ≤ submittedIndex ≤ the log's last index.
 */
export class Unstable {
  #submittedIndex: Index;
  #durableIndex: Index;
  #submittedState: HardState;
  #durableState: HardState;
  #truncateFrom: Index | undefined;
  #inflightWrites: InflightWrite[] = [];
  #lastToken = 0;

  constructor(durableIndex: Index, hardState: HardState) {
    this.#submittedIndex = durableIndex;
    this.#durableIndex = durableIndex;
    this.#submittedState = hardState;
    this.#durableState = hardState;
  }

  get durableIndex(): Index {
    return this.#durableIndex;
  }

  get isIdle(): boolean {
    return this.#inflightWrites.length === 0;
  }

  isVoteDurable(term: Term, id: MemberId): boolean {
    return this.#durableState.term === term && this.#durableState.votedFor === id;
  }

  /**
   * Records that the log entries from `fromIndex` on were removed, so that the next write also
   * removes them from disk.
   */
  onTruncated(from: Index): void {
    if (this.#submittedIndex >= from) {
      this.#truncateFrom = asIndex(Math.min(this.#truncateFrom ?? from, from));
    }
    this.#clampIndexes(asIndex(from - 1));
  }

  /**
   * Records that the log now starts after a snapshot installed at `index`. If entries after the
   * snapshot were kept (`hasSuffix`), they are written to disk again.
   */
  onRestarted(index: Index, hasSuffix: boolean): void {
    this.#clampIndexes(index);
    this.#submittedIndex = index;
    this.#durableIndex = index;
    this.#truncateFrom = hasSuffix ? asIndex(index + 1) : undefined;
  }

  #clampIndexes(index: Index): void {
    this.#submittedIndex = asIndex(Math.min(this.#submittedIndex, index));
    this.#durableIndex = asIndex(Math.min(this.#durableIndex, index));
    for (const write of this.#inflightWrites) {
      write.lastIndex = asIndex(Math.min(write.lastIndex, index));
    }
  }

  /**
   * Returns the next disk write: the entries, truncation, term and vote that changed since the last
   * call. A change of only the commit index does not trigger a write.
   */
  take(log: RaftLog, hardState: HardState): TakenWrite {
    const token = ++this.#lastToken;
    const runs = log.read(asIndex(this.#submittedIndex + 1), log.lastIndex);
    const isVoteNew =
      hardState.term !== this.#submittedState.term ||
      hardState.votedFor !== this.#submittedState.votedFor;
    if (runs.length === 0 && !isVoteNew && this.#truncateFrom === undefined) {
      return { token, write: undefined };
    }
    const isStateNew = isVoteNew || hardState.commitIndex !== this.#submittedState.commitIndex;
    const write: LogWrite = {
      ...(this.#truncateFrom !== undefined && { truncateFrom: this.#truncateFrom }),
      runs,
      ...(isStateNew && { hardState }),
    };
    this.#markSubmitted(token, log.lastIndex, hardState);
    return { token, write };
  }

  #markSubmitted(token: number, lastIndex: Index, hardState: HardState): void {
    this.#truncateFrom = undefined;
    this.#submittedIndex = lastIndex;
    this.#submittedState = hardState;
    this.#inflightWrites.push({ token, hardState, lastIndex, heldMessages: [] });
  }

  /**
   * Holds messages back until all in-flight writes are durable. There must be at least one such
   * write.
   */
  holdUntilDurable(messages: readonly RaftMessage[]): void {
    const last = this.#inflightWrites.at(-1);
    assert(last !== undefined, 'no write is in flight');
    last.heldMessages.push(...messages);
  }

  /** Marks the oldest in-flight write as durable and returns the messages that waited for it. */
  markDurable(token: number): readonly RaftMessage[] {
    const write = this.#inflightWrites.shift();
    assert(
      write !== undefined && write.token === token,
      'writes must complete in the order they were taken',
    );
    this.#durableIndex = asIndex(Math.max(this.#durableIndex, write.lastIndex));
    this.#durableState = write.hardState;
    return write.heldMessages;
  }
}

/**
 * The overhead of a log batch beyond its bytes, in memory and on the wire. It also makes empty
 * batches count against limits.
 */
const BATCH_OVERHEAD_BYTES = 32;

export interface BatchPosition {
  readonly term: Term;
  readonly first: Index;
  readonly time: number;
}

export function lastIndexOfBatch(logBatch: LogBatch): Index {
  return asIndex(logBatch.first + logBatch.count - 1);
}

export function batchCostBytes(logBatch: LogBatch): number {
  return logBatch.bytes.length + BATCH_OVERHEAD_BYTES;
}

/**
 * Returns the entries of a batch from `fromIndex` to `toIndex` inclusive, sharing the batch's
 * bytes. The range must contain at least one entry.
 */
export function sliceBatch(logBatch: LogBatch, from: Index, to: Index): LogBatch {
  const skip = Math.max(0, from - logBatch.first);
  const end = Math.min(logBatch.count, to - logBatch.first + 1);
  if (skip === 0 && end === logBatch.count) return logBatch;
  const base = logBatch.offsets[skip]!;
  const offsets = logBatch.offsets.slice(skip, end + 1);
  if (base !== 0) for (let i = 0; i < offsets.length; i++) offsets[i]! -= base;
  const bytes = logBatch.bytes.subarray(base, logBatch.offsets[end]!);
  return { ...logBatch, first: asIndex(logBatch.first + skip), count: end - skip, offsets, bytes };
}

/** Returns as many leading entries of a batch as fit into `bytesMax`, but at least one. */
export function takeBatchPrefix(logBatch: LogBatch, bytesMax: number): LogBatch {
  let low = 1;
  let high = logBatch.count;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (logBatch.offsets[middle]! <= bytesMax) low = middle;
    else high = middle - 1;
  }
  return sliceBatch(logBatch, logBatch.first, asIndex(logBatch.first + low - 1));
}

export function createCommandBatch(batch: EntryBatch, position: BatchPosition): LogBatch {
  const { count, offsets, bytes } = batch;
  return { kind: 'command', ...position, count, offsets, bytes };
}

export function createNoopBatch(position: BatchPosition): LogBatch {
  return {
    kind: 'noop',
    ...position,
    count: 1,
    offsets: new Uint32Array(2),
    bytes: new Uint8Array(),
  };
}

export function createConfigurationBatch(
  configuration: Configuration,
  position: BatchPosition,
): LogBatch {
  const bytes = encodeConfiguration(configuration);
  return {
    kind: 'configuration',
    ...position,
    count: 1,
    offsets: Uint32Array.of(0, bytes.length),
    bytes,
  };
}
