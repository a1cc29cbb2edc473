/**
 * Keeps the replay at a start short: when enough has happened since the last checkpoint, what changed
 * is frozen, encoded in slices between turns, and saved as one atomic batch with its index and digest
 * (build rule R21). Then the log before an earlier checkpoint may go, if enough is left behind it.
 * It also serves the latest checkpoint to a member that has fallen behind the log.
 */

import { encodeCheckpointMeta, encodeRows } from '../../codec/checkpoint.js';
import type { Time } from '../../lib/environment.js';
import { RollcallError } from '../../model/errors.js';
import type { Index } from '../../model/ids.js';
import { CHECKPOINT_HELD_LOG_BYTES_MAX, CHECKPOINT_HELD_MS } from '../../model/limits.js';
import type { CheckpointMeta, CheckpointRow, SnapshotMeta } from '../../model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import type { DirtyRows } from '../../state/dirty-tracking.js';
import type { Tree } from '../../state/state-machine.js';
import { StoredDigest } from '../../state/stored-digest.js';
import type { CheckpointSnapshot, CheckpointStore } from '../../storage/checkpoint-store.js';
import type { RowSlice } from '../../storage/state-database.js';
import type { LogStore } from '../../storage/wal.js';
import type { CheckpointChunk, CheckpointRequest } from '../../transport/transport.js';
import type { Tuning } from '../tuning.js';
import type { Applier } from './applier.js';

export interface CheckpointerOptions {
  readonly store: CheckpointStore;
  readonly log: LogStore;
  readonly clock: Time;
  readonly tuning: Tuning;
  /** The checkpoint that this start loaded. */
  readonly loaded: SnapshotMeta;
}

/** What is saved, and whom to tell how far back the log still reaches. */
interface Saved {
  readonly state: { readonly tree: Tree };
  readonly applier: Pick<Applier, 'meta' | 'time'>;
  readonly raft: Pick<Raft, 'trimmedIndex' | 'trim'>;
}

/** Rows encoded, and copied into the database, in one piece: a few milliseconds' worth. */
const SLICE_ROWS = 1_000;
const CHUNK_BYTES = 256 * 1024;

interface Held {
  readonly snapshot: CheckpointSnapshot;
  usedAtMs: number;
  isDropped: boolean;
}

export class Checkpointer {
  readonly #options: CheckpointerOptions;
  #lastAtMs: number;
  readonly #kept: KeptLog;
  /** The checkpoint under way. */
  #taking: Promise<void> | undefined;
  #isSuspended = false;
  /** Who waits for the state on disk to be of a revision or later. */
  #waiting: { readonly index: Index; readonly reached: () => void }[] = [];
  /** `tookMs`: the latest, from freezing what changed until it was durable; `bytes`: of that one. */
  #figures = { taken: 0, tookMs: 0, bytes: 0 };
  /** Snapshots being fetched, by index: the log behind the oldest must stay. */
  readonly #held = new Map<number, Held>();

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#lastAtMs = options.clock.nowMs();
    this.#kept = new KeptLog(options.log, options.tuning.logKeptBytes, options.loaded);
  }

  /** The state on disk. */
  get latest(): SnapshotMeta {
    return this.#kept.last;
  }

  /** Of those that this process took. `ageMs`: since the latest, or since the start. */
  get figures() {
    return { ...this.#figures, ageMs: this.#options.clock.nowMs() - this.#lastAtMs };
  }

  /** Resolves when the state on disk is at `index`, which was applied, or later; the next checkpoint is taken at once. */
  reach(index: Index): Promise<void> {
    return new Promise((reached) => this.#waiting.push({ index, reached }));
  }

  /** After every turn: begins a checkpoint when one is due. */
  consider(saved: Saved, failed: (error: unknown) => void): void {
    if (this.#waiting.length > 0) this.#tellReached();
    if (this.#taking !== undefined || this.#isSuspended || !this.#isDue(saved)) return;
    this.#taking = this.#take(saved)
      .catch(failed)
      .finally(() => {
        this.#taking = undefined;
      });
  }

  /**
   * None is under way when it resolves, and none begins before `installed`: what changed in the state that
   * is being replaced must not be saved over the one that replaces it.
   */
  async suspend(): Promise<void> {
    this.#isSuspended = true;
    await this.#taking;
  }

  /**
   * Adds up what it hands on, and tells when that is not what was saved: nobody could be filled from here any
   * more, and this member's next start would find the same.
   */
  async *serve(
    request: CheckpointRequest,
    rotten: (reason: string) => void,
    bytesMax = CHUNK_BYTES,
  ): AsyncIterable<CheckpointChunk> {
    const held = await this.#open(request);
    const { snapshot } = held;
    const digest = request.afterKey === undefined ? new StoredDigest() : undefined;
    let after = request.afterKey;
    let meta: Uint8Array | undefined =
      after === undefined ? encodeCheckpointMeta(snapshot.meta) : undefined;
    for (;;) {
      if (held.isDropped) throw notHeld();
      held.usedAtMs = this.#options.clock.nowMs();
      const page = await snapshot.read(after, bytesMax);
      for (const [key, value] of page.rows) digest?.add(key, value);
      if (page.done && digest !== undefined && digest.text() !== snapshot.meta.digest) {
        rotten('the checkpoint on disk does not match its digest');
        throw new RollcallError('UNAVAILABLE', 'the checkpoint here is damaged');
      }
      const chunk = { rows: encodeRows(page.rows), done: page.done };
      yield meta === undefined ? chunk : { ...chunk, meta };
      meta = undefined;
      if (page.done) return;
      after = page.rows.at(-1)![0];
    }
  }

  /** Another state is in force here: counting starts over from it. */
  installed(meta: SnapshotMeta): void {
    this.#isSuspended = false;
    this.#kept.restart(meta);
    this.#lastAtMs = this.#options.clock.nowMs();
  }

  async close(): Promise<void> {
    for (const { snapshot } of this.#held.values()) await snapshot.close();
    this.#held.clear();
  }

  #tellReached(): void {
    const { index: onDisk } = this.latest;
    const reached = this.#waiting.filter(({ index }) => index <= onDisk);
    this.#waiting = this.#waiting.filter(({ index }) => index > onDisk);
    for (const { reached: tell } of reached) tell();
  }

  #isDue({ state }: Saved): boolean {
    const { tuning, clock } = this.#options;
    const entries = state.tree.revision - this.latest.index;
    if (entries === 0) return false;
    if (this.#waiting.length > 0) return true;
    if (entries >= tuning.checkpointEntries) return true;
    if (this.#kept.bytesSinceLast >= tuning.checkpointBytes) return true;
    return clock.nowMs() - this.#lastAtMs >= tuning.checkpointIntervalMs;
  }

  async #take({ state, applier, raft }: Saved): Promise<void> {
    const { store, log, clock } = this.#options;
    const startedMs = clock.nowMs();
    const { tree } = state;
    const { meta: snapshot, time } = applier;
    const mark = this.#kept.mark(snapshot);
    const dirty = tree.takeDirty();
    const formatVersion = tree.version;
    const meta: CheckpointMeta = { snapshot, digest: dirty.digest, time, formatVersion };
    let bytes = 0;
    const encoded = this.#encode(dirty, (more) => {
      bytes += more;
    });
    await store.save(meta, encoded);
    this.#kept.taken(mark);
    this.#lastAtMs = clock.nowMs();
    const { taken } = this.#figures;
    this.#figures = { taken: taken + 1, tookMs: this.#lastAtMs - startedMs, bytes };
    await this.#dropStale();
    const point = this.#kept.takeTrimPoint(Math.min(...this.#held.keys()));
    if (point === undefined || point.index <= raft.trimmedIndex) return;
    await log.trim(point);
    raft.trim(point.index);
  }

  /** Others get a turn between slices. */
  async *#encode(dirty: DirtyRows, count: (bytes: number) => void): AsyncGenerator<RowSlice> {
    for (let slice = dirty.next(SLICE_ROWS); slice; slice = dirty.next(SLICE_ROWS)) {
      const puts = slice.puts.map(({ key, value }): CheckpointRow => [key, value]);
      count(bytesOf(puts, slice.deletes));
      yield { puts, deletes: slice.deletes };
      await new Promise<void>((resolve) => this.#options.clock.defer(resolve));
    }
  }

  async #open(request: CheckpointRequest): Promise<Held> {
    const held = this.#held.get(request.index);
    if (held !== undefined) return held;
    if (request.afterKey !== undefined) throw notHeld();
    const snapshot = await this.#options.store.openSnapshot();
    if (snapshot === undefined) throw new RollcallError('UNAVAILABLE', 'no checkpoint yet');
    const { index } = snapshot.meta.snapshot;
    const known = this.#held.get(index);
    if (known === undefined) {
      const usedAtMs = this.#options.clock.nowMs();
      const opened = { snapshot, usedAtMs, isDropped: false };
      this.#held.set(index, opened);
      return opened;
    }
    await snapshot.close();
    return known;
  }

  async #dropStale(): Promise<void> {
    const sinceMs = this.#options.clock.nowMs() - CHECKPOINT_HELD_MS;
    const isTooMuch = this.#options.log.sizeBytes > CHECKPOINT_HELD_LOG_BYTES_MAX;
    for (const [index, held] of [...this.#held]) {
      if (held.usedAtMs > sinceMs && !isTooMuch) continue;
      this.#held.delete(index);
      held.isDropped = true;
      await held.snapshot.close();
    }
  }
}

function bytesOf(puts: readonly CheckpointRow[], deletes: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const [key, value] of puts) bytes += key.length + value.length;
  for (const key of deletes) bytes += key.length;
  return bytes;
}

function notHeld(): RollcallError {
  return new RollcallError('COMPACTED', 'that checkpoint is not held any more: start over');
}

/** A checkpoint, and what had been written to the log by then. */
interface Mark {
  readonly meta: SnapshotMeta;
  readonly writtenBytes: number;
}

/** Checkpoints that lie closer together, as a share of what is kept, count as one. */
const MARKS_APART = 1 / 8;

/**
 * How far back the log has to reach: a member that was away is given what it missed, not the whole state, as long as
 * that is little. Counted in bytes written, for time says nothing about how much was missed.
 */
export class KeptLog {
  readonly #log: Pick<LogStore, 'writtenBytes'>;
  readonly #keptBytes: number;
  /** Before the last one, oldest first. */
  #earlier: Mark[] = [];
  #last: Mark;

  constructor(log: Pick<LogStore, 'writtenBytes'>, keptBytes: number, loaded: SnapshotMeta) {
    this.#log = log;
    this.#keptBytes = keptBytes;
    this.#last = this.mark(loaded);
  }

  /** The last checkpoint. */
  get last(): SnapshotMeta {
    return this.#last.meta;
  }

  /** Since then. */
  get bytesSinceLast(): number {
    return this.#log.writtenBytes - this.#last.writtenBytes;
  }

  /** `mark`: made when the checkpoint was begun. */
  taken(mark: Mark): void {
    const before = this.#earlier.at(-1)?.writtenBytes ?? Number.NEGATIVE_INFINITY;
    const apart = this.#last.writtenBytes - before;
    if (apart >= this.#keptBytes * MARKS_APART) this.#earlier.push(this.#last);
    this.#last = mark;
  }

  /** Another state is in force: the log begins behind it. */
  restart(meta: SnapshotMeta): void {
    this.#earlier = [];
    this.#last = this.mark(meta);
  }

  /** Where the log is now. */
  mark(meta: SnapshotMeta): Mark {
    return { meta, writtenBytes: this.#log.writtenBytes };
  }

  /** The newest checkpoint, of those before the last and not behind `indexMax`, with enough log after it. */
  takeTrimPoint(indexMax: number): SnapshotMeta | undefined {
    const writtenMax = this.#log.writtenBytes - this.#keptBytes;
    const mayGo = ({ meta, writtenBytes }: Mark) =>
      writtenBytes <= writtenMax && meta.index <= indexMax;
    const point = this.#earlier.findLast(mayGo);
    if (point !== undefined) this.#earlier = this.#earlier.filter((mark) => !mayGo(mark));
    return point?.meta;
  }
}
