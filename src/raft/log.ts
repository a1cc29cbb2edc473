/**
 * The in-memory Raft log since the trim point, stored as log batches. It looks up terms, finds
 * conflicts and reads ranges. It does not track what is committed or durable, and never decides to
 * truncate. Operations cost time per batch, not per entry.
 *
 * Invariant: the batches are contiguous from trimmed.index + 1, and their terms never decrease.
 */

import { encodeConfiguration } from '../codec/log-batch.js';
import { assert } from '../lib/assert.js';
import { asIndex, type Index, type MemberId, type Term } from '../model/ids.js';
import type { Configuration, EntryBatch, HardState, LogWrite, Run } from '../model/raft-log.js';
import type { RaftMessage } from '../model/raft-messages.js';

/** The index and term that identify a log entry. */
export interface Position {
  readonly index: Index;
  readonly term: Term;
}

export class RaftLog {
  #runs: Run[] = [];
  /** The last entry that was trimmed from the log, or (0, 0). It is always committed. */
  #trimmed: Position;
  /** The highest batch timestamp seen so far. It is kept after those batches are trimmed. */
  #lastTime = 0;

  constructor(trimmed: Position, runs: readonly Run[]) {
    this.#trimmed = trimmed;
    for (const run of runs) this.append(run);
  }

  get trimmed(): Position {
    return this.#trimmed;
  }

  get lastIndex(): Index {
    const last = this.#runs.at(-1);
    return last === undefined ? this.#trimmed.index : lastOf(last);
  }

  get lastTerm(): Term {
    return this.#runs.at(-1)?.term ?? this.#trimmed.term;
  }

  get lastTime(): number {
    return this.#lastTime;
  }

  append(run: Run): void {
    assert(run.first === this.lastIndex + 1, 'a log batch must directly follow the last entry');
    assert(run.count >= 1 && run.term >= this.lastTerm, 'a log batch must have entries, and its term must not decrease');
    this.#runs.push(run);
    this.#lastTime = Math.max(this.#lastTime, run.time);
  }

  /** Returns the term of an entry at or after the trim point, or `undefined` outside the log. */
  termAt(index: Index): Term | undefined {
    if (index === this.#trimmed.index) return this.#trimmed.term;
    if (index < this.#trimmed.index || index > this.lastIndex) return undefined;
    return this.#runs[this.#find(index)]!.term;
  }

  /**
   * Returns whether the log contains the entry. Trimmed entries are committed and therefore match
   * in every log.
   */
  holds(index: Index, term: Term): boolean {
    return index < this.#trimmed.index || this.termAt(index) === term;
  }

  /**
   * Returns the first index in the given batches at which this log has no entry or one with a
   * different term.
   */
  firstDifference(runs: readonly Run[]): Index | undefined {
    for (const run of runs) {
      const difference = this.#firstDifference(run);
      if (difference !== undefined) return difference;
    }
    return undefined;
  }

  #firstDifference(run: Run): Index | undefined {
    const last = this.lastIndex;
    let index = asIndex(Math.max(run.first, this.#trimmed.index + 1));
    while (index <= lastOf(run)) {
      if (index > last) return index;
      const own = this.#runs[this.#find(index)]!;
      if (own.term !== run.term) return index;
      index = asIndex(lastOf(own) + 1);
    }
    return undefined;
  }

  /** Removes the entry at `from` and all later entries. */
  truncate(from: Index): void {
    assert(from > this.#trimmed.index, 'cannot truncate trimmed entries');
    while (this.#runs.length > 0 && lastOf(this.#runs.at(-1)!) >= from) {
      const run = this.#runs.pop()!;
      if (run.first < from) this.#runs.push(sliceRun(run, run.first, asIndex(from - 1)));
    }
  }

  /**
   * Returns the greatest index ≤ `index` whose term is ≤ `term`. It is the last point at which two
   * logs may still agree.
   */
  lastIndexWithin(index: Index, term: Term): Index {
    const bound = asIndex(Math.min(index, this.lastIndex));
    if (bound <= this.#trimmed.index) return bound;
    let at = this.#find(bound);
    while (at >= 0 && this.#runs[at]!.term > term) at -= 1;
    if (at < 0) return this.#trimmed.index;
    return asIndex(Math.min(bound, lastOf(this.#runs[at]!)));
  }

  /**
   * Returns the entries from `from` to `to`, inclusive. The first and last batch are sliced to fit.
   */
  read(from: Index, to: Index): Run[] {
    const runs: Run[] = [];
    if (from > to) return runs;
    for (let at = this.#find(from); at < this.#runs.length; at++) {
      const run = this.#runs[at]!;
      if (run.first > to) break;
      runs.push(sliceRun(run, from, to));
    }
    return runs;
  }

  /**
   * Returns as many entries from `from` on as fit into `bytesMax`, but at least one. Returns none
   * if `from` is past the end.
   */
  readBounded(from: Index, bytesMax: number): Run[] {
    const last = this.lastIndex;
    const runs: Run[] = [];
    if (from > last) return runs;
    let left = bytesMax;
    for (let at = this.#find(from); at < this.#runs.length; at++) {
      const run = sliceRun(this.#runs[at]!, from, last);
      const fits = costOf(run) <= left;
      if (!fits && runs.length > 0) break;
      runs.push(fits ? run : headOf(run, bytesMax));
      if (!fits) break;
      left -= costOf(run);
    }
    return runs;
  }

  /** Returns the total size of the entries from `from` to `to`, inclusive. */
  bytesBetween(from: Index, to: Index): number {
    let bytes = 0;
    if (from > to) return bytes;
    for (let at = this.#find(from); at < this.#runs.length; at++) {
      const run = this.#runs[at]!;
      if (run.first > to) break;
      const start = Math.max(0, from - run.first);
      const end = Math.min(run.count, to - run.first + 1);
      bytes += run.offsets[end]! - run.offsets[start]!;
    }
    return bytes;
  }

  /** Discards the entries up to and including `to`, which must be in the log. */
  trim(to: Index): void {
    const term = this.termAt(to);
    assert(term !== undefined, 'the trim point must be in the log');
    if (to === this.#trimmed.index) return;
    const at = this.#find(to);
    const run = this.#runs[at]!;
    const rest = lastOf(run) > to ? [sliceRun(run, asIndex(to + 1), lastOf(run))] : [];
    this.#runs.splice(0, at + 1, ...rest);
    this.#trimmed = { index: to, term };
  }

  /** Empties the log, so that it continues after `trimmed`. */
  restart(trimmed: Position): void {
    this.#runs = [];
    this.#trimmed = trimmed;
  }

  /** Returns the array index of the batch that contains `index`, which must be in the log. */
  #find(index: Index): number {
    assert(index > this.#trimmed.index && index <= this.lastIndex, 'index outside the log');
    let low = 0;
    let high = this.#runs.length - 1;
    if (this.#runs[high]!.first <= index) return high;
    while (low < high) {
      const middle = (low + high + 1) >>> 1;
      if (this.#runs[middle]!.first <= index) low = middle;
      else high = middle - 1;
    }
    return low;
  }
}

interface WriteUnderWay {
  readonly token: number;
  readonly hardState: HardState;
  lastIndex: Index;
  readonly held: RaftMessage[];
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
  #handedIndex: Index;
  #durableIndex: Index;
  #handedState: HardState;
  #durableState: HardState;
  #truncateFrom: Index | undefined;
  #underWay: WriteUnderWay[] = [];
  #lastToken = 0;

  constructor(durableIndex: Index, hardState: HardState) {
    this.#handedIndex = durableIndex;
    this.#durableIndex = durableIndex;
    this.#handedState = hardState;
    this.#durableState = hardState;
  }

  get durableIndex(): Index {
    return this.#durableIndex;
  }

  get isIdle(): boolean {
    return this.#underWay.length === 0;
  }

  isVoteDurable(term: Term, id: MemberId): boolean {
    return this.#durableState.term === term && this.#durableState.votedFor === id;
  }

  /** Records that the log was truncated at `from`. */
  truncated(from: Index): void {
    if (this.#handedIndex >= from) {
      this.#truncateFrom = asIndex(Math.min(this.#truncateFrom ?? from, from));
    }
    this.#lower(asIndex(from - 1));
  }

  /**
   * Records that the log restarted after the durable `index`. Any retained suffix is written again.
   */
  restarted(index: Index, hasSuffix: boolean): void {
    this.#lower(index);
    this.#handedIndex = index;
    this.#durableIndex = index;
    this.#truncateFrom = hasSuffix ? asIndex(index + 1) : undefined;
  }

  #lower(index: Index): void {
    this.#handedIndex = asIndex(Math.min(this.#handedIndex, index));
    this.#durableIndex = asIndex(Math.min(this.#durableIndex, index));
    for (const write of this.#underWay) {
      write.lastIndex = asIndex(Math.min(write.lastIndex, index));
    }
  }

  /**
   * Returns the write for everything that changed since the last call. A change of only the commit
   * index does not trigger a write.
   */
  take(log: RaftLog, hardState: HardState): TakenWrite {
    const token = ++this.#lastToken;
    const runs = log.read(asIndex(this.#handedIndex + 1), log.lastIndex);
    const isVoteNew =
      hardState.term !== this.#handedState.term ||
      hardState.votedFor !== this.#handedState.votedFor;
    if (runs.length === 0 && !isVoteNew && this.#truncateFrom === undefined) {
      return { token, write: undefined };
    }
    const isStateNew = isVoteNew || hardState.commitIndex !== this.#handedState.commitIndex;
    const write: LogWrite = {
      ...(this.#truncateFrom !== undefined && { truncateFrom: this.#truncateFrom }),
      runs,
      ...(isStateNew && { hardState }),
    };
    this.#handOut(token, log.lastIndex, hardState);
    return { token, write };
  }

  #handOut(token: number, lastIndex: Index, hardState: HardState): void {
    this.#truncateFrom = undefined;
    this.#handedIndex = lastIndex;
    this.#handedState = hardState;
    this.#underWay.push({ token, hardState, lastIndex, held: [] });
  }

  /**
   * Holds messages back until all in-flight writes are durable. There must be at least one such
   * write.
   */
  hold(messages: readonly RaftMessage[]): void {
    const last = this.#underWay.at(-1);
    assert(last !== undefined, 'no write is in flight');
    last.held.push(...messages);
  }

  /** Marks the oldest in-flight write as durable and returns the messages that waited for it. */
  settle(token: number): readonly RaftMessage[] {
    const write = this.#underWay.shift();
    assert(
      write !== undefined && write.token === token,
      'writes must complete in the order they were taken',
    );
    this.#durableIndex = asIndex(Math.max(this.#durableIndex, write.lastIndex));
    this.#durableState = write.hardState;
    return write.held;
  }
}

/**
 * The overhead of a log batch beyond its bytes, in memory and on the wire. It also makes empty
 * batches count against limits.
 */
const RUN_OVERHEAD_BYTES = 32;

export interface RunPlace {
  readonly term: Term;
  readonly first: Index;
  readonly time: number;
}

export function lastOf(run: Run): Index {
  return asIndex(run.first + run.count - 1);
}

export function costOf(run: Run): number {
  return run.bytes.length + RUN_OVERHEAD_BYTES;
}

/**
 * Returns the entries of a batch with from ≤ index ≤ to, sharing its bytes. The range must contain
 * at least one entry.
 */
export function sliceRun(run: Run, from: Index, to: Index): Run {
  const skip = Math.max(0, from - run.first);
  const end = Math.min(run.count, to - run.first + 1);
  if (skip === 0 && end === run.count) return run;
  const base = run.offsets[skip]!;
  const offsets = run.offsets.slice(skip, end + 1);
  if (base !== 0) for (let i = 0; i < offsets.length; i++) offsets[i]! -= base;
  const bytes = run.bytes.subarray(base, run.offsets[end]!);
  return { ...run, first: asIndex(run.first + skip), count: end - skip, offsets, bytes };
}

/** Returns as many leading entries of a batch as fit into `bytesMax`, but at least one. */
export function headOf(run: Run, bytesMax: number): Run {
  let low = 1;
  let high = run.count;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if (run.offsets[middle]! <= bytesMax) low = middle;
    else high = middle - 1;
  }
  return sliceRun(run, run.first, asIndex(run.first + low - 1));
}

export function commandRun(batch: EntryBatch, place: RunPlace): Run {
  const { count, offsets, bytes } = batch;
  return { kind: 'command', ...place, count, offsets, bytes };
}

export function noopRun(place: RunPlace): Run {
  return { kind: 'noop', ...place, count: 1, offsets: new Uint32Array(2), bytes: new Uint8Array() };
}

export function configurationRun(configuration: Configuration, place: RunPlace): Run {
  const bytes = encodeConfiguration(configuration);
  return {
    kind: 'configuration',
    ...place,
    count: 1,
    offsets: Uint32Array.of(0, bytes.length),
    bytes,
  };
}
