/**
 * Scans one log segment and classifies it as intact, torn or corrupt. Performs no I/O. A torn
 * segment ends in a write that was never acknowledged: the file is shorter than the frame, or a
 * sector of the frame was never written. Any other invalid frame, or one followed by a valid frame,
 * is corruption, because each frame is written only after the previous one is durable.
 */
import type { HardState } from '../../../common/model/raft-log.js';
import {
  FRAME_HEADER_BYTES,
  type FrameHeader,
  frameBytes,
  hasZeroSector,
  isZeroFilled,
  type LogOwner,
  PREAMBLE_SEED,
  readHeader,
  readPayload,
  SECTOR_BYTES,
  type SegmentTail,
} from './segment.js';
import { decodeOperations, type Operation, type Preamble } from './wal-operations.js';

export type ScanVerdict =
  | { readonly type: 'intact' }
  | { readonly type: 'torn'; readonly cutBytes: number }
  | { readonly type: 'damaged'; readonly reason: string };

export interface ScanResult {
  /** The segment's preamble, or `undefined` if even the first frame is incomplete. */
  readonly preamble: Preamble | undefined;
  /**
   * Checksum of the last frame of the previous log segment, as recorded in this segment's first
   * frame. It chains the segments together.
   */
  readonly previous: number;
  readonly operations: readonly Operation[];
  readonly hardState: HardState | undefined;
  readonly sealed: boolean;
  /**
   * The position at which the segment's valid data ends and appending can resume. Its `previous`
   * checksum ignores an end-of-segment (seal) frame, which is not part of the checksum chain.
   */
  readonly tail: SegmentTail;
  readonly lastFrame: { readonly offset: number; readonly bytes: number };
  readonly verdict: ScanVerdict;
}

export interface ScanExpectation {
  readonly owner: LogOwner;
  readonly number: number;
}

export function scanSegment(bytes: Uint8Array, expectation: ScanExpectation): ScanResult {
  return new SegmentScanner(bytes, expectation).scan();
}

/**
 * Returns the newest Raft hard state (term and vote) in a log segment, even if the segment is
 * corrupt. `intact` is true if no newer vote can have been lost, which requires that only zeros
 * follow that frame, and that it is not an end-of-segment (seal) frame, which would mean that a
 * newer segment exists.
 */
export function salvageHardState(
  bytes: Uint8Array,
): { readonly hardState: HardState; readonly intact: boolean } | undefined {
  const seed = tryReadSeed(bytes);
  if (seed === undefined) return undefined;
  let newestFrame: { header: FrameHeader; intact: boolean } | undefined;
  for (let offset = 0; offset < bytes.length; offset += SECTOR_BYTES) {
    const frameSeed = offset === 0 ? PREAMBLE_SEED : seed;
    const header = readHeader(bytes, offset, frameSeed);
    if (header === 'fill') continue;
    const isNewest =
      typeof header === 'object' && header.number >= (newestFrame?.header.number ?? 0);
    if (isNewest) newestFrame = { header, intact: !isSeal(bytes, { offset, header }, frameSeed) };
    else if (newestFrame !== undefined) newestFrame.intact = false;
    if (isNewest) offset += frameBytes(header.payloadBytes) - SECTOR_BYTES;
  }
  return newestFrame && { hardState: newestFrame.header.hardState, intact: newestFrame.intact };
}

function isSeal(
  bytes: Uint8Array,
  frame: { readonly offset: number; readonly header: FrameHeader },
  seed: number,
): boolean {
  const payload = readPayload(bytes, frame, seed);
  return payload !== undefined && decodeOperations(payload)?.[0]?.type === 'seal';
}

function tryReadSeed(bytes: Uint8Array): number | undefined {
  const header = readHeader(bytes, 0, PREAMBLE_SEED);
  if (typeof header !== 'object') return undefined;
  const payload = readPayload(bytes, { offset: 0, header }, PREAMBLE_SEED);
  const firstOperation = payload === undefined ? undefined : decodeOperations(payload)?.[0];
  return firstOperation?.type === 'preamble' ? firstOperation.preamble.seed : undefined;
}

class SegmentScanner {
  readonly #bytes: Uint8Array;
  readonly #expected: ScanExpectation;
  readonly #operations: Operation[] = [];
  #preamble: Preamble | undefined;
  #hardState: HardState | undefined;
  #previousSegmentChecksum = 0;
  #previousChecksum = 0;
  #frameNumber = 0;
  #offset = 0;
  #lastFrame = { offset: 0, bytes: 0 };
  #sealed = false;

  constructor(bytes: Uint8Array, expectation: ScanExpectation) {
    this.#bytes = bytes;
    this.#expected = expectation;
  }

  scan(): ScanResult {
    let verdict: ScanVerdict | undefined;
    while (verdict === undefined) verdict = this.#readFrame();
    return {
      preamble: this.#preamble,
      previous: this.#previousSegmentChecksum,
      operations: this.#operations,
      hardState: this.#hardState,
      sealed: this.#sealed,
      tail: this.#buildTail(),
      lastFrame: this.#lastFrame,
      verdict,
    };
  }

  get #seed(): number {
    return this.#preamble?.seed ?? PREAMBLE_SEED;
  }

  #buildTail(): SegmentTail {
    return {
      number: this.#expected.number,
      seed: this.#seed,
      previous: this.#previousChecksum,
      frameNumber: this.#frameNumber,
      end: this.#offset,
      fileBytes: this.#bytes.length,
    };
  }

  /**
   * Reads the next frame. Returns `undefined` if it is valid, or else the verdict that ends the
   * scan.
   */
  #readFrame(): ScanVerdict | undefined {
    const header = readHeader(this.#bytes, this.#offset, this.#seed);
    if (header === 'fill') return this.#classifyZeroSector();
    if (header === 'short') return this.#tornVerdict();
    if (header === 'bad') return damagedVerdict(`no valid frame header at offset ${this.#offset}`);
    const payload = readPayload(this.#bytes, { offset: this.#offset, header }, this.#seed);
    if (payload === undefined) return this.#classifyBadPayload(header);
    return this.#acceptFrame(header, payload);
  }

  #acceptFrame(header: FrameHeader, payload: Uint8Array): ScanVerdict | undefined {
    const operations = decodeOperations(payload);
    if (operations === undefined)
      return damagedVerdict(`unreadable frame at offset ${this.#offset}`);
    const error = this.#validateFramePosition(header, operations);
    if (error !== undefined) return damagedVerdict(`${error} at offset ${this.#offset}`);
    if (operations[0]?.type === 'seal') this.#sealed = true;
    else this.#previousChecksum = header.checksum;
    this.#operations.push(...operations);
    this.#hardState = header.hardState;
    this.#frameNumber++;
    this.#lastFrame = { offset: this.#offset, bytes: frameBytes(header.payloadBytes) };
    this.#offset += this.#lastFrame.bytes;
    return undefined;
  }

  #validateFramePosition(
    header: FrameHeader,
    operations: readonly Operation[],
  ): string | undefined {
    if (this.#sealed) return 'frame after the seal';
    if (header.number !== this.#frameNumber) return `frame ${header.number} out of order`;
    if (this.#frameNumber === 0) return this.#acceptPreamble(header, operations[0]);
    if (header.previous !== this.#previousChecksum)
      return 'frame does not continue the previous frame';
    return undefined;
  }

  #acceptPreamble(header: FrameHeader, firstOperation: Operation | undefined): string | undefined {
    if (firstOperation?.type !== 'preamble') return 'segment without preamble';
    const { preamble } = firstOperation;
    const { owner, number } = this.#expected;
    if (preamble.clusterId !== owner.clusterId) return 'segment of another cluster';
    if (preamble.memberId !== owner.memberId) return 'segment of another member';
    if (preamble.number !== number) return 'segment number does not match the file name';
    this.#preamble = preamble;
    this.#previousSegmentChecksum = header.previous;
    return undefined;
  }

  /**
   * Classifies the segment when a zero-filled sector is found where a frame should start. This is
   * the normal end of the log, unless a valid frame follows, which means corruption.
   */
  #classifyZeroSector(): ScanVerdict {
    if (this.#hasFrameFrom(this.#offset + SECTOR_BYTES)) {
      return damagedVerdict(`frame missing at offset ${this.#offset}`);
    }
    return isZeroFilled(this.#bytes, this.#offset, this.#bytes.length)
      ? { type: 'intact' }
      : this.#tornVerdict();
  }

  #classifyBadPayload(header: FrameHeader): ScanVerdict {
    const end = this.#offset + frameBytes(header.payloadBytes);
    if (this.#hasFrameFrom(end)) return damagedVerdict(`wrong checksum at offset ${this.#offset}`);
    const isTruncated = end > this.#bytes.length;
    if (isTruncated || hasZeroSector(this.#bytes, this.#offset, end)) return this.#tornVerdict();
    return damagedVerdict(`wrong checksum at offset ${this.#offset}`);
  }

  #tornVerdict(): ScanVerdict {
    return { type: 'torn', cutBytes: lengthWithoutTrailingZeros(this.#bytes) - this.#offset };
  }

  /**
   * Returns true if the expected frame, or a later one, has a valid header at or after offset
   * `start`.
   */
  #hasFrameFrom(start: number): boolean {
    if (this.#preamble === undefined) return false;
    for (
      let position = start;
      position + FRAME_HEADER_BYTES <= this.#bytes.length;
      position += SECTOR_BYTES
    ) {
      const header = readHeader(this.#bytes, position, this.#seed);
      if (typeof header === 'object' && header.number >= this.#frameNumber) return true;
    }
    return false;
  }
}

function damagedVerdict(reason: string): ScanVerdict {
  return { type: 'damaged', reason };
}

function lengthWithoutTrailingZeros(bytes: Uint8Array): number {
  let end = bytes.length;
  while (end > 0 && bytes[end - 1] === 0) end--;
  return end;
}
