/**
 * Reads Jute primitives from one frame. Reading never throws: invalid data marks the reader as
 * invalid and yields an empty value, and the decoder checks once at the end. Allocations are
 * bounded by the frame's length, and byte arrays are views of the frame.
 */

const TWO_32 = 0x1_0000_0000;
const EMPTY = new Uint8Array(0);
/** Up to this length, decoding a string with a loop is faster than calling the native decoder. */
const SHORT_STRING_BYTES = 8;

export class JuteReader {
  readonly #bytes: Buffer;
  #offset = 0;
  #isInvalid = false;

  constructor(bytes: Uint8Array) {
    this.#bytes = Buffer.isBuffer(bytes)
      ? bytes
      : Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  }

  get isInvalid(): boolean {
    return this.#isInvalid;
  }

  /** Marks the frame as invalid, for a value that the caller finds unacceptable. */
  markInvalid(): void {
    this.#isInvalid = true;
  }

  get remaining(): number {
    return this.#bytes.length - this.#offset;
  }

  int(): number {
    const offset = this.#advance(4);
    if (offset < 0) return 0;
    const bytes = this.#bytes;
    return (
      (bytes[offset]! << 24) |
      (bytes[offset + 1]! << 16) |
      (bytes[offset + 2]! << 8) |
      bytes[offset + 3]!
    );
  }

  /** Reads a 64-bit integer, clamped to the safe integer range. */
  long(): number {
    const high = this.int();
    const value = high * TWO_32 + (this.int() >>> 0);
    return Math.max(Number.MIN_SAFE_INTEGER, Math.min(value, Number.MAX_SAFE_INTEGER));
  }

  flag(): boolean {
    const offset = this.#advance(1);
    return offset >= 0 && this.#bytes[offset] !== 0;
  }

  bytes(): Uint8Array {
    return this.maybeBytes() ?? EMPTY;
  }

  /** Reads a byte array. Returns undefined for null. */
  maybeBytes(): Uint8Array | undefined {
    const length = this.#length();
    if (length < 0) return undefined;
    if (length === 0) return EMPTY;
    const offset = this.#advance(length);
    if (offset < 0) return EMPTY;
    // Return a plain Uint8Array rather than a Buffer, whose `slice` does not copy.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + offset, length);
  }

  /** Reads a string for a field in which ZooKeeper does not accept null. */
  text(): string {
    const text = this.maybeText();
    if (text === undefined) this.#isInvalid = true;
    return text ?? '';
  }

  /**
   * Reads a string. Returns undefined for null, which kazoo also sends for an empty string. As in
   * Java, invalid UTF-8 becomes U+FFFD, which is not allowed in paths.
   */
  maybeText(): string | undefined {
    const length = this.#length();
    if (length < 0) return undefined;
    const offset = this.#advance(length);
    if (offset < 0) return '';
    const endOffset = offset + length;
    if (length > SHORT_STRING_BYTES) return this.#bytes.toString('utf8', offset, endOffset);
    let text = '';
    for (let i = offset; i < endOffset; i++) {
      const code = this.#bytes[i]!;
      if (code >= 0x80) return this.#bytes.toString('utf8', offset, endOffset);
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
    this.#isInvalid = true;
    return 0;
  }

  /** Reads a length prefix. −1 means null. */
  #length(): number {
    const length = this.int();
    if (length >= -1) return length;
    this.#isInvalid = true;
    return 0;
  }

  /** Consumes `length` bytes and returns their offset, or −1 if the frame is too short. */
  #advance(length: number): number {
    const offset = this.#offset;
    if (length > this.#bytes.length - offset) {
      this.#isInvalid = true;
      return -1;
    }
    this.#offset = offset + length;
    return offset;
  }
}
