/**
 * A growable byte writer and a bounds-checked byte reader, shared by all codecs. Integers are
 * LEB128 varints up to 2^53 - 1, and blocks and strings are length-prefixed. The reader never reads
 * past its end and never allocates more than its input size justifies. Malformed input throws
 * `DecodeError`, which `decodeWith` turns into `undefined`. Views returned by the reader share the
 * input's memory.
 */
import { assert } from '../lib/assert.js';

/**
 * Thrown by `ByteReader` and the `read…` functions on malformed input. It escapes `codec` only if a
 * caller uses a reader directly.
 */
export class DecodeError extends Error {
  override readonly name = 'DecodeError';
}

const UTF8_ENCODER = new TextEncoder();
/** `ignoreBOM` keeps a leading U+FEFF, so that text survives a round trip byte for byte. */
const UTF8_DECODER = new TextDecoder('utf-8', { fatal: true, ignoreBOM: true });

/** Strings up to this length have a one-byte prefix, and a loop is faster than `TextEncoder`. */
const SHORT_WRITE_TEXT_LENGTH = 127;
/** Maximum string length for which decoding in a loop is faster than calling `TextDecoder`. */
const SHORT_READ_TEXT_LENGTH = 24;
/** Up to this length, copying bytes in a loop is faster than `Uint8Array.set`. */
const SHORT_COPY_LENGTH = 24;
const TWO_32 = 0x1_0000_0000;

export class ByteWriter {
  #bytes: Uint8Array;
  #length = 0;

  constructor(capacity = 256) {
    this.#bytes = new Uint8Array(capacity);
  }

  get length(): number {
    return this.#length;
  }

  /**
   * Returns a view of the bytes written from offset `start` on. The view is valid until `clear` is
   * called.
   */
  finish(start = 0): Uint8Array {
    return this.#bytes.subarray(start, this.#length);
  }

  /**
   * Resets the writer and reuses its buffer. Later writes overwrite the byte slices that `finish`
   * returned earlier.
   */
  clear(): void {
    this.#length = 0;
  }

  u8(value: number): void {
    this.#reserve(1);
    this.#bytes[this.#length++] = value;
  }

  u32(value: number): void {
    this.#reserve(4);
    this.#length += 4;
    this.setU32(this.#length - 4, value);
  }

  /** Overwrites a `u32` that was written at `offset`, such as a length that was not known yet. */
  setU32(offset: number, value: number): void {
    const bytes = this.#bytes;
    bytes[offset] = value;
    bytes[offset + 1] = value >>> 8;
    bytes[offset + 2] = value >>> 16;
    bytes[offset + 3] = value >>> 24;
  }

  f64(value: number): void {
    this.#reserve(8);
    toDataView(this.#bytes).setFloat64(this.#length, value, true);
    this.#length += 8;
  }

  bool(value: boolean): void {
    this.u8(value ? 1 : 0);
  }

  /** Writes an integer in [0, 2^53) as a varint. */
  varint(value: number): void {
    // Most values fit in one byte, and V8 inlines a method of this size.
    if ((value & 0x7f) === value && this.#length < this.#bytes.length)
      this.#bytes[this.#length++] = value;
    else this.#longVarint(value);
  }

  #longVarint(value: number): void {
    assert(Number.isSafeInteger(value) && value >= 0, 'varint outside [0, 2^53)');
    this.#reserve(8);
    const bytes = this.#bytes;
    let position = this.#length;
    let remainingValue = value;
    while (remainingValue >= TWO_32) {
      bytes[position++] = (remainingValue & 0x7f) | 0x80;
      remainingValue = Math.floor(remainingValue / 128);
    }
    while (remainingValue >= 0x80) {
      bytes[position++] = (remainingValue & 0x7f) | 0x80;
      remainingValue >>>= 7;
    }
    bytes[position++] = remainingValue;
    this.#length = position;
  }

  /** Writes bytes without a length prefix. The reader must know their length. */
  raw(bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    if (bytes.length > SHORT_COPY_LENGTH) this.#bytes.set(bytes, this.#length);
    else for (let i = 0; i < bytes.length; i++) this.#bytes[this.#length + i] = bytes[i]!;
    this.#length += bytes.length;
  }

  /** Writes the length, then the bytes. */
  block(bytes: Uint8Array): void {
    this.varint(bytes.length);
    this.raw(bytes);
  }

  /** Writes the byte length, then the UTF-8 text. The caller must have rejected lone surrogates. */
  text(text: string): void {
    if (text.length > SHORT_WRITE_TEXT_LENGTH || !this.#tryWriteAsciiText(text))
      this.block(UTF8_ENCODER.encode(text));
  }

  /** Writes the number of strings, then each string. */
  texts(texts: readonly string[]): void {
    this.varint(texts.length);
    for (const text of texts) this.text(text);
  }

  /** Writes UTF-8 text without a length prefix. The reader must know its byte length. */
  rawText(text: string): void {
    if (text.length > SHORT_WRITE_TEXT_LENGTH || !this.#tryWriteAsciiAt(text, 0))
      this.raw(UTF8_ENCODER.encode(text));
  }

  #tryWriteAsciiText(text: string): boolean {
    this.#reserve(1 + text.length);
    this.#bytes[this.#length] = text.length;
    return this.#tryWriteAsciiAt(text, 1);
  }

  /**
   * Writes ASCII text after `skip` bytes that are already filled in, and advances past both.
   * Returns false without advancing if the text is not ASCII.
   */
  #tryWriteAsciiAt(text: string, skip: number): boolean {
    this.#reserve(skip + text.length);
    const start = this.#length + skip;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) return false;
      this.#bytes[start + i] = code;
    }
    this.#length = start + text.length;
    return true;
  }

  #reserve(extraBytes: number): void {
    const requiredBytes = this.#length + extraBytes;
    if (requiredBytes <= this.#bytes.length) return;
    const newBuffer = new Uint8Array(Math.max(requiredBytes, this.#bytes.length * 2));
    newBuffer.set(this.finish());
    this.#bytes = newBuffer;
  }
}

export class ByteReader {
  readonly #bytes: Uint8Array;
  #offset: number;
  readonly #end: number;

  constructor(bytes: Uint8Array, start = 0, end = bytes.length) {
    assert(start >= 0 && start <= end && end <= bytes.length, 'reader bounds outside its bytes');
    this.#bytes = bytes;
    this.#offset = start;
    this.#end = end;
  }

  get offset(): number {
    return this.#offset;
  }

  get remaining(): number {
    return this.#end - this.#offset;
  }

  fail(reason: string): never {
    throw new DecodeError(reason);
  }

  /** Throws `DecodeError` if unread bytes remain. */
  expectEnd(): void {
    if (this.#offset !== this.#end) this.fail('trailing bytes');
  }

  /** Reads the next byte only if it has this value, and returns whether it had. */
  skipIf(byte: number): boolean {
    const isNext = this.remaining > 0 && this.#bytes[this.#offset] === byte;
    if (isNext) this.#offset++;
    return isNext;
  }

  u8(): number {
    return this.#bytes[this.#advance(1)]!;
  }

  u32(): number {
    const position = this.#advance(4);
    const bytes = this.#bytes;
    const low = bytes[position]! | (bytes[position + 1]! << 8) | (bytes[position + 2]! << 16);
    return (low | (bytes[position + 3]! << 24)) >>> 0;
  }

  f64(): number {
    return toDataView(this.#bytes).getFloat64(this.#advance(8), true);
  }

  /** Reads a boolean. Only 0 and 1 are accepted, so that each value has exactly one encoding. */
  bool(): boolean {
    const value = this.u8();
    if (value > 1) this.fail('boolean is neither 0 nor 1');
    return value === 1;
  }

  /** Reads a varint in [0, 2^53). Only the shortest encoding is accepted. */
  varint(): number {
    const position = this.#offset;
    const firstByte = position < this.#end ? this.#bytes[position]! : 0x80;
    if (firstByte >= 0x80) return this.#longVarint();
    this.#offset = position + 1;
    return firstByte;
  }

  /**
   * Reads a multi-byte varint. Most are short, so the first four bytes are decoded with V8's fast
   * small-integer arithmetic.
   */
  #longVarint(): number {
    const bytes = this.#bytes;
    const endOffset = Math.min(this.#offset + 4, this.#end);
    let value = 0;
    let shift = 0;
    for (let position = this.#offset; position < endOffset; shift += 7) {
      const byte = bytes[position++]!;
      value |= (byte & 0x7f) << shift;
      if (byte >= 0x80) continue;
      if (byte === 0) this.fail('non-canonical varint');
      this.#offset = position;
      return value;
    }
    return this.#hugeVarint(value);
  }

  #hugeVarint(low: number): number {
    this.#advance(4);
    let value = low;
    for (let scale = 2 ** 28; scale <= 2 ** 49; scale *= 128) {
      const byte = this.u8();
      value += (byte & 0x7f) * scale;
      if (byte >= 0x80) continue;
      if (byte === 0) this.fail('non-canonical varint');
      if (value > Number.MAX_SAFE_INTEGER) break;
      return value;
    }
    return this.fail('varint above 2^53 - 1');
  }

  /** Returns a view of the bytes read since the given offset. */
  since(offset: number): Uint8Array {
    return this.#bytes.subarray(offset, this.#offset);
  }

  skip(length: number): void {
    this.#advance(length);
  }

  /** Skips `count` varints, applying the same validation as `varint`. */
  skipVarints(count: number): void {
    const bytes = this.#bytes;
    for (let remainingCount = count; remainingCount > 0; remainingCount--) {
      // A varint of up to seven bytes cannot exceed 2^53 - 1.
      const endOffset = Math.min(this.#offset + 7, this.#end);
      let position = this.#offset;
      while (position < endOffset && bytes[position]! >= 0x80) position++;
      if (position < endOffset && (bytes[position]! > 0 || position === this.#offset))
        this.#offset = position + 1;
      else this.varint();
    }
  }

  /**
   * Reads an element count, and rejects it if the remaining input cannot hold that many elements of
   * `bytesEach` bytes.
   */
  count(bytesEach = 1): number {
    const value = this.varint();
    if (value * bytesEach > this.remaining) this.fail('count exceeds the input');
    return value;
  }

  /** Returns a view of the next `length` bytes. */
  raw(length: number): Uint8Array {
    const start = this.#advance(length);
    return this.#bytes.subarray(start, start + length);
  }

  /** Returns a view of a length-prefixed block of at most `bytesMax` bytes. */
  block(bytesMax = Number.MAX_SAFE_INTEGER): Uint8Array {
    return this.raw(this.#blockLength(bytesMax));
  }

  #blockLength(bytesMax: number): number {
    const length = this.varint();
    if (length > bytesMax) this.fail('block too long');
    return length;
  }

  /**
   * Reads length-prefixed strict UTF-8. Overlong forms, surrogates and truncated sequences are
   * rejected.
   */
  text(bytesMax = Number.MAX_SAFE_INTEGER): string {
    return this.rawText(this.#blockLength(bytesMax));
  }

  texts(bytesMax?: number): string[] {
    return Array.from({ length: this.count() }, () => this.text(bytesMax));
  }

  /** The next `length` bytes as strict UTF-8. */
  rawText(length: number): string {
    const start = this.#advance(length);
    if (length <= SHORT_READ_TEXT_LENGTH) {
      const asciiText = tryDecodeAscii(this.#bytes, start, length);
      if (asciiText !== undefined) return asciiText;
    }
    try {
      return UTF8_DECODER.decode(this.#bytes.subarray(start, start + length));
    } catch {
      return this.fail('text is not UTF-8');
    }
  }

  #advance(length: number): number {
    const start = this.#offset;
    if (length > this.#end - start) this.fail('unexpected end of input');
    this.#offset = start + length;
    return start;
  }
}

/**
 * Creates a `DataView` on demand. Few values are fixed-width, and creating a view costs more than
 * encoding a small message.
 */
function toDataView(bytes: Uint8Array): DataView {
  return new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
}

/** A reusable array of character codes for each length, so that decoding allocates only the string. */
const codesByLength = Array.from({ length: SHORT_READ_TEXT_LENGTH + 1 }, (_, length) =>
  Array.from({ length }, () => 0),
);

function tryDecodeAscii(bytes: Uint8Array, start: number, length: number): string | undefined {
  const codes = codesByLength[length]!;
  for (let i = 0; i < length; i++) {
    const code = bytes[start + i]!;
    if (code >= 0x80) return undefined;
    codes[i] = code;
  }
  return String.fromCharCode(...codes);
}

/**
 * Decodes all of `bytes` with the given read function. Returns `undefined` unless they contain
 * exactly one valid value.
 */
export function decodeWith<T>(bytes: Uint8Array, read: (reader: ByteReader) => T): T | undefined {
  return tryRead(new ByteReader(bytes), (reader) => {
    const value = read(reader);
    reader.expectEnd();
    return value;
  });
}

/**
 * Calls a read function and returns `undefined` on malformed input, leaving the reader at an
 * unspecified position.
 */
export function tryRead<T>(reader: ByteReader, read: (reader: ByteReader) => T): T | undefined {
  try {
    return read(reader);
  } catch (error) {
    if (error instanceof DecodeError) return undefined;
    throw error;
  }
}

/**
 * Returns whether two byte arrays are equal. It compares from the last byte, because node names
 * usually differ at the end. It is not constant-time, so do not use it for secrets.
 */
export function isSameBytes(a: Uint8Array, b: Uint8Array): boolean {
  if (a.length !== b.length) return false;
  for (let i = a.length - 1; i >= 0; i--) if (a[i] !== b[i]) return false;
  return true;
}
