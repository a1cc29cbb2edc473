/**
 * Cuts what a socket delivers into frames: four bytes of length, then as many. A frame that lies in one chunk is
 * a view on it; what is cut in two is put together once. A length that no client means ends the reading.
 */
import { assert } from '../../../lib/assert.js';

const NOTHING = new Uint8Array(0);
const LENGTH_BYTES = 4;

export class Frames {
  #bytesMax: number;
  #chunk: Uint8Array = NOTHING;
  #at = 0;
  /** The beginning of a frame whose end has not come. */
  #held: Uint8Array = NOTHING;
  #heldLength = 0;
  #refused: number | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The length that was refused, after which there are no more frames. Of the first frame it may be a word. */
  get refusedLength(): number | undefined {
    return this.#refused;
  }

  /** From the next one on they may be so long. */
  allow(bytesMax: number): void {
    this.#bytesMax = bytesMax;
  }

  /** After `next` has answered undefined. */
  add(chunk: Uint8Array): void {
    assert(this.#at === this.#chunk.length || this.#refused !== undefined, 'frames were left');
    this.#chunk = chunk;
    this.#at = 0;
  }

  /** undefined: the rest has not come yet, or a length was refused. */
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

  /** Moves bytes of the chunk to the held ones until there are `wanted`. Memory grows with what came, not with what was announced. */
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
