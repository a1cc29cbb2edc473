/**
 * A segment is one append-only file of the write-ahead log: a preamble followed by frames. Space is
 * preallocated by writing zeros, so that most syncs change no file metadata. Zeros, and anything
 * past the end of the file, are called *fill*. Segments are numbered without gaps and are never
 * recycled.
 */

import { crc32 } from 'node:zlib';
import { ByteWriter } from '../../../common/codec/byte-buffer.js';
import { assert } from '../../../common/lib/assert.js';
import type { Disk, DiskFile } from '../../../common/lib/environment.js';
import {
  asIndex,
  asMemberId,
  asTerm,
  type ClusterId,
  type MemberId,
} from '../../../common/model/id-types.js';
import type { HardState } from '../../../common/model/raft-log.js';
import { type LogPosition, type Preamble, writeOperation } from './wal-operations.js';

/**
 * Fixed checksum seed for the first frame (preamble) of each log segment. That frame contains the
 * random seed used for the segment's later frames.
 */
export const PREAMBLE_SEED = 0x726f6c6c;

export interface LogOwner {
  readonly clusterId: ClusterId;
  readonly memberId: MemberId;
}

interface SegmentInit {
  readonly owner: LogOwner;
  readonly number: number;
  readonly seed: number;
  readonly position: LogPosition;
  readonly previous: number;
  readonly hardState: HardState;
}

/** The state needed to continue appending to a segment. */
export interface SegmentTail {
  readonly number: number;
  readonly seed: number;
  /** Checksum of the last frame. */
  readonly previous: number;
  readonly frameNumber: number;
  readonly end: number;
  readonly fileBytes: number;
}

const SEGMENT_NAME_PATTERN = /^log-([0-9a-f]{12})\.wal$/;
const ZEROS = new Uint8Array(1024 * 1024);
export const ALLOCATE_BYTES_MAX = ZEROS.length;

export function segmentName(number: number): string {
  return `log-${number.toString(16).padStart(12, '0')}.wal`;
}

export function parseSegmentName(name: string): number | undefined {
  const match = SEGMENT_NAME_PATTERN.exec(name);
  return match === null ? undefined : Number.parseInt(match[1]!, 16);
}

export class SegmentWriter {
  readonly number: number;
  readonly #file: DiskFile;
  readonly #allocateBytes: number;
  readonly #seed: number;
  #previousChecksum: number;
  #frameNumber: number;
  #end: number;
  #fileBytes: number;

  constructor(file: DiskFile, tail: SegmentTail, allocateBytes: number) {
    this.#file = file;
    this.#allocateBytes = allocateBytes;
    this.number = tail.number;
    this.#seed = tail.seed;
    this.#previousChecksum = tail.previous;
    this.#frameNumber = tail.frameNumber;
    this.#end = tail.end;
    this.#fileBytes = tail.fileBytes;
  }

  get end(): number {
    return this.#end;
  }

  /** Checksum of the last frame, which the next segment's preamble records as its predecessor. */
  get previous(): number {
    return this.#previousChecksum;
  }

  /**
   * Appends one frame in a single write, which is durable when the promise resolves. `writer` must
   * hold a frame started with `beginFrame`.
   */
  async append(writer: ByteWriter, hardState: HardState): Promise<void> {
    const { bytes, checksum } = this.#finishFrame(writer, hardState);
    const end = this.#end + bytes.length;
    const parts = end > this.#fileBytes ? [bytes, this.#preallocate(end)] : [bytes];
    await this.#file.write(this.#end, parts);
    this.#previousChecksum = checksum;
    this.#frameNumber++;
    this.#end = end;
  }

  /**
   * Appends the final frame, which records that another segment follows. That segment must already
   * be durable.
   */
  seal(hardState: HardState): Promise<void> {
    const writer = new ByteWriter();
    beginFrame(writer);
    writeOperation({ type: 'seal' }, writer);
    return this.append(writer, hardState);
  }

  close(): Promise<void> {
    return this.#file.close();
  }

  #finishFrame(writer: ByteWriter, hardState: HardState): ReturnType<typeof finishFrame> {
    const framePosition = {
      seed: this.#seed,
      previous: this.#previousChecksum,
      number: this.#frameNumber,
    };
    return finishFrame(writer, framePosition, hardState);
  }

  #preallocate(end: number): Uint8Array {
    this.#fileBytes = Math.ceil(end / this.#allocateBytes) * this.#allocateBytes;
    return ZEROS.subarray(0, this.#fileBytes - end);
  }
}

/**
 * Creates a segment and syncs its directory entry, so that it can safely hold acknowledged data.
 */
export async function createSegment(
  disk: Disk,
  init: SegmentInit,
  allocateBytes: number,
): Promise<SegmentWriter> {
  const { owner, number, seed, position } = init;
  const file = await disk.open(segmentName(number), 'create');
  const writer = new ByteWriter();
  beginFrame(writer);
  const preamble: Preamble = { ...owner, number, seed, position };
  writeOperation({ type: 'preamble', preamble }, writer);
  const framePosition = { seed: PREAMBLE_SEED, previous: init.previous, number: 0 };
  const { bytes, checksum } = finishFrame(writer, framePosition, init.hardState);
  await file.write(0, [bytes]);
  await disk.syncDirectory();
  const end = bytes.length;
  const tail = { number, seed, previous: checksum, frameNumber: 1, end, fileBytes: end };
  return new SegmentWriter(file, tail, allocateBytes);
}

/** The smallest unit that a storage device writes atomically. */
export const SECTOR_BYTES = 512;
export const FRAME_HEADER_BYTES = 84;

const MAGIC = 0x464c4352;
/** Byte offsets of the fields in a frame header. The header checksum covers all fields after it. */
const HEADER_OFFSETS = {
  magic: 0,
  checksum: 4,
  payloadChecksum: 8,
  previous: 12,
  payloadBytes: 16,
  mask: 20,
  number: 24,
  term: 32,
  commitIndex: 40,
  voteBytes: 48,
  vote: 52,
} as const;
const VOTE_BYTES_MAX = FRAME_HEADER_BYTES - HEADER_OFFSETS.vote;
const TEXT_ENCODER = new TextEncoder();
const TEXT_DECODER = new TextDecoder();

/**
 * The position of a frame in the log. `seed` is the segment's random checksum seed, which prevents
 * a client from forging a frame inside its own data.
 */
interface FramePosition {
  readonly seed: number;
  /** Checksum of the previous frame. */
  readonly previous: number;
  /** Sequence number of the frame in its segment. Frame 0 is the preamble. */
  readonly number: number;
}

/**
 * Header of a frame, the unit that one write and one sync add to the log. Each frame starts on a
 * new sector, so a torn write never damages an older frame. It carries the previous frame's
 * checksum and the Raft hard state, so any valid frame proves that all earlier frames are durable
 * and records the vote at that time.
 *
 * Invariant: no sector of a written frame is all zeros, so zeros always mean unwritten space.
 */
export interface FrameHeader {
  readonly checksum: number;
  readonly payloadChecksum: number;
  readonly previous: number;
  readonly payloadBytes: number;
  readonly mask: number;
  readonly number: number;
  readonly hardState: HardState;
}

/**
 * Result of reading a frame header. `fill`: the sector is all zeros. `short`: the file ends inside
 * the header's sector. `bad`: the bytes are not a valid header.
 */
type ReadHeaderResult = FrameHeader | 'fill' | 'short' | 'bad';

/** Returns the size of a frame on disk, rounded up to whole sectors. */
export function frameBytes(payloadBytes: number): number {
  return Math.ceil((FRAME_HEADER_BYTES + payloadBytes) / SECTOR_BYTES) * SECTOR_BYTES;
}

/** Starts a frame by reserving space for its header. The caller writes the payload next. */
export function beginFrame(writer: ByteWriter): void {
  writer.clear();
  writer.raw(ZEROS.subarray(0, FRAME_HEADER_BYTES));
}

/**
 * Pads the frame and fills in its header. Returns the frame as a view on the writer's buffer, and
 * its checksum, which the next frame records.
 */
function finishFrame(
  writer: ByteWriter,
  framePosition: FramePosition,
  hardState: HardState,
): { readonly bytes: Uint8Array; readonly checksum: number } {
  const payloadBytes = writer.length - FRAME_HEADER_BYTES;
  writer.raw(ZEROS.subarray(0, frameBytes(payloadBytes) - writer.length));
  const bytes = writer.finish();
  const payload = bytes.subarray(FRAME_HEADER_BYTES, FRAME_HEADER_BYTES + payloadBytes);
  const mask = maskPayload(bytes, payload, framePosition.seed);
  const view = toDataView(bytes);
  view.setUint32(HEADER_OFFSETS.magic, MAGIC, true);
  view.setUint32(HEADER_OFFSETS.payloadChecksum, crc32(payload, framePosition.seed), true);
  view.setUint32(HEADER_OFFSETS.previous, framePosition.previous, true);
  view.setUint32(HEADER_OFFSETS.payloadBytes, payloadBytes, true);
  view.setUint32(HEADER_OFFSETS.mask, mask, true);
  view.setFloat64(HEADER_OFFSETS.number, framePosition.number, true);
  writeHardState(view, bytes, hardState);
  const checksum = headerChecksum(bytes, 0, framePosition.seed);
  view.setUint32(HEADER_OFFSETS.checksum, checksum, true);
  return { bytes, checksum };
}

export function readHeader(bytes: Uint8Array, offset: number, seed: number): ReadHeaderResult {
  if (isZeroFilled(bytes, offset, offset + SECTOR_BYTES)) return 'fill';
  if (bytes.length - offset < SECTOR_BYTES) return 'short';
  const view = toDataView(bytes, offset);
  if (view.getUint32(HEADER_OFFSETS.magic, true) !== MAGIC) return 'bad';
  const checksum = view.getUint32(HEADER_OFFSETS.checksum, true);
  if (checksum !== headerChecksum(bytes, offset, seed)) return 'bad';
  return {
    checksum,
    payloadChecksum: view.getUint32(HEADER_OFFSETS.payloadChecksum, true),
    previous: view.getUint32(HEADER_OFFSETS.previous, true),
    payloadBytes: view.getUint32(HEADER_OFFSETS.payloadBytes, true),
    mask: view.getUint32(HEADER_OFFSETS.mask, true),
    number: view.getFloat64(HEADER_OFFSETS.number, true),
    hardState: readHardState(view, bytes, offset),
  };
}

/**
 * Returns the unmasked payload of a frame, without copying where possible. Returns `undefined` if
 * the payload is truncated or fails its checksum.
 */
export function readPayload(
  bytes: Uint8Array,
  frame: { readonly offset: number; readonly header: FrameHeader },
  seed: number,
): Uint8Array | undefined {
  const start = frame.offset + FRAME_HEADER_BYTES;
  const { payloadBytes, mask, payloadChecksum } = frame.header;
  const storedBytes = bytes.subarray(start, start + payloadBytes);
  if (storedBytes.length < payloadBytes || crc32(storedBytes, seed) !== payloadChecksum)
    return undefined;
  if (mask === 0) return storedBytes;
  const payload = storedBytes.slice();
  applyMask(payload, mask);
  return payload;
}

/**
 * Returns true if all bytes in the range are zero. The part of the range past the end of the buffer
 * is ignored.
 */
export function isZeroFilled(bytes: Uint8Array, start: number, end: number): boolean {
  const endOffset = Math.min(end, bytes.length);
  for (let i = start; i < endOffset; i++) if (bytes[i] !== 0) return false;
  return true;
}

export function hasZeroSector(bytes: Uint8Array, start: number, end: number): boolean {
  for (let sectorStart = start; sectorStart < end; sectorStart += SECTOR_BYTES) {
    if (isZeroFilled(bytes, sectorStart, Math.min(end, sectorStart + SECTOR_BYTES))) return true;
  }
  return false;
}

/**
 * XOR-masks the payload in place if the frame would otherwise contain an all-zero sector, which
 * recovery would mistake for unwritten space. Returns the mask, which is nearly always 0
 * (unmasked).
 */
function maskPayload(frame: Uint8Array, payload: Uint8Array, seed: number): number {
  if (!hasZeroSector(frame, SECTOR_BYTES, frame.length)) return 0;
  for (let mask = seed | 1; ; mask = (mask + 2) | 1) {
    applyMask(payload, mask);
    if (!hasZeroSector(frame, SECTOR_BYTES, frame.length)) return mask >>> 0;
    applyMask(payload, mask);
  }
}

/**
 * XORs the payload with the output of Marsaglia's xorshift32, four bytes per step. Applying the
 * same mask again restores the payload.
 */
function applyMask(payload: Uint8Array, mask: number): void {
  let state = mask | 0;
  for (let i = 0; i < payload.length; i++) {
    if ((i & 3) === 0) {
      state ^= state << 13;
      state ^= state >>> 17;
      state ^= state << 5;
    }
    payload[i] = payload[i]! ^ ((state >>> ((i & 3) * 8)) & 0xff);
  }
}

function headerChecksum(bytes: Uint8Array, offset: number, seed: number): number {
  const start = offset + HEADER_OFFSETS.payloadChecksum;
  return crc32(bytes.subarray(start, offset + FRAME_HEADER_BYTES), seed);
}

function writeHardState(view: DataView, bytes: Uint8Array, hardState: HardState): void {
  const vote = TEXT_ENCODER.encode(hardState.votedFor ?? '');
  assert(vote.length <= VOTE_BYTES_MAX, 'member id too long for the log');
  view.setFloat64(HEADER_OFFSETS.term, hardState.term, true);
  view.setFloat64(HEADER_OFFSETS.commitIndex, hardState.commitIndex, true);
  view.setUint32(HEADER_OFFSETS.voteBytes, vote.length, true);
  bytes.set(vote, HEADER_OFFSETS.vote);
}

function readHardState(view: DataView, bytes: Uint8Array, offset: number): HardState {
  const length = Math.min(view.getUint32(HEADER_OFFSETS.voteBytes, true), VOTE_BYTES_MAX);
  const vote = TEXT_DECODER.decode(
    bytes.subarray(offset + HEADER_OFFSETS.vote, offset + HEADER_OFFSETS.vote + length),
  );
  return {
    term: asTerm(view.getFloat64(HEADER_OFFSETS.term, true)),
    votedFor: vote === '' ? undefined : asMemberId(vote),
    commitIndex: asIndex(view.getFloat64(HEADER_OFFSETS.commitIndex, true)),
  };
}

function toDataView(bytes: Uint8Array, offset = 0): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset + offset, bytes.byteLength - offset);
}
