/**
 * Framing of the peer link. A frame consists of a four-byte header (the length and a check byte for
 * it), the kind, the payload, and a CRC32 of kind and payload. The TCP checksum misses corruption
 * in memory and middleboxes, and a follower must never apply bytes that the leader did not send. A
 * payload that is too large for one frame is split into fragments, which may be interleaved with
 * complete frames.
 */
import { crc32 } from 'node:zlib';
import { PEER_TEXT_BYTES_MAX } from '../../../common/model/limits.js';
import { PEER_CHUNK_BYTES, PEER_FRAME_BYTES_MAX } from '../limits.js';

const FRAME_KINDS = [
  'hello',
  'messages',
  'fragment',
  'lastFragment',
  'ping',
  'pong',
  /** Flow control acknowledgment: the number of bytes that the sender has read. See `encodeAck`. */
  'ack',
  /** The sender is closing the link. See `encodeEnd`. */
  'end',
  /**
   * Peer authentication frames, exchanged before a link or gRPC call starts. See
   * `transport/peer-auth.ts`.
   */
  'introduction',
  'proof',
] as const;

export type FrameKind = (typeof FRAME_KINDS)[number];

export interface Frame {
  readonly kind: FrameKind;
  /** A view of the receive buffer, not a copy. */
  readonly payload: Uint8Array;
}

/**
 * Connection preface that both sides send before their first frame. It distinguishes links from
 * HTTP/2 clients on the same port, whose preface starts with "P".
 */
export const PREFACE = Buffer.from('Rollcall link\r\n');

const HEADER_BYTES = 4;
const CHECKSUM_BYTES = 4;
const LENGTH_MIN = 1 + CHECKSUM_BYTES;
const LENGTH_MAX = LENGTH_MIN + PEER_CHUNK_BYTES;
const EMPTY = new Uint8Array(0);

export function encodeFrame(kind: FrameKind, parts: readonly Uint8Array[] = [EMPTY]): Buffer {
  let length = LENGTH_MIN;
  for (let i = 0; i < parts.length; i++) length += parts[i]!.length;
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + length);
  writeUint32(bytes, 0, encodeHeader(length));
  bytes[HEADER_BYTES] = FRAME_KINDS.indexOf(kind);
  let offset = HEADER_BYTES + 1;
  for (let i = 0; i < parts.length; i++) {
    bytes.set(parts[i]!, offset);
    offset += parts[i]!.length;
  }
  const body = new Uint8Array(bytes.buffer, bytes.byteOffset + HEADER_BYTES, offset - HEADER_BYTES);
  writeUint32(bytes, offset, crc32(body));
  return bytes;
}

/** Unlike the methods of `Buffer`, these two validate nothing, which takes most of their time. */
function writeUint32(bytes: Uint8Array, offset: number, value: number): void {
  for (let i = 0; i < 4; i++) bytes[offset + i] = value >>> (8 * i);
}

function readUint32(bytes: Uint8Array, offset: number): number {
  let value = 0;
  for (let i = 3; i >= 0; i--) value = 256 * value + bytes[offset + i]!;
  return value;
}

/**
 * Encodes the length with a check byte. A corrupt length must be detected immediately, or the
 * reader would wait for bytes that never arrive.
 */
function encodeHeader(length: number): number {
  const checkByte = (length ^ (length >>> 8) ^ (length >>> 16) ^ 0xa5) & 0xff;
  return (length | (checkByte << 24)) >>> 0;
}

/** Returns the number of bytes that follow the header, or undefined if the header is invalid. */
function readFrameLength(bytes: Uint8Array, offset: number): number | undefined {
  const length = bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16);
  const isIntact = bytes[offset + 3] === encodeHeader(length) >>> 24;
  return isIntact && length >= LENGTH_MIN && length <= LENGTH_MAX ? length : undefined;
}

const FIRST_KIND_OFFSET = PREFACE.length + HEADER_BYTES;

/**
 * Returns the kind of the first frame after the preface, or undefined if it has not arrived yet.
 * Does not validate the rest of the frame.
 */
export function peekFirstFrameKind(firstBytes: Uint8Array): FrameKind | 'unknown' | undefined {
  const kindIndex = firstBytes[FIRST_KIND_OFFSET];
  return kindIndex === undefined ? undefined : (FRAME_KINDS[kindIndex] ?? 'unknown');
}

/**
 * Decodes a frame body (kind, payload and checksum). Returns undefined if it is corrupt or the kind
 * is unknown.
 */
function decodeBody(bytes: Uint8Array): Frame | undefined {
  const checksumOffset = bytes.length - CHECKSUM_BYTES;
  const checksum = readUint32(bytes, checksumOffset);
  const kind = FRAME_KINDS[bytes[0]!];
  if (kind === undefined || crc32(bytes.subarray(0, checksumOffset)) !== checksum) return undefined;
  return { kind, payload: bytes.subarray(1, checksumOffset) };
}

/** Splits a byte stream into frames without copying, except for frames that span several chunks. */
export class FrameReader {
  readonly #onFrame: (frame: Frame) => string | undefined;
  #hasReadPreface = false;
  /** The bytes of an incomplete frame, retained until the rest arrives. */
  #partialFrame: Uint8Array = EMPTY;

  /** `onFrame` returns an error to stop reading, or undefined to continue. */
  constructor(onFrame: (frame: Frame) => string | undefined) {
    this.#onFrame = onFrame;
  }

  get hasPartialFrame(): boolean {
    return this.#partialFrame.length > 0;
  }

  /**
   * Consumes received bytes. Returns an error if the connection must be closed, otherwise
   * undefined.
   */
  push(chunk: Uint8Array): string | undefined {
    const bytes = asUint8Array(
      this.#partialFrame.length === 0 ? chunk : Buffer.concat([this.#partialFrame, chunk]),
    );
    if (!this.#hasReadPreface && !isPreface(bytes))
      return 'the other side does not use the Rollcall peer protocol';
    let offset = this.#hasReadPreface ? 0 : PREFACE.length;
    this.#hasReadPreface ||= bytes.length >= offset;
    while (bytes.length >= offset + HEADER_BYTES) {
      const length = readFrameLength(bytes, offset);
      const frameEnd = offset + HEADER_BYTES + (length ?? 0);
      if (frameEnd > bytes.length) break;
      const frame = length && decodeBody(bytes.subarray(offset + HEADER_BYTES, frameEnd));
      if (!frame) return 'a frame was corrupted in transit';
      const error = this.#onFrame(frame);
      if (error !== undefined) return error;
      offset = frameEnd;
    }
    if (!this.#hasReadPreface) this.#partialFrame = bytes;
    // Copy the remainder, because a view would retain the entire chunk.
    else this.#partialFrame = offset === bytes.length ? EMPTY : bytes.slice(offset);
    return undefined;
  }
}

/** Returns whether `bytes` starts with the preface, or is a prefix of it. */
function isPreface(bytes: Uint8Array): boolean {
  return PREFACE.subarray(0, bytes.length).equals(bytes.subarray(0, PREFACE.length));
}

/**
 * Returns a plain Uint8Array view of the bytes. `Buffer.slice` does not copy, but consumers rely on
 * `slice` making a copy.
 */
export function asUint8Array(chunk: Uint8Array): Uint8Array {
  return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length);
}

/** Size of the acknowledged byte count. 48 bits last for centuries of traffic. */
const COUNT_BYTES = 6;

export function encodeAck(bytes: number): Buffer {
  const count = Buffer.allocUnsafe(COUNT_BYTES);
  count.writeUIntLE(bytes, 0, COUNT_BYTES);
  return encodeFrame('ack', [count]);
}

/** Decodes the acknowledged byte count. Returns 0 if the payload is malformed. */
export function decodeAck(payload: Uint8Array): number {
  if (payload.length !== COUNT_BYTES) return 0;
  return Buffer.from(payload).readUIntLE(0, COUNT_BYTES);
}

/** The reason why a link is closed. `isRefused` means that redialing soon will not help. */
export interface CloseReason {
  readonly reason: string;
  readonly isRefused: boolean;
}

export function encodeEnd({ reason, isRefused }: CloseReason): Buffer {
  return encodeFrame('end', [Buffer.of(isRefused ? 1 : 0), Buffer.from(reason)]);
}

/**
 * Decodes an `end` frame. The reason is truncated, because it is logged and may come from an
 * untrusted peer.
 */
export function decodeEnd(payload: Uint8Array): CloseReason {
  const reason = Buffer.from(payload.subarray(1, 1 + PEER_TEXT_BYTES_MAX)).toString();
  return { reason, isRefused: payload[0] === 1 };
}

/**
 * Reassembles a fragmented payload. Invariant: memory use stays within PEER_FRAME_BYTES_MAX,
 * however small the fragments are.
 */
export class FragmentReassembler {
  /**
   * Fragments are copied here, because each one is a view that would retain its entire receive
   * buffer.
   */
  #buffer = EMPTY;
  #length = 0;

  get hasPartialPayload(): boolean {
    return this.#length > 0;
  }

  /**
   * Appends a fragment. Returns the complete payload after the last fragment, undefined before
   * that, and 'tooLong' if the stream must be closed.
   */
  push(fragment: Uint8Array, isLast: boolean): Uint8Array | 'tooLong' | undefined {
    const length = this.#length + fragment.length;
    if (length > PEER_FRAME_BYTES_MAX) return 'tooLong';
    if (length > this.#buffer.length) this.#grow(length);
    this.#buffer.set(fragment, this.#length);
    this.#length = isLast ? 0 : length;
    return isLast ? this.#buffer.slice(0, length) : undefined;
  }

  #grow(length: number): void {
    const largerBuffer = new Uint8Array(Math.min(2 * length, PEER_FRAME_BYTES_MAX));
    largerBuffer.set(this.#buffer.subarray(0, this.#length));
    this.#buffer = largerBuffer;
  }
}
