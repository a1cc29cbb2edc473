/**
 * The operations recorded in the write-ahead log (WAL), such as append, truncate and trim, which
 * recovery replays in order. Each segment file starts with a preamble record that repeats
 * everything a reader still needs from older segments, so that those can be deleted.
 */
import { type ByteReader, type ByteWriter, decodeWith } from '../../../common/codec/byte-buffer.js';
import {
  encodeLogBatch,
  readLogBatch,
  readSnapshotMeta,
  writeSnapshotMeta,
} from '../../../common/codec/log-batch.js';
import { unreachable } from '../../../common/lib/assert.js';
import {
  asClusterId,
  asIndex,
  asMemberId,
  asTerm,
  type ClusterId,
  type Index,
  type MemberId,
  NO_TERM,
  type Term,
} from '../../../common/model/id-types.js';
import type { LogBatch, SnapshotMeta } from '../../../common/model/raft-log.js';

export const LOG_FORMAT_VERSION = 1;
const TEXT_BYTES_MAX = 256;

/**
 * The state of the Raft log at the start of a segment file: its last entry, and the snapshot (base)
 * after which it begins.
 */
export interface LogPosition {
  readonly lastIndex: Index;
  /** Term of the last entry, or 0 if it is unknown after a truncation into deleted segments. */
  readonly lastTerm: Term;
  readonly base: SnapshotMeta;
  /**
   * The checkpoint directory that the log depends on. Set if the log begins after a snapshot that
   * was fetched from another member.
   */
  readonly checkpoint: string | undefined;
}

export interface Preamble {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
  readonly number: number;
  /**
   * Random seed for this segment's checksums. It never leaves the member, so a client cannot craft
   * data that recovery would mistake for a valid log frame.
   */
  readonly seed: number;
  readonly position: LogPosition;
}

export type Operation =
  | { readonly type: 'preamble'; readonly preamble: Preamble }
  | { readonly type: 'truncate'; readonly from: Index }
  | { readonly type: 'run'; readonly run: LogBatch }
  | { readonly type: 'trim'; readonly base: SnapshotMeta }
  | {
      readonly type: 'reset';
      readonly base: SnapshotMeta;
      readonly checkpoint: string;
      /** True if the log contained the snapshot's last entry, so the entries after it are kept. */
      readonly keep: boolean;
    }
  /** Marks the segment as full. Written only once the next segment is durable. */
  | { readonly type: 'seal' };

const OPERATION_TYPES: readonly Operation['type'][] = [
  'preamble',
  'truncate',
  'run',
  'trim',
  'reset',
  'seal',
];

export function writeOperation(operation: Operation, writer: ByteWriter): void {
  writer.u8(OPERATION_TYPES.indexOf(operation.type));
  switch (operation.type) {
    case 'preamble':
      writePreamble(operation.preamble, writer);
      break;
    case 'truncate':
      writer.varint(operation.from);
      break;
    case 'run':
      encodeLogBatch(operation.run, writer);
      break;
    case 'trim':
      writeSnapshotMeta(operation.base, writer);
      break;
    case 'reset':
      writeSnapshotMeta(operation.base, writer);
      writer.text(operation.checkpoint);
      writer.bool(operation.keep);
      break;
    case 'seal':
      break;
    default:
      unreachable(operation);
  }
}

/** Decodes the payload of a frame. Returns `undefined` if it is not a valid list of operations. */
export function decodeOperations(payload: Uint8Array): Operation[] | undefined {
  return decodeWith(payload, (reader) => {
    const operations: Operation[] = [];
    while (reader.remaining > 0) operations.push(readOperation(reader));
    return operations;
  });
}

function readOperation(reader: ByteReader): Operation {
  const type = OPERATION_TYPES[reader.u8()] ?? reader.fail('unknown operation');
  switch (type) {
    case 'preamble':
      return { type, preamble: readPreamble(reader) };
    case 'truncate':
      return { type, from: asIndex(reader.varint()) };
    case 'run':
      return { type, run: readLogBatch(reader) };
    case 'trim':
      return { type, base: readSnapshotMeta(reader) };
    case 'reset': {
      const base = readSnapshotMeta(reader);
      return { type, base, checkpoint: reader.text(TEXT_BYTES_MAX), keep: reader.bool() };
    }
    case 'seal':
      return { type };
  }
}

function writePreamble(preamble: Preamble, writer: ByteWriter): void {
  writer.varint(LOG_FORMAT_VERSION);
  writer.text(preamble.clusterId);
  writer.text(preamble.memberId);
  writer.varint(preamble.number);
  writer.u32(preamble.seed);
  const { lastIndex, lastTerm, base, checkpoint } = preamble.position;
  writer.varint(lastIndex);
  writer.varint(lastTerm);
  writeSnapshotMeta(base, writer);
  writer.text(checkpoint ?? '');
}

function readPreamble(reader: ByteReader): Preamble {
  if (reader.varint() !== LOG_FORMAT_VERSION) reader.fail('unsupported log format version');
  return {
    clusterId: asClusterId(reader.text(TEXT_BYTES_MAX)),
    memberId: asMemberId(reader.text(TEXT_BYTES_MAX)),
    number: reader.varint(),
    seed: reader.u32(),
    position: {
      lastIndex: asIndex(reader.varint()),
      lastTerm: asTerm(reader.varint()),
      base: readSnapshotMeta(reader),
      checkpoint: reader.text(TEXT_BYTES_MAX) || undefined,
    },
  };
}

interface TermSpan {
  readonly first: number;
  last: number;
  readonly term: Term;
}

/**
 * Tracks the indexes and terms of the entries in the Raft log, without their payloads. The writer
 * uses it to reject inconsistent writes, and recovery uses it to detect them. An invalid operation
 * changes nothing and returns the reason.
 *
 * Invariant: the log's base (the snapshot it starts after) is at or before `lastIndex`. The index
 * ranges in `#spans` are consecutive, their terms increase, and the last one ends at `lastIndex`.
 */
export class LogExtent {
  #spans: TermSpan[] = [];
  #base: SnapshotMeta;
  #checkpoint: string | undefined;
  #lastIndex: Index;
  #lastTerm: Term;
  #firstAvailableIndex: number;

  constructor(position: LogPosition) {
    this.#base = position.base;
    this.#checkpoint = position.checkpoint;
    this.#lastIndex = position.lastIndex;
    this.#lastTerm = position.lastTerm;
    this.#firstAvailableIndex = position.lastIndex + 1;
  }

  get position(): LogPosition {
    return {
      lastIndex: this.#lastIndex,
      lastTerm: this.#lastTerm,
      base: this.#base,
      checkpoint: this.#checkpoint,
    };
  }

  /**
   * True if all entries after the log's starting snapshot (its base) are available. False if some
   * were in older segment files that are missing.
   */
  get isComplete(): boolean {
    return this.#firstAvailableIndex <= this.#base.index + 1;
  }

  /**
   * Returns true if the log contains the last entry of the snapshot `base`, so that the following
   * entries continue the snapshot.
   */
  containsEntry(base: SnapshotMeta): boolean {
    return base.index <= this.#lastIndex && this.#termAt(base.index) === base.term;
  }

  /**
   * Applies an operation. Returns `undefined` on success, or the reason why the operation is
   * inconsistent with the log.
   */
  apply(operation: Operation): string | undefined {
    switch (operation.type) {
      case 'truncate':
        return this.#truncate(operation.from);
      case 'run':
        return this.#append(operation.run);
      case 'trim':
        return this.#trim(operation.base);
      case 'reset':
        return this.#reset(operation);
      case 'preamble':
        return this.#continueFrom(operation.preamble.position);
      case 'seal':
        return undefined;
    }
  }

  #truncate(fromIndex: Index): string | undefined {
    if (fromIndex <= this.#base.index)
      return `truncation from index ${fromIndex} is at or before the log base`;
    if (fromIndex > this.#lastIndex + 1)
      return `truncation from index ${fromIndex} is past the end of the log`;
    while (this.#spans.length > 0 && this.#spans.at(-1)!.first >= fromIndex) this.#spans.pop();
    const span = this.#spans.at(-1);
    if (span !== undefined) span.last = fromIndex - 1;
    this.#lastIndex = asIndex(fromIndex - 1);
    this.#lastTerm = this.#termAt(fromIndex - 1) ?? NO_TERM;
    this.#firstAvailableIndex = Math.min(this.#firstAvailableIndex, fromIndex);
    return undefined;
  }

  #append(logBatch: LogBatch): string | undefined {
    if (logBatch.first !== this.#lastIndex + 1) {
      return `batch starting at index ${logBatch.first} does not follow last index ${this.#lastIndex}`;
    }
    if (logBatch.term < this.#lastTerm)
      return `batch of term ${logBatch.term} follows higher term ${this.#lastTerm}`;
    const batchLastIndex = asIndex(logBatch.first + logBatch.count - 1);
    const span = this.#spans.at(-1);
    if (span?.term === logBatch.term) span.last = batchLastIndex;
    else this.#spans.push({ first: logBatch.first, last: batchLastIndex, term: logBatch.term });
    this.#lastIndex = batchLastIndex;
    this.#lastTerm = logBatch.term;
    return undefined;
  }

  #trim(base: SnapshotMeta): string | undefined {
    if (base.index < this.#base.index)
      return `new base ${base.index} is before current base ${this.#base.index}`;
    if (base.index > this.#lastIndex)
      return `new base ${base.index} is past last index ${this.#lastIndex}`;
    if ((this.#termAt(base.index) ?? base.term) !== base.term)
      return 'term of the new base does not match the log';
    this.#base = base;
    this.#spans = this.#spans.filter((span) => span.last > base.index);
    if (base.index === this.#lastIndex) this.#lastTerm = base.term;
    return undefined;
  }

  #reset(reset: { base: SnapshotMeta; checkpoint: string; keep: boolean }): string | undefined {
    const { base, checkpoint, keep } = reset;
    if (base.index < this.#base.index)
      return `new base ${base.index} is before current base ${this.#base.index}`;
    if (keep) {
      const error = this.#trim(base);
      if (error === undefined) this.#checkpoint = checkpoint;
      return error;
    }
    this.#base = base;
    this.#checkpoint = checkpoint;
    this.#spans = [];
    this.#lastIndex = base.index;
    this.#lastTerm = base.term;
    this.#firstAvailableIndex = base.index + 1;
    return undefined;
  }

  /** Checks that a segment's preamble matches the position at which the previous segment ended. */
  #continueFrom(position: LogPosition): string | undefined {
    if (position.lastIndex !== this.#lastIndex)
      return 'segment does not continue the previous segment';
    if (position.base.index !== this.#base.index)
      return 'segment has a different log base than the previous segment';
    return undefined;
  }

  #termAt(index: number): Term | undefined {
    if (index === this.#base.index) return asTerm(this.#base.term);
    for (let i = this.#spans.length - 1; i >= 0; i--) {
      const span = this.#spans[i]!;
      if (index > span.last) return undefined;
      if (index >= span.first) return span.term;
    }
    return undefined;
  }
}

/**
 * Rebuilds the log by replaying its operations in order, keeping the log batches that are still
 * live. Performs no I/O. An operation that is inconsistent with the earlier ones indicates
 * corruption, and `apply` returns the reason.
 */
export class LogReplay {
  readonly extent: LogExtent;
  #runs: LogBatch[] = [];

  constructor(position: LogPosition) {
    this.extent = new LogExtent(position);
  }

  apply(operation: Operation): string | undefined {
    const error = this.extent.apply(operation);
    if (error !== undefined) return error;
    if (operation.type === 'run') this.#runs.push(operation.run);
    if (operation.type === 'truncate') this.#truncateFrom(operation.from);
    if (operation.type === 'reset' && !operation.keep) this.#runs = [];
    return undefined;
  }

  /**
   * Returns and clears the replayed log batches that follow the log's starting snapshot. The first
   * batch is sliced to start right after that snapshot.
   */
  takeRuns(): LogBatch[] {
    const firstIndex = this.extent.position.base.index + 1;
    const batches = this.#runs.filter((run) => run.first + run.count > firstIndex);
    this.#runs = [];
    if (batches.length > 0 && batches[0]!.first < firstIndex) {
      batches[0] = sliceLogBatch(batches[0]!, firstIndex - batches[0]!.first, batches[0]!.count);
    }
    return batches;
  }

  #truncateFrom(index: number): void {
    while (this.#runs.length > 0 && this.#runs.at(-1)!.first >= index) this.#runs.pop();
    const lastBatch = this.#runs.at(-1);
    if (lastBatch !== undefined && lastBatch.first + lastBatch.count > index) {
      this.#runs[this.#runs.length - 1] = sliceLogBatch(lastBatch, 0, index - lastBatch.first);
    }
  }
}

/**
 * Returns entries `start` (inclusive) to `end` (exclusive) of a log batch as a new batch that
 * shares the same bytes.
 */
function sliceLogBatch(logBatch: LogBatch, start: number, end: number): LogBatch {
  const startOffset = logBatch.offsets[start]!;
  return {
    ...logBatch,
    first: asIndex(logBatch.first + start),
    count: end - start,
    offsets: logBatch.offsets.slice(start, end + 1).map((offset) => offset - startOffset),
    bytes: logBatch.bytes.subarray(startOffset, logBatch.offsets[end]!),
  };
}
