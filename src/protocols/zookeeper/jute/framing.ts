/**
 * Splits a byte stream into length-prefixed frames, each with a four-byte length. A frame within
 * one chunk is returned as a view of it; a frame that spans chunks is reassembled. An invalid or
 * excessive length stops decoding.
 */
import { assert } from '../../../lib/assert.js';

const NOTHING = new Uint8Array(0);
const LENGTH_BYTES = 4;

export class Frames {
  #bytesMax: number;
  #chunk: Uint8Array = NOTHING;
  #at = 0;
  /** The start of a frame that has not fully arrived. */
  #held: Uint8Array = NOTHING;
  #heldLength = 0;
  #refused: number | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /**
   * The invalid length that stopped decoding, if any. For the first frame, it may be a four-letter
   * word.
   */
  get refusedLength(): number | undefined {
    return this.#refused;
  }

  /** Changes the maximum frame size, starting with the next frame. */
  allow(bytesMax: number): void {
    this.#bytesMax = bytesMax;
  }

  /** Supplies the next chunk. Call it only after `next` has returned undefined. */
  add(chunk: Uint8Array): void {
    assert(this.#at === this.#chunk.length || this.#refused !== undefined, 'the previous chunk still has unread frames');
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** Returns the next frame, or undefined if it is incomplete or its length was rejected. */
  next(): Uint8Array | undefined {
    if (this.#refused !== undefined) return undefined;
    if (this.#heldLength > 0) return this.#nextHeld();
    const start = this.#at + LENGTH_BYTES;
    if (start <= this.#chunk.length) {
      const length = intAt(this.#chunk, this.#at);
      if (this.#refuses(length)) return undefined;
      if (start + length <= this.#chunk.length) {
        this.#at = start + length;
        return this.#chunk.subarray(start, this.#at);
      }
    }
    this.#hold(Number.POSITIVE_INFINITY);
    return undefined;
  }

  #nextHeld(): Uint8Array | undefined {
    this.#hold(LENGTH_BYTES);
    if (this.#heldLength < LENGTH_BYTES) return undefined;
    const length = intAt(this.#held, 0);
    if (this.#refuses(length)) return undefined;
    const end = LENGTH_BYTES + length;
    this.#hold(end);
    if (this.#heldLength < end) return undefined;
    const frame = this.#held.subarray(LENGTH_BYTES, end);
    this.#held = NOTHING;
    this.#heldLength = 0;
    return frame;
  }

  #refuses(length: number): boolean {
    if (length >= 0 && length <= this.#bytesMax) return false;
    this.#refused = length;
    return true;
  }

  /**
   * Copies bytes from the chunk into the partial frame until it has `targetLength` bytes. Memory
   * grows with the bytes received, not with the announced length.
   */
  #hold(wanted: number): void {
    const more = Math.min(wanted - this.#heldLength, this.#chunk.length - this.#at);
    if (more <= 0) return;
    const length = this.#heldLength + more;
    if (length > this.#held.length) {
      const grown = new Uint8Array(2 * length);
      grown.set(this.#held.subarray(0, this.#heldLength));
      this.#held = grown;
    }
    this.#held.set(this.#chunk.subarray(this.#at, this.#at + more), this.#heldLength);
    this.#heldLength = length;
    this.#at += more;
  }
}

function intAt(bytes: Uint8Array, at: number): number {
  return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
}
