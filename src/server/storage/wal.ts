/**
 * The write-ahead log (WAL) of one member, with group commit. Writes become durable in call order;
 * all writes that arrive during one sync share the next. After the first disk error, the log
 * rejects all writes: the member stops, and recovery at the next start determines what reached the
 * disk.
 */

import { ByteWriter } from '../../common/codec/byte-buffer.js';
import { assert } from '../../common/lib/assert.js';
import type { Clock, Disk, Random, Time } from '../../common/lib/environment.js';
import type { ClusterId, Index, MemberId } from '../../common/model/id-types.js';
import { LOG_FRAME_BYTES_MAX, LOG_SEGMENT_BYTES } from '../../common/model/limits.js';
import type {
  Configuration,
  HardState,
  LogBatch,
  LogWrite,
  SnapshotMeta,
} from '../../common/model/raft-log.js';
import {
  type ClosedSegment,
  type RecoveredLog as LogRecovery,
  readQuarantine,
  recoverLog,
  removeQuarantine,
  writeQuarantine,
} from './log/recovery.js';
import {
  ALLOCATE_BYTES_MAX,
  beginFrame,
  createSegment,
  type SegmentWriter,
  segmentName,
} from './log/segment.js';
import {
  type LogExtent,
  type LogPosition,
  type Operation,
  writeOperation,
} from './log/wal-operations.js';

export interface RecoveredLog {
  readonly hardState: HardState;
  /**
   * The snapshot position after which the log starts. For a log that was never trimmed, this is
   * index 0, term 0 and the initial members.
   */
  readonly base: SnapshotMeta;
  /**
   * The checkpoint directory that holds the snapshot after which the log starts. Set only if that
   * snapshot was fetched from another member.
   */
  readonly checkpoint: string | undefined;
  readonly runs: readonly LogBatch[];
  /**
   * Why the member is quarantined, or undefined if it is not. A quarantined member has lost log
   * entries or state, and does not vote until it has fetched them again.
   */
  readonly damage: string | undefined;
  /** False if the damage may have lost a vote. The member must then rejoin under a new ID. */
  readonly hardStateIntact: boolean;
  /**
   * True if the member is in the middle of discarding corrupt data. The caller must then rename the
   * checkpoint directories out of the way and call `finishStartOver`.
   */
  readonly startsOver: boolean;
  /** Length in bytes of the torn tail that recovery truncated. */
  readonly cutBytes: number;
  /** The last index of a log that this start moved aside, if it could be read to its end. */
  readonly damagedLastIndex?: Index | undefined;
}

interface QuarantineOptions {
  readonly hardStateIntact: boolean;
  /**
   * If true, the log and the checkpoint are discarded (renamed for diagnosis) the next time the
   * storage is opened, and both start empty. Otherwise they are kept.
   */
  readonly startsOver?: boolean;
}

export interface WalOptions {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly initialConfiguration: Configuration;
  /**
   * Source of the seeds for frame checksums. It must be unpredictable, so that clients cannot forge
   * frames in their data.
   */
  readonly random: Random;
  /**
   * Timer used to write an empty frame shortly after the log goes idle. That frame lets recovery
   * tell corruption of the last real frame from a torn write. Without a timer, none is written.
   */
  readonly timer?: Pick<Time, 'after'>;
  readonly clock?: Pick<Clock, 'nowMs'>;
  readonly onSync?: (ms: number) => void;
  readonly segmentBytes?: number;
  readonly allocateBytes?: number;
}

/**
 * How long the write-ahead log must be idle before it appends an empty frame (a marker). The marker
 * shows recovery that the previous frame was fully written, so damage to it is corruption and not a
 * torn write.
 */
const IDLE_MARKER_DELAY_MS = 50;

export async function openWal(
  disk: Disk,
  options: WalOptions,
): Promise<{ readonly log: LogStore; readonly recovered: RecoveredLog }> {
  const { clusterId, memberId, initialConfiguration, random } = options;
  const allocateBytes = options.allocateBytes ?? ALLOCATE_BYTES_MAX;
  const owner = { clusterId, memberId };
  const recovery = await recoverLog(disk, { owner, initialConfiguration, random, allocateBytes });
  const log = new Wal(disk, options, recovery);
  await log.initialize();
  const { base, checkpoint } = recovery.extent.position;
  const recoveredLog = {
    hardState: recovery.hardState,
    base,
    checkpoint,
    runs: recovery.runs,
    damage: recovery.quarantine?.reason,
    hardStateIntact: recovery.quarantine?.hardStateIntact ?? true,
    startsOver: recovery.quarantine?.startsOver ?? false,
    cutBytes: recovery.cutBytes,
    damagedLastIndex: recovery.damagedLastIndex,
  };
  return { log, recovered: recoveredLog };
}

class Wal {
  readonly #disk: Disk;
  readonly #options: WalOptions;
  readonly #extent: LogExtent;
  readonly #closedSegments: ClosedSegment[];
  readonly #writers = new WriterPool();
  readonly #pendingBatches: Batch[] = [];
  #current: SegmentWriter;
  #hardState: HardState;
  #flushing: Promise<void> | undefined;
  #failure: Error | undefined;
  #endsWithMarker = false;
  /** Total bytes written since the log was opened, including bytes that were later trimmed. */
  writtenBytes = 0;
  #isClosed = false;
  #cancelMarker: (() => void) | undefined;

  constructor(disk: Disk, options: WalOptions, recovery: LogRecovery) {
    this.#disk = disk;
    this.#options = options;
    this.#extent = recovery.extent;
    this.#closedSegments = recovery.closed;
    this.#current = recovery.current;
    this.#hardState = recovery.hardState;
  }

  /**
   * Appends an empty frame to record that the recovered entries are durable, and deletes any
   * obsolete segment files that a crash left behind.
   */
  async initialize(): Promise<void> {
    await this.#writeMarker();
    await this.#dropSegments(this.#extent.position.base.index);
  }

  /**
   * Returns false if the current segment file was deleted externally, so that new writes would be
   * lost. If the log rotated during the check, the missing segment may have been trimmed normally,
   * so the new segment is checked instead.
   */
  async hasCurrentSegmentFile(): Promise<boolean> {
    for (;;) {
      const checkedSegment = this.#current;
      if (await this.#disk.exists(segmentName(checkedSegment.number))) return true;
      if (checkedSegment === this.#current) return false;
    }
  }

  get sizeBytes(): number {
    return this.#closedSegments.reduce((sum, segment) => sum + segment.bytes, this.#current.end);
  }

  /** Number of segment files in the log. */
  get segmentCount(): number {
    return this.#closedSegments.length + 1;
  }

  /** Appends a write atomically, and resolves when it is durable. */
  append(write: LogWrite): Promise<void> {
    const operations: Operation[] = [];
    if (write.truncateFrom !== undefined) {
      operations.push({ type: 'truncate', from: write.truncateFrom });
    }
    for (const logBatch of write.runs) operations.push({ type: 'run', run: logBatch });
    return this.#enqueue(operations, write.hardState);
  }

  /** Compacts the log: entries up to and including `base` may be deleted. */
  async trim(base: SnapshotMeta): Promise<void> {
    await this.#enqueue([{ type: 'trim', base }]);
    await this.#dropSegments(base.index);
  }

  /**
   * Resets the log after a snapshot was installed. The log restarts after the snapshot, but keeps
   * its later entries if it contains the snapshot's last entry.
   */
  async reset(base: SnapshotMeta, checkpoint: string): Promise<void> {
    const keepsLaterEntries = this.#extent.containsEntry(base);
    await this.#enqueue([{ type: 'reset', base, checkpoint, keep: keepsLaterEntries }]);
    await this.#dropSegments(base.index);
  }

  /**
   * Records that the caller found this member's state or log to be untrustworthy. The quarantine
   * persists across restarts.
   */
  quarantine(reason: string, options: QuarantineOptions): Promise<void> {
    const { hardStateIntact, startsOver = false } = options;
    const oldestSegment = this.#closedSegments[0]?.number ?? this.#current.number;
    const firstSegment = startsOver ? this.#current.number + 1 : oldestSegment;
    const hardState = this.#hardState;
    const record = { reason, hardState, hardStateIntact, firstSegment, startsOver };
    return writeQuarantine(this.#disk, record);
  }

  /**
   * Clears the `startsOver` flag in the quarantine record once the corrupt checkpoint has been
   * discarded, so that the next startup keeps the new log and checkpoint.
   */
  async finishStartOver(): Promise<void> {
    const record = await readQuarantine(this.#disk, this.#current.number + 1);
    assert(record !== undefined, 'starting over requires a quarantine record');
    await writeQuarantine(this.#disk, { ...record, startsOver: false });
  }

  /**
   * Ends the quarantine after the lost data has been fetched again, which allows the member to
   * vote.
   */
  liftQuarantine(): Promise<void> {
    return removeQuarantine(this.#disk);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelMarker?.();
    await this.#flushing;
    try {
      if (this.#failure === undefined && !this.#endsWithMarker) await this.#writeMarker();
    } finally {
      await this.#current.close();
    }
  }

  #enqueue(operations: readonly Operation[], hardState?: HardState): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isClosed) return Promise.reject(new Error('the log is closed'));
    const batch = this.#openBatch();
    batch.isMarker = false;
    for (const operation of operations) this.#add(batch, operation);
    if (hardState !== undefined) this.#hardState = batch.hardState = hardState;
    this.#flushing ??= this.#flush();
    return batch.done;
  }

  #add(batch: Batch, operation: Operation): void {
    const error = this.#extent.apply(operation);
    assert(error === undefined, `invalid log operation: ${error}`);
    writeOperation(operation, batch.writer);
    if (operation.type === 'reset') batch.resetTo = this.#extent.position;
  }

  #openBatch(): Batch {
    const lastBatch = this.#pendingBatches.at(-1);
    if (lastBatch !== undefined && !lastBatch.isFull) return lastBatch;
    const batch = new Batch(this.#writers.acquire(), this.#extent.position, this.#hardState);
    this.#pendingBatches.push(batch);
    return batch;
  }

  async #flush(): Promise<void> {
    this.#cancelMarker?.();
    try {
      for (
        let batch = this.#pendingBatches.shift();
        batch !== undefined;
        batch = this.#pendingBatches.shift()
      ) {
        await this.#write(batch);
      }
      this.#flushing = undefined;
      this.#scheduleMarker();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  async #write(batch: Batch): Promise<void> {
    try {
      // Nothing else is awaited before the write, so the disk starts while the caller continues.
      if (!this.#hasRoomFor(batch)) await this.#rotate(batch.positionBefore, batch.hardStateBefore);
      const startedMs = this.#options.clock?.nowMs() ?? 0;
      await this.#current.append(batch.writer, batch.hardState);
      if (this.#options.clock) {
        this.#options.onSync?.(this.#options.clock.nowMs() - startedMs);
      }
      this.#endsWithMarker = batch.isMarker;
      this.writtenBytes += batch.writer.length;
      if (batch.resetTo !== undefined) await this.#rotate(batch.resetTo, batch.hardState);
    } catch (error) {
      batch.reject(error as Error);
      throw error;
    }
    this.#writers.release(batch.writer);
    batch.resolve();
  }

  #hasRoomFor(batch: Batch): boolean {
    const end = this.#current.end + batch.writer.length;
    return end <= (this.#options.segmentBytes ?? LOG_SEGMENT_BYTES);
  }

  /**
   * Starts a new segment file. It is synced to disk before the old segment gets its end-of-segment
   * record (seal), because recovery treats a sealed segment without a successor as data loss.
   */
  async #rotate(position: LogPosition, hardState: HardState): Promise<void> {
    const previousSegment = this.#current;
    const { clusterId, memberId, random } = this.#options;
    const segmentHeader = {
      owner: { clusterId, memberId },
      number: previousSegment.number + 1,
      seed: random.below(2 ** 32),
      position,
      previous: previousSegment.previous,
      hardState,
    };
    const allocateBytes = this.#options.allocateBytes ?? ALLOCATE_BYTES_MAX;
    const newSegment = await createSegment(this.#disk, segmentHeader, allocateBytes);
    await previousSegment.seal(hardState);
    await previousSegment.close();
    this.#closedSegments.push({
      number: previousSegment.number,
      bytes: previousSegment.end,
      lastIndex: position.lastIndex,
    });
    this.#current = newSegment;
  }

  /**
   * Deletes the segments that end at or before `baseIndex`, oldest first. Any that a crash leaves
   * behind are deleted at the next start.
   */
  async #dropSegments(baseIndex: Index): Promise<void> {
    let count = 0;
    while (
      count < this.#closedSegments.length &&
      this.#closedSegments[count]!.lastIndex <= baseIndex
    )
      count++;
    const obsoleteSegments = this.#closedSegments.splice(0, count);
    if (obsoleteSegments.length === 0) return;
    try {
      for (const { number } of obsoleteSegments) await this.#disk.remove(segmentName(number));
      await this.#disk.syncDirectory();
    } catch (error) {
      this.#fail(error as Error);
      throw error;
    }
  }

  #scheduleMarker(): void {
    if (this.#endsWithMarker || this.#isClosed) return;
    this.#cancelMarker = this.#options.timer?.after(IDLE_MARKER_DELAY_MS, () => {
      if (this.#flushing === undefined && !this.#endsWithMarker)
        this.#writeMarker().catch(() => {});
    });
  }

  async #writeMarker(): Promise<void> {
    const batch = this.#openBatch();
    this.#flushing ??= this.#flush();
    await batch.done;
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const batch of this.#pendingBatches.splice(0)) batch.reject(this.#failure);
  }
}

export interface LogStore extends Readonly<Omit<Wal, 'initialize'>> {}

const WRITER_INITIAL_BYTES = 64 * 1024;
/** Number of pooled frame buffers. Two are enough: one is filled while the other is written. */
const SPARE_WRITERS_MAX = 2;

/**
 * A group commit: the writes that share one frame, encoded as they arrive, and the promise that all
 * of them wait for. It records the log position before the batch, because a new segment may have to
 * start there.
 */
class Batch {
  readonly writer: ByteWriter;
  /** The log position before this batch. */
  readonly positionBefore: LogPosition;
  readonly hardStateBefore: HardState;
  hardState: HardState;
  /**
   * Whether the batch is only a marker: an empty frame that proves that all earlier frames are
   * durable.
   */
  isMarker = true;
  /**
   * Set if the batch ends by resetting the log to an installed snapshot. A new segment file is then
   * started at this log position.
   */
  resetTo: LogPosition | undefined;
  readonly done: Promise<void>;
  resolve!: () => void;
  reject!: (error: Error) => void;

  constructor(writer: ByteWriter, positionBefore: LogPosition, hardState: HardState) {
    this.writer = writer;
    this.positionBefore = positionBefore;
    this.hardState = hardState;
    this.hardStateBefore = hardState;
    beginFrame(writer);
    this.done = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    // Suppress the unhandled rejection for a batch that no caller awaits, such as the empty one
    // written when the log goes idle. Callers that do await the promise still see the failure.
    this.done.catch(() => {});
  }

  get isFull(): boolean {
    return this.resetTo !== undefined || this.writer.length >= LOG_FRAME_BYTES_MAX;
  }
}

/**
 * Pool of reusable frame buffers. A buffer that grew for an unusually large frame is not pooled.
 */
class WriterPool {
  readonly #spare: ByteWriter[] = [];

  acquire(): ByteWriter {
    return this.#spare.pop() ?? new ByteWriter(WRITER_INITIAL_BYTES);
  }

  release(writer: ByteWriter): void {
    if (this.#spare.length >= SPARE_WRITERS_MAX || writer.length > LOG_FRAME_BYTES_MAX) return;
    this.#spare.push(writer);
  }
}
