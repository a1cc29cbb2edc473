/**
 * Fast protobuf encoder that writes directly into one growing buffer. It is used for the few
 * messages that make up nearly all traffic, where building objects for a generic encoder would
 * dominate the cost. Fields with default values are omitted. A tag is (field number << 3) | wire
 * type, as in the protobuf specification.
 */
const CAPACITY = 4096;
/** A buffer that has grown beyond this size is not reused for the next message. */
const KEPT_BYTES_MAX = 1024 * 1024;
const TWO_31 = 0x8000_0000;
/** Maximum encoded size of a tag plus a varint below 2^53. */
const NUMBER_BYTES_MAX = 12;
const SHORT_TEXT = 32;

export class MessageWriter {
  #bytes = Buffer.allocUnsafe(CAPACITY);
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
    if (bytes.length > KEPT_BYTES_MAX) {
      this.#bytes = Buffer.allocUnsafe(CAPACITY);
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
    if (value !== 0) this.present(tag, value);
  }

  /** Writes an unsigned integer field even if the value is 0, as a oneof member requires. */
  present(tag: number, value: number): void {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#varint(tag);
    this.#varint(value);
  }

  text(tag: number, text: string): void {
    if (text.length === 0) return;
    if (text.length <= SHORT_TEXT && this.#ascii(tag, text)) return;
    this.block(tag, Buffer.from(text, 'utf8'));
  }

  bytes(tag: number, bytes: Uint8Array): void {
    if (bytes.length > 0) this.block(tag, bytes);
  }

  /** Writes a length-delimited field (bytes or an encoded message), even if it is empty. */
  block(tag: number, bytes: Uint8Array): void {
    this.#reserve(NUMBER_BYTES_MAX + bytes.length);
    this.#varint(tag);
    this.#varint(bytes.length);
    this.#bytes.set(bytes, this.#length);
    this.#length += bytes.length;
  }

  /** Starts a nested message. Pass the returned offset to `end`. */
  begin(tag: number): number {
    this.#reserve(NUMBER_BYTES_MAX);
    this.#varint(tag);
    return ++this.#length;
  }

  /**
   * Finishes a nested message. `begin` reserved one byte for the length prefix, so the body is
   * shifted if the prefix needs more.
   */
  end(start: number): void {
    const length = this.#length - start;
    if (length >= 0x80) this.#makeRoom(start, varintLength(length) - 1);
    const end = this.#length;
    this.#length = start - 1;
    this.#varint(length);
    this.#length = end;
  }

  #makeRoom(start: number, more: number): void {
    this.#reserve(more);
    this.#bytes.copyWithin(start + more, start, this.#length);
    this.#length += more;
  }

  /**
   * Fast path for short ASCII strings. Writes nothing and returns false if the text contains other
   * characters.
   */
  #ascii(tag: number, text: string): boolean {
    this.#reserve(NUMBER_BYTES_MAX + text.length);
    const start = this.#length;
    this.#varint(tag);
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
  #varint(value: number): void {
    let rest = value;
    while (rest >= TWO_31) {
      this.#bytes[this.#length++] = (rest % 128) | 0x80;
      rest = Math.floor(rest / 128);
    }
    while (rest >= 0x80) {
      this.#bytes[this.#length++] = (rest & 0x7f) | 0x80;
      rest >>>= 7;
    }
    this.#bytes[this.#length++] = rest;
  }

  #reserve(more: number): void {
    const needed = this.#length + more;
    if (needed <= this.#bytes.length) return;
    // Allocate some slack, because small fields usually follow a large value.
    const grown = Buffer.allocUnsafe(Math.max(needed + CAPACITY, this.#bytes.length * 2));
    this.#bytes.copy(grown, 0, 0, this.#length);
    this.#bytes = grown;
  }
}

function varintLength(value: number): number {
  let length = 1;
  for (let rest = value; rest >= 0x80; rest = Math.floor(rest / 128)) length++;
  return length;
}
