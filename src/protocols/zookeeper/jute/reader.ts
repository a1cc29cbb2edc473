/**
 * Jute's primitives, read from one frame. Reading never throws: what does not fit makes the reader spoiled and
 * reads as nothing, and whoever decodes asks once, at the end. Nothing is allocated that the frame's own length
 * does not justify. Bytes are views on the frame.
 */

const TWO_32 = 0x1_0000_0000;
const NOTHING = new Uint8Array(0);
/** Below this length a loop over characters beats the call into the engine's decoder. */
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

  /** What was read is not what it should be. */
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

  /** Cut to what a number holds exactly. */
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

  /** undefined: null. */
  maybeBytes(): Uint8Array | undefined {
    const length = this.#length();
    if (length < 0) return undefined;
    if (length === 0) return NOTHING;
    const at = this.#advance(length);
    if (at < 0) return NOTHING;
    // None of Node's own, whose `slice` does not copy.
    return new Uint8Array(this.#bytes.buffer, this.#bytes.byteOffset + at, length);
  }

  /** Where ZooKeeper does not take null. */
  text(): string {
    const text = this.maybeText();
    if (text === undefined) this.#isSpoiled = true;
    return text ?? '';
  }

  /**
   * undefined: null, which kazoo writes for an empty text too. As Java reads: what is not UTF-8 becomes U+FFFD,
   * which no path may hold.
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

  /** Of a vector whose parts take four bytes at least. −1: it is null; below that it is empty, as in Java. */
  count(): number {
    const count = this.int();
    if (count * 4 <= this.remaining) return count < -1 ? 0 : count;
    this.#isSpoiled = true;
    return 0;
  }

  /** −1: null. */
  #length(): number {
    const length = this.int();
    if (length >= -1) return length;
    this.#isSpoiled = true;
    return 0;
  }

  /** Where the next `length` bytes begin; −1 when they are not there. */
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
