/**
 * The output of the protobuf encoder, with a method for each scalar type in the schemas. It writes
 * directly into one growing buffer, whereas the writer of protobufjs first builds a list with two
 * objects for each field.
 */
const INITIAL_CAPACITY = 4096;
/** A buffer that has grown beyond this size is not reused for the next message. */
const RETAINED_BUFFER_BYTES_MAX = 1024 * 1024;
const TWO_31 = 0x8000_0000;
const NUMBER_BYTES_MAX = 10;
/** A longer string is copied faster by a native call. The length must fit into one byte. */
const ASCII_FAST_PATH_LENGTH_MAX = 48;

export class MessageWriter {
  #bytes = Buffer.allocUnsafe(INITIAL_CAPACITY);
  #length = 0;
  /** The offsets of the unfinished nested messages, the outermost first. */
  readonly #starts: number[] = [];

  get length(): number {
    return this.#length;
  }

  /**
   * Returns the bytes written since the previous call and resets the writer. The caller owns the
   * result.
   */
  take(): Buffer {
    const length = this.#length;
    const bytes = this.#bytes;
    this.truncate(0);
    // Hand over a discarded buffer itself if the message fills most of it: copying a large value
    // again would cost as much as writing it.
    if (bytes !== this.#bytes && 2 * length > bytes.length) return bytes.subarray(0, length);
    const message = Buffer.allocUnsafe(length);
    bytes.copy(message, 0, 0, length);
    return message;
  }

  /** Discards everything after `length`, which must be the end of a whole message, or 0. */
  truncate(length: number): void {
    this.#length = length;
    if (this.#starts.length > 0) this.#starts.length = 0;
    if (length === 0 && this.#bytes.length > RETAINED_BUFFER_BYTES_MAX)
      this.#bytes = Buffer.allocUnsafe(INITIAL_CAPACITY);
  }

  uint32(value: number): this {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#writeVarint(value >>> 0);
    return this;
  }

  /**
   * Unlike protobufjs, it clamps a finite value to the range from 0 to 2^53 − 1. Rollcall's readers
   * reject a whole message for any other, and a client can store one in the JSON of an instance.
   */
  uint64(value: number): this {
    this.#reserve(NUMBER_BYTES_MAX);
    const isPositive = value > 0 && value < Infinity;
    this.#writeVarint(isPositive ? Math.min(value, Number.MAX_SAFE_INTEGER) : 0);
    return this;
  }

  /** A negative value takes ten bytes, because it is extended to 64 bits. */
  int32(value: number): this {
    this.uint32(value);
    if ((value | 0) >= 0) return this;
    this.#bytes[this.#length - 1]! |= 0xf0;
    return this.raw(Uint8Array.of(0xff, 0xff, 0xff, 0xff, 0x01));
  }

  sint32(value: number): this {
    return this.uint32((value << 1) ^ (value >> 31));
  }

  bool(value: boolean): this {
    return this.uint32(value ? 1 : 0);
  }

  double(value: number): this {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#length = this.#bytes.writeDoubleLE(value, this.#length);
    return this;
  }

  /**
   * Unlike protobufjs, it writes a lone surrogate as U+FFFD. Any client can store one in JSON, and
   * strict readers reject a whole message for invalid UTF-8.
   */
  string(text: string): this {
    if (text.length <= ASCII_FAST_PATH_LENGTH_MAX && this.#tryWriteAscii(text)) return this;
    const length = Buffer.byteLength(text);
    this.uint32(length).#reserve(length);
    this.#length += this.#bytes.write(text, this.#length, length);
    return this;
  }

  bytes(bytes: Uint8Array): this {
    return this.uint32(bytes.length).raw(bytes);
  }

  /** Appends bytes without a length, such as the fields of a message that is already encoded. */
  raw(bytes: Uint8Array): this {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
    return this;
  }

  /** Starts a nested message, and reserves one byte for its length. */
  fork(): this {
    this.#reserve(1);
    this.#starts.push(++this.#length);
    return this;
  }

  /** Finishes a nested message. Its body is shifted if the length needs more than one byte. */
  ldelim(): this {
    const start = this.#starts.pop()!;
    const length = this.#length - start;
    if (length >= 0x80) this.#insertGap(start, varintLength(length) - 1);
    const end = this.#length;
    this.#length = start - 1;
    this.#writeVarint(length);
    this.#length = end;
    return this;
  }

  #insertGap(start: number, extraBytes: number): void {
    this.#reserve(extraBytes);
    this.#bytes.copyWithin(start + extraBytes, start, this.#length);
    this.#length += extraBytes;
  }

  /** Writes a short string. Writes nothing and returns false unless it is ASCII. */
  #tryWriteAscii(text: string): boolean {
    this.#reserve(1 + text.length);
    const bytes = this.#bytes;
    let offset = this.#length;
    bytes[offset++] = text.length;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) return false;
      bytes[offset++] = code;
    }
    this.#length = offset;
    return true;
  }

  /** Writes a varint. The caller must have reserved enough capacity. */
  #writeVarint(value: number): void {
    let remaining = value;
    while (remaining >= TWO_31) {
      this.#bytes[this.#length++] = (remaining & 0x7f) | 0x80;
      remaining = Math.floor(remaining / 128);
    }
    while (remaining >= 0x80) {
      this.#bytes[this.#length++] = (remaining & 0x7f) | 0x80;
      remaining >>>= 7;
    }
    this.#bytes[this.#length++] = remaining;
  }

  #reserve(extraBytes: number): void {
    const requiredBytes = this.#length + extraBytes;
    if (requiredBytes <= this.#bytes.length) return;
    // Allocate some slack, because small fields usually follow a large value.
    const largerBuffer = Buffer.allocUnsafe(
      Math.max(requiredBytes + INITIAL_CAPACITY, this.#bytes.length * 2),
    );
    this.#bytes.copy(largerBuffer, 0, 0, this.#length);
    this.#bytes = largerBuffer;
  }
}

function varintLength(value: number): number {
  let length = 1;
  for (let remaining = value; remaining >= 0x80; remaining = Math.floor(remaining / 128)) length++;
  return length;
}
