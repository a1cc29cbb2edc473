/**
 * Reads Jute primitives from one frame. Reading never throws: invalid data marks the reader as
 * invalid and yields an empty value, and the decoder checks once at the end. Allocations are
 * bounded by the frame's length, and byte arrays are views of the frame.
 */

const TWO_32 = 0x1_0000_0000;
const NOTHING = new Uint8Array(0);
/** Up to this length, decoding a string with a loop is faster than calling the native decoder. */
const SHORT_TEXT = 8;

export class JuteReader {
  readonly #bytes: Buffer;
  #at = 0;
  #isSpoiled = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get isSpoiled(): boolean {
    return this.#isSpoiled;
  }

  /** Marks the frame as invalid, for a value that the caller finds unacceptable. */
  spoil(): void {
    this.#isSpoiled = true;
  }

  get remaining(): number {
    return this.#bytes.length - this.#at;
  }

  int(): number {
    const at = this.#advance(4);
    if (at < 0) return 0;
    const bytes = this.#bytes;
    return (bytes[at]! << 24) | (bytes[at + 1]! << 16) | (bytes[at + 2]! << 8) | bytes[at + 3]!;
  }

  /** Reads a 64-bit integer, clamped to the safe integer range. */
  long(): number {
    const high = this.int();
    const value = high * TWO_32 + (this.int() >>> 0);
    if (value > Number.MAX_SAFE_INTEGER) return Number.MAX_SAFE_INTEGER;
    return value < Number.MIN_SAFE_INTEGER ? Number.MIN_SAFE_INTEGER : value;
  }

  flag(): boolean {
    const at = this.#advance(1);
    return at >= 0 && this.#bytes[at] !== 0;
  }

  bytes(): Uint8Array {
    return this.maybeBytes() ?? NOTHING;
  }

  /** Reads a byte array. Returns undefined for null. */
  maybeBytes(): Uint8Array | undefined {
    const length = this.#length();
    if (length < 0) return undefined;
    if (length === 0) return NOTHING;
    const at = this.#advance(length);
    if (at < 0) return NOTHING;
    // Return a plain Uint8Array rather than a Buffer, whose `slice` does not copy.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, length);
  }

  /** Reads a string for a field in which ZooKeeper does not accept null. */
  text(): string {
    const text = this.maybeText();
    if (text === undefined) this.#isSpoiled = true;
    return text ?? '';
  }

  /**
   * Reads a string. Returns undefined for null, which kazoo also sends for an empty string. As in
   * Java, invalid UTF-8 becomes U+FFFD, which is not allowed in paths.
   */
  maybeText(): string | undefined {
    const length = this.#length();
    if (length < 0) return undefined;
    const at = this.#advance(length);
    if (at < 0) return '';
    const end = at + length;
    if (length > SHORT_TEXT) return this.#bytes.toString('utf8', at, end);
    let text = '';
    for (let i = at; i < end; i++) {
      const code = this.#bytes[i]!;
      if (code >= 0x80) return this.#bytes.toString('utf8', at, end);
      text += String.fromCharCode(code);
    }
    return text;
  }

  /**
   * Reads the length of a vector whose elements take at least four bytes each. −1 means null; lower
   * values mean empty, as in Java.
   */
  count(): number {
    const count = this.int();
    if (count * 4 <= this.remaining) return count < -1 ? 0 : count;
    this.#isSpoiled = true;
    return 0;
  }

  /** Reads a length prefix. −1 means null. */
  #length(): number {
    const length = this.int();
    if (length >= -1) return length;
    this.#isSpoiled = true;
    return 0;
  }

  /** Consumes `length` bytes and returns their offset, or −1 if the frame is too short. */
  #advance(length: number): number {
    const at = this.#at;
    if (length > this.#bytes.length - at) {
      this.#isSpoiled = true;
      return -1;
    }
    this.#at = at + length;
    return at;
  }
}
