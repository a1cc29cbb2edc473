/**
 * Frames of the link between two members, one after another on a connection: a head of four bytes (how much follows,
 * and a check of that number), the kind, the payload, and a CRC32 of kind and payload. TCP's own sum misses what memory
 * and middleboxes do, and a follower must not apply a byte that the leader never sent. A payload too long for one frame
 * travels as pieces, between which whole frames may pass.
 */
import { crc32 } from 'node:zlib';
import { PEER_CHUNK_BYTES, PEER_FRAME_BYTES_MAX, PEER_TEXT_BYTES_MAX } from '../../model/limits.js';

const KINDS = [
  'hello',
  'messages',
  'piece',
  'lastPiece',
  'ping',
  'pong',
  /** How much the sender has read: `encodeTaken`. */
  'taken',
  /** The sender ends the link: `encodeEnd`. */
  'end',
  /** Before a link or a call, where members prove themselves: `proof/`. */
  'introduction',
  'proof',
] as const;

export type FrameKind = (typeof KINDS)[number];

export interface Frame {
  readonly kind: FrameKind;
  /** A view on what arrived. */
  readonly payload: Uint8Array;
}

/** What both sides send before their first frame. HTTP/2 clients, which come to the same port, begin with a P. */
export const PREFACE = Buffer.from('Rollcall link\r\n');

const HEAD_BYTES = 4;
const SUM_BYTES = 4;
const LENGTH_MIN = 1 + SUM_BYTES;
const LENGTH_MAX = LENGTH_MIN + PEER_CHUNK_BYTES;
const EMPTY = new Uint8Array(0);

export function encodeFrame(kind: FrameKind, parts: readonly Uint8Array[] = [EMPTY]): Buffer {
  let length = LENGTH_MIN;
  for (const part of parts) length += part.length;
  const bytes = Buffer.allocUnsafe(HEAD_BYTES + length);
  bytes.writeUInt32LE(headOf(length), 0);
  bytes[HEAD_BYTES] = KINDS.indexOf(kind);
  let offset = HEAD_BYTES + 1;
  for (const part of parts) {
    bytes.set(part, offset);
    offset += part.length;
  }
  bytes.writeUInt32LE(crc32(bytes.subarray(HEAD_BYTES, offset)), offset);
  return bytes;
}

/** Damage to a length must show at once: a reader would wait for bytes that never come. */
function headOf(length: number): number {
  const check = (length ^ (length >>> 8) ^ (length >>> 16) ^ 0xa5) & 0xff;
  return (length | (check << 24)) >>> 0;
}

/** Bytes after the head; undefined: no sender would write that. */
function lengthAt(bytes: Uint8Array, offset: number): number | undefined {
  const length = bytes[offset]! | (bytes[offset + 1]! << 8) | (bytes[offset + 2]! << 16);
  const isWhole = bytes[offset + 3] === headOf(length) >>> 24;
  return isWhole && length >= LENGTH_MIN && length <= LENGTH_MAX ? length : undefined;
}

const FIRST_KIND_AT = PREFACE.length + HEAD_BYTES;

/** Of the first frame after the preface; undefined while that has not come. Says nothing of the rest. */
export function firstKindOf(beginning: Uint8Array): FrameKind | 'unknown' | undefined {
  const place = beginning[FIRST_KIND_AT];
  return place === undefined ? undefined : (KINDS[place] ?? 'unknown');
}

/** `bytes`: kind, payload and sum. `undefined` when they are damaged or of no known kind. */
function decodeBody(bytes: Uint8Array): Frame | undefined {
  const end = bytes.length - SUM_BYTES;
  const sum = new DataView(bytes.buffer, bytes.byteOffset + end, SUM_BYTES).getUint32(0, true);
  const kind = KINDS[bytes[0]!];
  if (kind === undefined || crc32(bytes.subarray(0, end)) !== sum) return undefined;
  return { kind, payload: bytes.subarray(1, end) };
}

/** Cuts what a connection brings into frames, in place: only one that came in parts is copied. */
export class FrameReader {
  readonly #take: (frame: Frame) => string | undefined;
  #isGreeted = false;
  /** The beginning of a frame: shorter than one. */
  #rest: Uint8Array = EMPTY;

  /** `take` answers why no more may be read, or undefined. */
  constructor(take: (frame: Frame) => string | undefined) {
    this.#take = take;
  }

  /** Why the connection must end, or undefined. */
  push(chunk: Uint8Array): string | undefined {
    const bytes = plain(this.#rest.length === 0 ? chunk : Buffer.concat([this.#rest, chunk]));
    if (!this.#isGreeted && !isPreface(bytes)) return 'it does not speak as a member';
    let offset = this.#isGreeted ? 0 : PREFACE.length;
    this.#isGreeted ||= bytes.length >= offset;
    while (bytes.length >= offset + HEAD_BYTES) {
      const length = lengthAt(bytes, offset);
      const end = offset + HEAD_BYTES + (length ?? 0);
      if (end > bytes.length) break;
      const frame = length && decodeBody(bytes.subarray(offset + HEAD_BYTES, end));
      if (!frame) return 'a frame was damaged on the way';
      const problem = this.#take(frame);
      if (problem !== undefined) return problem;
      offset = end;
    }
    // A copy: a view would hold all that it came with.
    this.#rest = this.#isGreeted ? bytes.slice(offset) : bytes;
    return undefined;
  }
}

/** Or the beginning of it. */
function isPreface(bytes: Uint8Array): boolean {
  return PREFACE.subarray(0, bytes.length).equals(bytes.subarray(0, PREFACE.length));
}

/** A Buffer's `slice` is a view: whoever copies what is handed on must get a copy. */
export function plain(chunk: Uint8Array): Uint8Array {
  return new Uint8Array(chunk.buffer, chunk.byteOffset, chunk.length);
}

/** A count of bytes fits into six for centuries. */
const COUNT_BYTES = 6;

export function encodeTaken(bytes: number): Buffer {
  const count = Buffer.allocUnsafe(COUNT_BYTES);
  count.writeUIntLE(bytes, 0, COUNT_BYTES);
  return encodeFrame('taken', [count]);
}

/** 0, where the other side wrote none. */
export function decodeTaken(payload: Uint8Array): number {
  if (payload.length !== COUNT_BYTES) return 0;
  return Buffer.from(payload).readUIntLE(0, COUNT_BYTES);
}

/** Why a link ends; `isRefused`: dialing again soon will not help. */
export interface EndWord {
  readonly reason: string;
  readonly isRefused: boolean;
}

export function encodeEnd({ reason, isRefused }: EndWord): Buffer {
  return encodeFrame('end', [Buffer.of(isRefused ? 1 : 0), Buffer.from(reason)]);
}

/** Whatever the other side wrote: it comes into the log, and anybody may write there. */
export function decodeEnd(payload: Uint8Array): EndWord {
  const reason = Buffer.from(payload.subarray(1, 1 + PEER_TEXT_BYTES_MAX)).toString();
  return { reason, isRefused: payload[0] === 1 };
}

/** Puts pieces together. Invariant: what is held stays below PEER_FRAME_BYTES_MAX, however small they are. */
export class PieceJoiner {
  /** Copies: a piece is a view, and would hold whatever it came with. */
  #held = EMPTY;
  #length = 0;

  /** The whole payload once its last piece is here; `undefined` before; 'tooLong' ends the stream. */
  push(piece: Uint8Array, last: boolean): Uint8Array | 'tooLong' | undefined {
    const length = this.#length + piece.length;
    if (length > PEER_FRAME_BYTES_MAX) return 'tooLong';
    if (length > this.#held.length) this.#grow(length);
    this.#held.set(piece, this.#length);
    this.#length = last ? 0 : length;
    return last ? this.#held.slice(0, length) : undefined;
  }

  #grow(length: number): void {
    const grown = new Uint8Array(Math.min(2 * length, PEER_FRAME_BYTES_MAX));
    grown.set(this.#held.subarray(0, this.#length));
    this.#held = grown;
  }
}
