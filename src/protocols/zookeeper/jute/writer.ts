/**
 * Writes Jute primitives into one growing buffer, frame after frame. Bytes that have been taken are
 * never overwritten: later frames are appended after them, in the same slab while it has space.
 */

const TWO_32 = 0x1_0000_0000;
/** The length prefix that encodes null. */
const NULL = -1;
/**
 * The slab size. One slab holds the responses of many event-loop iterations, and a slow socket
 * retains all of it for a few bytes.
 */
const SLAB_BYTES = 32 * 1024;
/** Up to this length, encoding a string with a loop is faster than calling the native encoder. */
const SHORT_TEXT = 24;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const UTF8_BYTES_MAX = 3;
/** Smaller chunks are copied, which costs less than a separate socket write. */
const LENT_BYTES_MIN = 4 * 1024;

interface Lent {
  readonly bytes: Uint8Array;
  /** The position in the writer's own buffer at which the chunk is inserted. */
  at: number;
}

export class JuteWriter {
  /** The number of completed frames that have not been taken yet. */
  frames = 0;
  #bytes = Buffer.alloc(0);
  /**
   * The offset of the first byte not taken yet. `#frameStart` is the offset of the current frame.
   */
  #start = 0;
  #frame = 0;
  #length = 0;
  /**
   * Chunks added without copying and not taken yet. `#borrowedBytesInFrame` is their size within
   * the current frame.
   */
  #lent: Lent[] = [];
  #lentLength = 0;

  /**
   * Returns and clears the frames written since the last call, with borrowed chunks inserted at
   * their positions.
   */
  takeAll(): readonly Uint8Array[] {
    const lent = this.#lent;
    if (lent.length === 0) return this.#length === this.#start ? [] : [this.take()];
    const pieces: Uint8Array[] = [];
    this.#lent = [];
    for (const { bytes, at } of lent) {
      if (at > this.#start) pieces.push(this.#bytes.subarray(this.#start, at));
      this.#start = at;
      pieces.push(bytes);
    }
    if (this.#length > this.#start) pieces.push(this.take());
    this.frames = 0;
    return pieces;
  }

  /**
   * Like `takeAll`, but returns one buffer for a single write. Valid only if there are no borrowed
   * chunks.
   */
  take(): Uint8Array {
    const taken = this.#bytes.subarray(this.#start, this.#length);
    this.#start = this.#length;
    this.frames = 0;
    return taken;
  }

  /** Begins a frame; its length is filled in by `end`. */
  protected begin(): void {
    this.#frame = this.#length;
    this.#lentLength = 0;
    this.int(0);
  }

  end(): void {
    this.frames++;
    const length = this.#length;
    this.#length = this.#frame;
    this.int(length - this.#frame - 4 + this.#lentLength);
    this.#length = length;
  }

  int(value: number): void {
    const at = this.#advance(4);
    const bytes = this.#bytes;
    bytes[at] = value >>> 24;
    bytes[at + 1] = value >>> 16;
    bytes[at + 2] = value >>> 8;
    bytes[at + 3] = value;
  }

  /** Writes a 64-bit integer. `value` must be a safe integer. */
  long(value: number): void {
    this.int(Math.floor(value / TWO_32));
    this.int(value);
  }

  flag(value: boolean): void {
    const at = this.#advance(1);
    this.#bytes[at] = value ? 1 : 0;
  }

  bytes(bytes: Uint8Array): void {
    this.int(bytes.length);
    const at = this.#advance(bytes.length);
    this.#bytes.set(bytes, at);
  }

  /**
   * Appends raw bytes without a length prefix. Large chunks are referenced instead of copied, so
   * they must not be modified.
   */
  lend(bytes: Uint8Array): void {
    if (bytes.length < LENT_BYTES_MIN) {
      const at = this.#advance(bytes.length);
      this.#bytes.set(bytes, at);
    } else {
      this.#lent.push({ bytes, at: this.#length });
      this.#lentLength += bytes.length;
    }
  }

  /** Writes null in place of a byte array, string or list. */
  null(): void {
    this.int(NULL);
  }

  text(text: string): void {
    if (text.length <= SHORT_TEXT && this.#ascii(text)) return;
    const at = this.#advance(4 + UTF8_BYTES_MAX * text.length);
    const length = this.#bytes.write(text, at + 4);
    this.#length = at;
    this.int(length);
    this.#length += length;
  }

  names(names: readonly string[]): void {
    this.int(names.length);
    for (const name of names) this.text(name);
  }

  #ascii(text: string): boolean {
    const at = this.#advance(4 + text.length);
    const bytes = this.#bytes;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) {
        this.#length = at;
        return false;
      }
      bytes[at + 4 + i] = code;
    }
    bytes[at] = 0;
    bytes[at + 1] = 0;
    bytes[at + 2] = 0;
    bytes[at + 3] = text.length;
    return true;
  }

  #advance(length: number): number {
    if (this.#length + length > this.#bytes.length) this.#grow(length);
    const at = this.#length;
    this.#length = at + length;
    return at;
  }

  /**
   * Moves to a larger buffer. Only bytes not yet taken are copied; the others now belong to the
   * caller that took them.
   */
  #grow(more: number): void {
    const kept = this.#bytes.subarray(this.#start, this.#length);
    const grown = Buffer.allocUnsafeSlow(Math.max(SLAB_BYTES, 2 * (kept.length + more)));
    grown.set(kept);
    for (const lent of this.#lent) lent.at -= this.#start;
    this.#frame -= this.#start;
    this.#length -= this.#start;
    this.#start = 0;
    this.#bytes = grown;
  }
}
