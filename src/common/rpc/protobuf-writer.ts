/**
 * Fast protobuf encoder that writes directly into one growing buffer. It is used for the few
 * messages that make up nearly all traffic, where building objects for a generic encoder would
 * dominate the cost. Fields with default values are omitted. A tag is (field number << 3) | wire
 * type, as in the protobuf specification.
 */
const INITIAL_CAPACITY = 4096;
/** A buffer that has grown beyond this size is not reused for the next message. */
const RETAINED_BUFFER_BYTES_MAX = 1024 * 1024;
const TWO_31 = 0x8000_0000;
/** Maximum encoded size of a tag plus a varint below 2^53. */
const NUMBER_BYTES_MAX = 12;
const ASCII_FAST_PATH_LENGTH_MAX = 32;

export class MessageWriter {
  #bytes = Buffer.allocUnsafe(INITIAL_CAPACITY);
  #length = 0;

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
    this.#length = 0;
    if (bytes.length > RETAINED_BUFFER_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafe(INITIAL_CAPACITY);
      // Hand over the buffer itself if the message fills most of it: copying a large value again
      // would cost as much as writing it.
      if (2 * length > bytes.length) return bytes.subarray(0, length);
    }
    const message = Buffer.allocUnsafe(length);
    bytes.copy(message, 0, 0, length);
    return message;
  }

  /** Writes an unsigned integer field, omitting it if the value is 0. */
  uint(tag: number, value: number): void {
    if (value !== 0) this.uintAlways(tag, value);
  }

  /** Writes an unsigned integer field even if the value is 0, as a oneof member requires. */
  uintAlways(tag: number, value: number): void {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#writeVarint(tag);
    this.#writeVarint(value);
  }

  text(tag: number, text: string): void {
    if (text.length === 0) return;
    if (text.length <= ASCII_FAST_PATH_LENGTH_MAX && this.#tryWriteAscii(tag, text)) return;
    this.lengthDelimited(tag, Buffer.from(text, 'utf8'));
  }

  bytes(tag: number, bytes: Uint8Array): void {
    if (bytes.length > 0) this.lengthDelimited(tag, bytes);
  }

  /** Writes a length-delimited field (bytes or an encoded message), even if it is empty. */
  lengthDelimited(tag: number, bytes: Uint8Array): void {
    this.#reserve(NUMBER_BYTES_MAX + bytes.length);
    this.#writeVarint(tag);
    this.#writeVarint(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Starts a nested message. Pass the returned offset to `end`. */
  begin(tag: number): number {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#writeVarint(tag);
    return ++this.#length;
  }

  /**
   * Finishes a nested message. `begin` reserved one byte for the length prefix, so the body is
   * shifted if the prefix needs more.
   */
  end(start: number): void {
    const length = this.#length - start;
    if (length >= 0x80) this.#insertGap(start, varintLength(length) - 1);
    const end = this.#length;
    this.#length = start - 1;
    this.#writeVarint(length);
    this.#length = end;
  }

  #insertGap(start: number, extraBytes: number): void {
    this.#reserve(extraBytes);
    this.#bytes.copyWithin(start + extraBytes, start, this.#length);
    this.#length += extraBytes;
  }

  /**
   * Fast path for short ASCII strings. Writes nothing and returns false if the text contains other
   * characters.
   */
  #tryWriteAscii(tag: number, text: string): boolean {
    this.#reserve(NUMBER_BYTES_MAX + text.length);
    const start = this.#length;
    this.#writeVarint(tag);
    this.#bytes[this.#length++] = text.length;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code < 0x80) {
        this.#bytes[this.#length++] = code;
        continue;
      }
      this.#length = start;
      return false;
    }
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
