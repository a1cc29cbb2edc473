/**
 * Splits a byte stream into length-prefixed frames, each with a four-byte length. A frame within
 * one chunk is returned as a view of it; a frame that spans chunks is reassembled. An invalid or
 * excessive length stops decoding.
 */
import { assert } from '../../../common/lib/assert.js';

const EMPTY = new Uint8Array(0);
const LENGTH_BYTES = 4;

export class FrameDecoder {
  #bytesMax: number;
  #chunk: Uint8Array = EMPTY;
  #offset = 0;
  /** The start of a frame that has not fully arrived. */
  #partial: Uint8Array = EMPTY;
  #partialLength = 0;
  #rejectedLength: number | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * The invalid length that stopped decoding, if any. For the first frame, it may be a four-letter
   * word.
   */
  get rejectedLength(): number | undefined {
    return this.#rejectedLength;
  }

  /** Memory of the frame that has not fully arrived. */
  get bufferedBytes(): number {
    return this.#partial.length;
  }

  /** Changes the maximum frame size, starting with the next frame. */
  setMaxFrameBytes(bytesMax: number): void {
    this.#bytesMax = bytesMax;
  }

  /** Supplies the next chunk. Call it only after `next` has returned undefined. */
  add(chunk: Uint8Array): void {
    assert(
      this.#offset === this.#chunk.length || this.#rejectedLength !== undefined,
      'the previous chunk still has unread frames',
    );
    this.#chunk = chunk;
    this.#offset = 0;
  }

  /** Returns the next frame, or undefined if it is incomplete or its length was rejected. */
  next(): Uint8Array | undefined {
    if (this.#rejectedLength !== undefined) return undefined;
    if (this.#partialLength > 0) return this.#completePartial();
    const start = this.#offset + LENGTH_BYTES;
    if (start <= this.#chunk.length) {
      const length = readInt32(this.#chunk, this.#offset);
      if (this.#rejectIfInvalid(length)) return undefined;
      if (start + length <= this.#chunk.length) {
        this.#offset = start + length;
        return this.#chunk.subarray(start, this.#offset);
      }
    }
    this.#bufferUpTo(Number.POSITIVE_INFINITY);
    return undefined;
  }

  #completePartial(): Uint8Array | undefined {
    this.#bufferUpTo(LENGTH_BYTES);
    if (this.#partialLength < LENGTH_BYTES) return undefined;
    const length = readInt32(this.#partial, 0);
    if (this.#rejectIfInvalid(length)) return undefined;
    const frameEnd = LENGTH_BYTES + length;
    this.#bufferUpTo(frameEnd);
    if (this.#partialLength < frameEnd) return undefined;
    const frame = this.#partial.subarray(LENGTH_BYTES, frameEnd);
    this.#partial = EMPTY;
    this.#partialLength = 0;
    return frame;
  }

  #rejectIfInvalid(length: number): boolean {
    if (length >= 0 && length <= this.#bytesMax) return false;
    this.#rejectedLength = length;
    return true;
  }

  /**
   * Copies bytes from the chunk into the partial frame until it has `targetLength` bytes. Memory
   * grows with the bytes received, not with the announced length.
   */
  #bufferUpTo(targetLength: number): void {
    const byteCount = Math.min(
      targetLength - this.#partialLength,
      this.#chunk.length - this.#offset,
    );
    if (byteCount <= 0) return;
    const length = this.#partialLength + byteCount;
    if (length > this.#partial.length) {
      const largerBuffer = new Uint8Array(2 * length);
      largerBuffer.set(this.#partial.subarray(0, this.#partialLength));
      this.#partial = largerBuffer;
    }
    this.#partial.set(
      this.#chunk.subarray(this.#offset, this.#offset + byteCount),
      this.#partialLength,
    );
    this.#partialLength = length;
    this.#offset += byteCount;
  }
}

function readInt32(bytes: Uint8Array, offset: number): number {
  return (
    (bytes[offset]! << 24) |
    (bytes[offset + 1]! << 16) |
    (bytes[offset + 2]! << 8) |
    bytes[offset + 3]!
  );
}
