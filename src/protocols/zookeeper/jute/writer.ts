/**
 * Jute's primitives into one growing buffer, frame after frame. What was taken is never written to again: the
 * next frames go behind it, in the same memory while there is room.
 */

const TWO_32 = 0x1_0000_0000;
/** In the place of a length. */
const NULL = -1;
/** Answers of many turns; a socket that writes slowly keeps so much for a few bytes. */
const SLAB_BYTES = 32 * 1024;
/** Below this length a loop over characters beats the call into the engine's encoder. */
const SHORT_TEXT = 24;
/** Of one character of a string, at most. */
const UTF8_BYTES_MAX = 3;
/** Less is copied: it costs less than a write of its own. */
const LENT_BYTES_MIN = 4 * 1024;

interface Lent {
  readonly bytes: Uint8Array;
  /** What of our own comes before it. */
  at: number;
}

export class JuteWriter {
  /** Ended and not taken yet. */
  frames = 0;
  #bytes = Buffer.alloc(0);
  /** Where what was not taken yet begins, and where its last frame does. */
  #start = 0;
  #frame = 0;
  #length = 0;
  /** Not taken yet, and how much of it is in the last frame. */
  #lent: Lent[] = [];
  #lentLength = 0;

  /** Frames since the last call, with what was lent in its place. */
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

  /** The same where nothing was lent: one piece for one write. */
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

  /** A safe integer. */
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

  /** As they are, without their length. They are kept, not copied, when they are many: nobody changes them. */
  lend(bytes: Uint8Array): void {
    if (bytes.length < LENT_BYTES_MIN) {
      const at = this.#advance(bytes.length);
      this.#bytes.set(bytes, at);
    } else {
      this.#lent.push({ bytes, at: this.#length });
      this.#lentLength += bytes.length;
    }
  }

  /** In the place of bytes, a text or a list. */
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

  /** Only what was not taken moves: what was belongs to somebody else. */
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
