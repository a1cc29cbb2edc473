/**
 * Takes incremental checkpoints, which keep log replay at startup short. When enough has changed,
 * the changed rows are captured, encoded in slices between event-loop iterations, and saved as one
 * atomic batch with their log index and digest (build rule R21). The Raft log is then compacted up
 * to an earlier checkpoint, if enough log remains after it. The checkpointer also serves the latest
 * checkpoint to members that have fallen behind the log.
 */

import { encodeCheckpointMeta, encodeRows } from '../../../common/codec/checkpoint.js';
import type { Time } from '../../../common/lib/environment.js';
import { RollcallError } from '../../../common/model/errors.js';
import type { Index } from '../../../common/model/id-types.js';
import { CHECKPOINT_HELD_MS } from '../../../common/model/limits.js';
import type {
  CheckpointMeta,
  CheckpointRow,
  SnapshotMeta,
} from '../../../common/model/raft-log.js';
import type { Raft } from '../../raft/raft.js';
import type { DirtyRows } from '../../state/dirty-tracking.js';
import type { Tree } from '../../state/state-machine.js';
import { StoredDigest } from '../../state/stored-digest.js';
import type { CheckpointSnapshot, CheckpointStore } from '../../storage/checkpoint-store.js';
import type { RowSlice } from '../../storage/state-database.js';
import type { LogStore } from '../../storage/wal.js';
import type { CheckpointChunk, CheckpointRequest } from '../../transport/transport.js';
import type { Peers } from '../peers.js';
import type { Tuning } from '../tuning-parameters.js';
import type { Applier } from './log-applier.js';

export interface CheckpointerOptions {
  readonly store: CheckpointStore;
  readonly log: LogStore;
  readonly clock: Time;
  readonly tuning: Tuning;
  /** The checkpoint that was loaded at startup. */
  readonly loaded: SnapshotMeta;
}

/** The components that a checkpoint reads from, and the Raft node to notify of log compaction. */
interface CheckpointSources {
  readonly state: { readonly tree: Tree };
  readonly applier: Pick<Applier, 'meta' | 'time'>;
  readonly raft: Pick<Raft, 'trimmedIndex' | 'trim' | 'followers'>;
  readonly peers: Pick<Peers, 'isReachable'>;
}

/** Number of rows encoded and written per slice, which takes a few milliseconds. */
const SLICE_ROWS = 1_000;
const CHUNK_BYTES = 256 * 1024;

interface PinnedSnapshot {
  readonly snapshot: CheckpointSnapshot;
  usedAtMs: number;
  isDropped: boolean;
}

export class Checkpointer {
  readonly #options: CheckpointerOptions;
  #lastAtMs: number;
  readonly #retention: LogRetention;
  /** The checkpoint in progress, if any. */
  #inProgress: Promise<void> | undefined;
  #isSuspended = false;
  /** Callers waiting for a checkpoint at or after a given index. */
  #waiters: { readonly index: Index; readonly resolve: () => void }[] = [];
  /** Number of checkpoints taken, and the duration and size of the latest one. */
  #stats = { taken: 0, tookMs: 0, bytes: 0 };
  /** Snapshots that peers are fetching, by index. The log after the oldest one must be retained. */
  readonly #pinned = new Map<number, PinnedSnapshot>();

  constructor(options: CheckpointerOptions) {
    this.#options = options;
    this.#lastAtMs = options.clock.nowMs();
    this.#retention = new LogRetention(
      options.log,
      options.tuning.logRetainedBytes,
      options.loaded,
    );
  }

  /** The latest checkpoint on disk. */
  get latest(): SnapshotMeta {
    return this.#retention.last;
  }

  /**
   * Statistics of the checkpoints taken by this process. `ageMs` is the time since the latest one,
   * or since startup.
   */
  get stats() {
    return { ...this.#stats, ageMs: this.#options.clock.nowMs() - this.#lastAtMs };
  }

  /**
   * Resolves when a checkpoint at or after the applied index `index` is on disk. Triggers a
   * checkpoint immediately if necessary.
   */
  waitForCheckpoint(index: Index): Promise<void> {
    return new Promise((resolve) => this.#waiters.push({ index, resolve }));
  }

  /**
   * Starts a checkpoint if one is due. Called each time the member has processed a batch of inputs.
   */
  maybeCheckpoint(sources: CheckpointSources, onError: (error: unknown) => void): void {
    if (this.#waiters.length > 0) this.#resolveWaiters();
    if (this.#inProgress !== undefined || this.#isSuspended || !this.#isDue(sources)) return;
    this.#inProgress = this.#takeCheckpoint(sources)
      .catch(onError)
      .finally(() => {
        this.#inProgress = undefined;
      });
  }

  /**
   * Waits for the checkpoint in progress and blocks new ones until `installed` is called. Used
   * while installing a peer's checkpoint, so that changes to the old state cannot overwrite it.
   */
  async suspend(): Promise<void> {
    this.#isSuspended = true;
    await this.#inProgress;
  }

  /** Streams a checkpoint to a peer, and retains the log that the peer needs after it. */
  async *serve(
    request: CheckpointRequest,
    onCorruption: (reason: string) => void,
    bytesMax = CHUNK_BYTES,
  ): AsyncIterable<CheckpointChunk> {
    const pin = await this.#pinSnapshot(request);
    const read: CheckpointSnapshot['read'] = (...range) => {
      if (pin.isDropped) throw checkpointGoneError();
      pin.usedAtMs = this.#options.clock.nowMs();
      return pin.snapshot.read(...range);
    };
    yield* readChunks({ meta: pin.snapshot.meta, read }, request.afterKey, bytesMax, onCorruption);
  }

  /** Streams the latest checkpoint for a backup, which needs no log and is never resumed. */
  async *readLatest(
    onCorruption: (reason: string) => void,
    bytesMax: number,
  ): AsyncIterable<CheckpointChunk> {
    const snapshot = await this.#openSnapshot();
    try {
      yield* readChunks(snapshot, undefined, bytesMax, onCorruption);
    } finally {
      await snapshot.close();
    }
  }

  /** Resumes checkpointing after a fetched checkpoint has replaced the state. */
  installed(meta: SnapshotMeta): void {
    this.#isSuspended = false;
    this.#retention.restart(meta);
    this.#lastAtMs = this.#options.clock.nowMs();
  }

  async close(): Promise<void> {
    for (const { snapshot } of this.#pinned.values()) await snapshot.close();
    this.#pinned.clear();
  }

  #resolveWaiters(): void {
    const { index: checkpointIndex } = this.latest;
    const satisfiedWaiters = this.#waiters.filter(({ index }) => index <= checkpointIndex);
    this.#waiters = this.#waiters.filter(({ index }) => index > checkpointIndex);
    for (const { resolve } of satisfiedWaiters) resolve();
  }

  #isDue({ state }: CheckpointSources): boolean {
    const { tuning, clock } = this.#options;
    const entriesSinceCheckpoint = state.tree.revision - this.latest.index;
    if (entriesSinceCheckpoint === 0) return false;
    if (this.#waiters.length > 0) return true;
    if (entriesSinceCheckpoint >= tuning.checkpointEntries) return true;
    if (this.#retention.bytesSinceLast >= tuning.checkpointBytes) return true;
    return clock.nowMs() - this.#lastAtMs >= tuning.checkpointIntervalMs;
  }

  async #takeCheckpoint(sources: CheckpointSources): Promise<void> {
    const { state, applier, raft } = sources;
    const { store, log, clock } = this.#options;
    const startedMs = clock.nowMs();
    const { tree } = state;
    const { meta: snapshot, time } = applier;
    const position = this.#retention.currentPosition(snapshot);
    const dirtyRows = tree.takeDirty();
    const formatVersion = tree.version;
    const meta: CheckpointMeta = { snapshot, digest: dirtyRows.digest, time, formatVersion };
    let bytes = 0;
    const encodedSlices = this.#encode(dirtyRows, (sliceBytes) => {
      bytes += sliceBytes;
    });
    await store.save(meta, encodedSlices);
    this.#retention.recordCheckpoint(position);
    this.#lastAtMs = clock.nowMs();
    const { taken } = this.#stats;
    this.#stats = { taken: taken + 1, tookMs: this.#lastAtMs - startedMs, bytes };
    await this.#unpinStale(sources);
    const trimIndexMax = Math.min(...this.#pinned.keys(), ...this.#listFollowerIndexes(sources));
    const trimPoint = this.#retention.takeTrimPoint(trimIndexMax);
    if (trimPoint === undefined || trimPoint.index <= raft.trimmedIndex) return;
    await log.trim(trimPoint);
    raft.trim(trimPoint.index);
  }

  /**
   * Returns how far the followers are that are catching up from the log, which is retained for them
   * within its budget. Otherwise one on a slow link would fall behind the log while it receives it,
   * and fetch one checkpoint after another.
   */
  #listFollowerIndexes({ raft, peers }: CheckpointSources): readonly Index[] {
    if (this.#isLogTooLarge) return [];
    const nowMs = this.#options.clock.nowMs();
    return raft.followers
      .filter(({ id, mode }) => mode === 'replicate' && peers.isReachable(id, nowMs))
      .map(({ matchIndex }) => matchIndex);
  }

  get #isLogTooLarge(): boolean {
    return this.#options.log.sizeBytes > this.#options.tuning.logBytesMax;
  }

  /** Encodes the dirty rows in slices, yielding to the event loop after each. */
  async *#encode(dirtyRows: DirtyRows, onBytes: (bytes: number) => void): AsyncGenerator<RowSlice> {
    for (let slice = dirtyRows.next(SLICE_ROWS); slice; slice = dirtyRows.next(SLICE_ROWS)) {
      const puts = slice.puts.map(({ key, value }): CheckpointRow => [key, value]);
      onBytes(sliceSize(puts, slice.deletes));
      yield { puts, deletes: slice.deletes };
      await new Promise<void>((resolve) => this.#options.clock.defer(resolve));
    }
  }

  async #openSnapshot(): Promise<CheckpointSnapshot> {
    const snapshot = await this.#options.store.openSnapshot();
    if (snapshot === undefined) throw new RollcallError('UNAVAILABLE', 'no checkpoint yet');
    return snapshot;
  }

  async #pinSnapshot(request: CheckpointRequest): Promise<PinnedSnapshot> {
    const pinnedSnapshot = this.#pinned.get(request.index);
    if (pinnedSnapshot !== undefined) return pinnedSnapshot;
    if (request.afterKey !== undefined) throw checkpointGoneError();
    const snapshot = await this.#openSnapshot();
    const { index } = snapshot.meta.snapshot;
    const existingPin = this.#pinned.get(index);
    if (existingPin === undefined) {
      const usedAtMs = this.#options.clock.nowMs();
      const newPin = { snapshot, usedAtMs, isDropped: false };
      this.#pinned.set(index, newPin);
      return newPin;
    }
    await snapshot.close();
    return existingPin;
  }

  /**
   * Unpins idle checkpoints, which allows log compaction. Pins do not expire while a reachable
   * follower is installing a snapshot. Otherwise a slow follower would find its next entries
   * compacted, and could loop on snapshot transfers.
   */
  async #unpinStale({ raft, peers }: CheckpointSources): Promise<void> {
    const nowMs = this.#options.clock.nowMs();
    const isInstalling = raft.followers.some(
      ({ id, mode }) => mode === 'snapshot' && peers.isReachable(id, nowMs),
    );
    const sinceMs = nowMs - CHECKPOINT_HELD_MS;
    for (const [index, pinnedSnapshot] of [...this.#pinned]) {
      if (isInstalling) pinnedSnapshot.usedAtMs = nowMs;
      if (pinnedSnapshot.usedAtMs > sinceMs && !this.#isLogTooLarge) continue;
      this.#pinned.delete(index);
      pinnedSnapshot.isDropped = true;
      await pinnedSnapshot.snapshot.close();
    }
  }
}

/**
 * Reads a checkpoint, verifying its digest on the way. On a mismatch it calls `onCorruption`,
 * because no peer could use the checkpoint and this member could not restart from it.
 */
async function* readChunks(
  snapshot: Pick<CheckpointSnapshot, 'meta' | 'read'>,
  afterKey: Uint8Array | undefined,
  bytesMax: number,
  onCorruption: (reason: string) => void,
): AsyncIterable<CheckpointChunk> {
  const digest = afterKey === undefined ? new StoredDigest() : undefined;
  let lastKey = afterKey;
  let meta: Uint8Array | undefined =
    lastKey === undefined ? encodeCheckpointMeta(snapshot.meta) : undefined;
  for (;;) {
    const page = await snapshot.read(lastKey, bytesMax);
    for (const [key, value] of page.rows) digest?.add(key, value);
    if (page.done && digest !== undefined && digest.toHex() !== snapshot.meta.digest) {
      onCorruption('the checkpoint on disk does not match its digest');
      throw new RollcallError('UNAVAILABLE', "this member's checkpoint is corrupt");
    }
    const chunk = { rows: encodeRows(page.rows), done: page.done };
    yield meta === undefined ? chunk : { ...chunk, meta };
    meta = undefined;
    if (page.done) return;
    lastKey = page.rows.at(-1)![0];
  }
}

function sliceSize(puts: readonly CheckpointRow[], deletes: readonly Uint8Array[]): number {
  let bytes = 0;
  for (const [key, value] of puts) bytes += key.length + value.length;
  for (const key of deletes) bytes += key.length;
  return bytes;
}

function checkpointGoneError(): RollcallError {
  return new RollcallError(
    'COMPACTED',
    'that checkpoint is no longer available: restart the transfer',
  );
}

/** A checkpoint, and the total number of bytes written to the log when it was taken. */
interface CheckpointPosition {
  readonly meta: SnapshotMeta;
  readonly writtenBytes: number;
}

/**
 * Minimum spacing between the checkpoints that are remembered as log compaction points, as a
 * fraction of the retained log size. It keeps the list of these points short.
 */
const MIN_SPACING_FRACTION = 1 / 8;

/**
 * Log retention policy. It retains enough log for a briefly absent member to catch up without
 * fetching the whole state. Retention is measured in bytes written, because elapsed time does not
 * indicate how much was missed.
 */
export class LogRetention {
  readonly #log: Pick<LogStore, 'writtenBytes'>;
  readonly #retainedBytes: number;
  /** The checkpoints before the last one, oldest first. */
  #earlier: CheckpointPosition[] = [];
  #last: CheckpointPosition;

  constructor(log: Pick<LogStore, 'writtenBytes'>, retainedBytes: number, loaded: SnapshotMeta) {
    this.#log = log;
    this.#retainedBytes = retainedBytes;
    this.#last = this.currentPosition(loaded);
  }

  /** The last checkpoint. */
  get last(): SnapshotMeta {
    return this.#last.meta;
  }

  /** Bytes written to the log since the last checkpoint. */
  get bytesSinceLast(): number {
    return this.#log.writtenBytes - this.#last.writtenBytes;
  }

  /**
   * Records a completed checkpoint. `position` must have been captured when the checkpoint started.
   */
  recordCheckpoint(position: CheckpointPosition): void {
    const previousWrittenBytes = this.#earlier.at(-1)?.writtenBytes ?? Number.NEGATIVE_INFINITY;
    const spacingBytes = this.#last.writtenBytes - previousWrittenBytes;
    if (spacingBytes >= this.#retainedBytes * MIN_SPACING_FRACTION) this.#earlier.push(this.#last);
    this.#last = position;
  }

  /**
   * Forgets all earlier checkpoints after one fetched from a peer has replaced the state, because
   * the log now starts at that checkpoint.
   */
  restart(meta: SnapshotMeta): void {
    this.#earlier = [];
    this.#last = this.currentPosition(meta);
  }

  /** Pairs a checkpoint with the log's current write position. */
  currentPosition(meta: SnapshotMeta): CheckpointPosition {
    return { meta, writtenBytes: this.#log.writtenBytes };
  }

  /**
   * Returns the newest checkpoint up to which the log can be compacted: older than the last one, at
   * or before `indexMax`, and followed by enough log.
   */
  takeTrimPoint(indexMax: number): SnapshotMeta | undefined {
    const writtenMax = this.#log.writtenBytes - this.#retainedBytes;
    const isTrimmable = ({ meta, writtenBytes }: CheckpointPosition) =>
      writtenBytes <= writtenMax && meta.index <= indexMax;
    const trimPoint = this.#earlier.findLast(isTrimmable);
    if (trimPoint !== undefined)
      this.#earlier = this.#earlier.filter((position) => !isTrimmable(position));
    return trimPoint?.meta;
  }
}
