/**
 * The log of one member. Writes become durable in the order of the calls; while one sync is under way all
 * that arrive wait and share the next. After the first failure of the disk nothing is accepted any more:
 * the member stops, and the next start finds out what is on the disk.
 */

import { ByteWriter } from '../codec/byte-buffer.js';
import { assert } from '../lib/assert.js';
import type { Clock, Disk, Random, Time } from '../lib/environment.js';
import type { ClusterId, Index, MemberId } from '../model/ids.js';
import { LOG_FRAME_BYTES_MAX, LOG_SEGMENT_BYTES } from '../model/limits.js';
import type { Configuration, HardState, LogWrite, Run, SnapshotMeta } from '../model/raft-log.js';
import {
  type LogExtent,
  type LogPosition,
  type Operation,
  writeOperation,
} from './log/operation.js';
import {
  type ClosedSegment,
  type Recovery,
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

export interface RecoveredLog {
  readonly hardState: HardState;
  /** Where the log begins; index 0, term 0 and the founders if it was never trimmed. */
  readonly base: SnapshotMeta;
  /** The checkpoint directory that the base needs, when it came with an installed snapshot. */
  readonly checkpoint: string | undefined;
  readonly runs: readonly Run[];
  /** In quarantine: why. No votes until the lost entries are refetched. */
  readonly damage: string | undefined;
  /** False: a vote may be lost with the damage; this member must come back under a new id. */
  readonly hardStateIntact: boolean;
  /** The state beside this log is to be set aside, and then `startedOver` called. */
  readonly startsOver: boolean;
  /** Length of the torn tail that was cut. */
  readonly cutBytes: number;
}

interface QuarantineOptions {
  readonly hardStateIntact: boolean;
  /** The next opening sets log and state aside and begins empty ones. Otherwise they are kept. */
  readonly startsOver?: boolean;
}

export interface WalOptions {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly founders: Configuration;
  /** Must not be guessable by clients: frames are sealed with a seed drawn from it. */
  readonly random: Random;
  /** Without it no mark is written when the log goes idle. */
  readonly timer?: Pick<Time, 'after'>;
  readonly clock?: Pick<Clock, 'nowMs'>;
  readonly onSync?: (ms: number) => void;
  readonly segmentBytes?: number;
  readonly allocateBytes?: number;
}

/** An empty frame, some time after the last one: says that the last one was durable. */
const IDLE_MARK_MS = 50;

export async function openWal(
  disk: Disk,
  options: WalOptions,
): Promise<{ readonly log: LogStore; readonly recovered: RecoveredLog }> {
  const { clusterId, memberId, founders, random } = options;
  const allocateBytes = options.allocateBytes ?? ALLOCATE_BYTES_MAX;
  const owner = { clusterId, memberId };
  const found = await recoverLog(disk, { owner, founders, random, allocateBytes });
  const log = new Wal(disk, options, found);
  await log.begin();
  const { base, checkpoint } = found.extent.position;
  const recovered = {
    hardState: found.hardState,
    base,
    checkpoint,
    runs: found.runs,
    damage: found.quarantine?.reason,
    hardStateIntact: found.quarantine?.hardStateIntact ?? true,
    startsOver: found.quarantine?.startsOver ?? false,
    cutBytes: found.cutBytes,
  };
  return { log, recovered };
}

class Wal {
  readonly #disk: Disk;
  readonly #options: WalOptions;
  readonly #extent: LogExtent;
  readonly #closed: ClosedSegment[];
  readonly #writers = new WriterPool();
  readonly #waiting: Batch[] = [];
  #current: SegmentWriter;
  #hardState: HardState;
  #flushing: Promise<void> | undefined;
  #failure: Error | undefined;
  #isMarked = false;
  /** Since it was opened, whatever was dropped again. */
  writtenBytes = 0;
  #isClosed = false;
  #cancelMark: (() => void) | undefined;

  constructor(disk: Disk, options: WalOptions, found: Recovery) {
    this.#disk = disk;
    this.#options = options;
    this.#extent = found.extent;
    this.#closed = found.closed;
    this.#current = found.current;
    this.#hardState = found.hardState;
  }

  /** Marks what was found as durable, and finishes a trim that a crash cut short. */
  async begin(): Promise<void> {
    await this.#mark();
    await this.#dropSegments(this.#extent.position.base.index);
  }

  /**
   * False: its newest file was removed under it, and nothing that is written can be found again. A segment that is not there any
   * more may have been dropped meanwhile: then the next one counts.
   */
  async isInPlace(): Promise<boolean> {
    for (;;) {
      const asked = this.#current;
      if (await this.#disk.exists(segmentName(asked.number))) return true;
      if (asked === this.#current) return false;
    }
  }

  get sizeBytes(): number {
    return this.#closed.reduce((sum, segment) => sum + segment.bytes, this.#current.end);
  }

  /** Files that it is kept in. */
  get segmentCount(): number {
    return this.#closed.length + 1;
  }

  /** Durable as a whole when it resolves. */
  append(write: LogWrite): Promise<void> {
    const operations: Operation[] = [];
    if (write.truncateFrom !== undefined) {
      operations.push({ type: 'truncate', from: write.truncateFrom });
    }
    for (const run of write.runs) operations.push({ type: 'run', run });
    return this.#enqueue(operations, write.hardState);
  }

  /** Entries at and before the base may go. */
  async trim(base: SnapshotMeta): Promise<void> {
    await this.#enqueue([{ type: 'trim', base }]);
    await this.#dropSegments(base.index);
  }

  /** A snapshot was installed: the log restarts behind it, or goes on if it holds the base's entry. */
  async reset(base: SnapshotMeta, checkpoint: string): Promise<void> {
    const keep = this.#extent.holds(base);
    await this.#enqueue([{ type: 'reset', base, checkpoint, keep }]);
    await this.#dropSegments(base.index);
  }

  /** Found elsewhere that this member's state or log cannot be trusted: outlives restarts. */
  quarantine(reason: string, options: QuarantineOptions): Promise<void> {
    const { hardStateIntact, startsOver = false } = options;
    const kept = this.#closed[0]?.number ?? this.#current.number;
    const firstSegment = startsOver ? this.#current.number + 1 : kept;
    const hardState = this.#hardState;
    const record = { reason, hardState, hardStateIntact, firstSegment, startsOver };
    return writeQuarantine(this.#disk, record);
  }

  /** The state was set aside too: what comes now is to be kept by the next opening. */
  async startedOver(): Promise<void> {
    const record = await readQuarantine(this.#disk, this.#current.number + 1);
    assert(record !== undefined, 'starting over is part of a quarantine');
    await writeQuarantine(this.#disk, { ...record, startsOver: false });
  }

  /** What was lost has been refetched: this member may vote again. */
  liftQuarantine(): Promise<void> {
    return removeQuarantine(this.#disk);
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    this.#cancelMark?.();
    await this.#flushing;
    try {
      if (this.#failure === undefined && !this.#isMarked) await this.#mark();
    } finally {
      await this.#current.close();
    }
  }

  #enqueue(operations: readonly Operation[], hardState?: HardState): Promise<void> {
    if (this.#failure !== undefined) return Promise.reject(this.#failure);
    if (this.#isClosed) return Promise.reject(new Error('the log is closed'));
    const batch = this.#openBatch();
    batch.isMark = false;
    for (const operation of operations) this.#add(batch, operation);
    if (hardState !== undefined) this.#hardState = batch.hardState = hardState;
    this.#flushing ??= this.#flush();
    return batch.done;
  }

  #add(batch: Batch, operation: Operation): void {
    const problem = this.#extent.apply(operation);
    assert(problem === undefined, `the log cannot take this: ${problem}`);
    writeOperation(operation, batch.writer);
    if (operation.type === 'reset') batch.resetTo = this.#extent.position;
  }

  #openBatch(): Batch {
    const last = this.#waiting.at(-1);
    if (last !== undefined && !last.isFull) return last;
    const batch = new Batch(this.#writers.take(), this.#extent.position, this.#hardState);
    this.#waiting.push(batch);
    return batch;
  }

  async #flush(): Promise<void> {
    this.#cancelMark?.();
    try {
      for (let batch = this.#waiting.shift(); batch !== undefined; batch = this.#waiting.shift()) {
        await this.#write(batch);
      }
      this.#flushing = undefined;
      this.#planMark();
    } catch (error) {
      this.#fail(error as Error);
    }
  }

  async #write(batch: Batch): Promise<void> {
    try {
      await this.#makeRoom(batch);
      const startedMs = this.#options.clock?.nowMs() ?? 0;
      await this.#current.append(batch.writer, batch.hardState);
      if (this.#options.clock) {
        this.#options.onSync?.(this.#options.clock.nowMs() - startedMs);
      }
      this.#isMarked = batch.isMark;
      this.writtenBytes += batch.writer.length;
      if (batch.resetTo !== undefined) await this.#rotate(batch.resetTo, batch.hardState);
    } catch (error) {
      batch.reject(error as Error);
      throw error;
    }
    this.#writers.give(batch.writer);
    batch.resolve();
  }

  async #makeRoom(batch: Batch): Promise<void> {
    const end = this.#current.end + batch.writer.length;
    if (end <= (this.#options.segmentBytes ?? LOG_SEGMENT_BYTES)) return;
    await this.#rotate(batch.before, batch.hardStateBefore);
  }

  /** The next segment is durable before this one is sealed: a seal with nothing behind it is damage. */
  async #rotate(position: LogPosition, hardState: HardState): Promise<void> {
    const old = this.#current;
    const { clusterId, memberId, random } = this.#options;
    const begin = {
      owner: { clusterId, memberId },
      number: old.number + 1,
      seed: random.below(2 ** 32),
      position,
      previous: old.previous,
      hardState,
    };
    const allocateBytes = this.#options.allocateBytes ?? ALLOCATE_BYTES_MAX;
    const next = await createSegment(this.#disk, begin, allocateBytes);
    await old.seal(hardState);
    await old.close();
    this.#closed.push({ number: old.number, bytes: old.end, lastIndex: position.lastIndex });
    this.#current = next;
  }

  /** Oldest first; what a crash leaves behind is dropped at the next start. */
  async #dropSegments(baseIndex: Index): Promise<void> {
    let count = 0;
    while (count < this.#closed.length && this.#closed[count]!.lastIndex <= baseIndex) count++;
    const dropped = this.#closed.splice(0, count);
    if (dropped.length === 0) return;
    try {
      for (const { number } of dropped) await this.#disk.remove(segmentName(number));
      await this.#disk.syncDirectory();
    } catch (error) {
      this.#fail(error as Error);
      throw error;
    }
  }

  #planMark(): void {
    if (this.#isMarked || this.#isClosed) return;
    this.#cancelMark = this.#options.timer?.after(IDLE_MARK_MS, () => {
      if (this.#flushing === undefined && !this.#isMarked) this.#mark().catch(() => {});
    });
  }

  async #mark(): Promise<void> {
    const batch = this.#openBatch();
    this.#flushing ??= this.#flush();
    await batch.done;
  }

  #fail(error: Error): void {
    this.#failure ??= error;
    for (const batch of this.#waiting.splice(0)) batch.reject(this.#failure);
  }
}

export interface LogStore extends Readonly<Omit<Wal, 'begin'>> {}

const WRITER_BYTES = 64 * 1024;
/** One is filled while the other is written. */
const SPARE_WRITERS_MAX = 2;

/**
 * The writes that will share one frame, encoded as they come, and the one promise that all of them wait
 * for. It remembers where the log stood before it, since a new segment may have to begin there.
 */
class Batch {
  readonly writer: ByteWriter;
  /** Where the log stood before it. */
  readonly before: LogPosition;
  readonly hardStateBefore: HardState;
  hardState: HardState;
  /** It says nothing but that all before it is durable. */
  isMark = true;
  /** It ends with a reset; the next segment begins from here. */
  resetTo: LogPosition | undefined;
  readonly done: Promise<void>;
  resolve!: () => void;
  reject!: (error: Error) => void;

  constructor(writer: ByteWriter, before: LogPosition, hardState: HardState) {
    this.writer = writer;
    this.before = before;
    this.hardState = hardState;
    this.hardStateBefore = hardState;
    beginFrame(writer);
    this.done = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
    // Whoever waits sees the failure; a mark has nobody who waits.
    this.done.catch(() => {});
  }

  get isFull(): boolean {
    return this.resetTo !== undefined || this.writer.length >= LOG_FRAME_BYTES_MAX;
  }
}

/** Memory of frames, used again; that of a rare large frame is let go. */
class WriterPool {
  readonly #spare: ByteWriter[] = [];

  take(): ByteWriter {
    return this.#spare.pop() ?? new ByteWriter(WRITER_BYTES);
  }

  give(writer: ByteWriter): void {
    if (this.#spare.length >= SPARE_WRITERS_MAX || writer.length > LOG_FRAME_BYTES_MAX) return;
    this.#spare.push(writer);
  }
}
