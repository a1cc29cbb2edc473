/**
 * Writes primitives of Jute, ZooKeeper's serialization format, into one growing buffer, frame after
 * frame. Bytes already handed to the caller are never overwritten: later frames are appended after
 * them, in the same buffer while it has space.
 */

const TWO_32 = 0x1_0000_0000;
/** The length prefix that encodes null. */
const NULL_LENGTH = -1;
/**
 * Minimum size of the output buffer. It is large enough for the responses of many event-loop
 * iterations, but kept small because a few unsent bytes on a slow socket retain the whole buffer.
 */
const SLAB_BYTES = 32 * 1024;
/** Up to this length, encoding a string with a loop is faster than calling the native encoder. */
const SHORT_STRING_LENGTH = 24;
/** Maximum number of UTF-8 bytes per UTF-16 code unit. */
const UTF8_BYTES_MAX = 3;
/** Smaller chunks are copied, which costs less than a separate socket write. */
const ZERO_COPY_BYTES_MIN = 4 * 1024;

interface BorrowedChunk {
  readonly bytes: Uint8Array;
  /** The position in the writer's own buffer at which the chunk is inserted. */
  offset: number;
}

export class JuteWriter {
  /** The number of completed frames that have not been taken yet. */
  frameCount = 0;
  #bytes = Buffer.alloc(0);
  /** Offset of the first byte in the buffer that has not been handed to the caller yet. */
  #start = 0;
  /** Offset at which the frame being written starts. */
  #frameStart = 0;
  #length = 0;
  /**
   * Large chunks that were appended by reference instead of being copied, and have not been handed
   * to the caller yet.
   */
  #borrowed: BorrowedChunk[] = [];
  /** Total size of the chunks appended by reference to the frame being written. */
  #borrowedBytesInFrame = 0;

  /**
   * Returns and clears the frames written since the last call, with borrowed chunks inserted at
   * their positions.
   */
  takeAll(): readonly Uint8Array[] {
    const borrowedChunks = this.#borrowed;
    if (borrowedChunks.length === 0) return this.#length === this.#start ? [] : [this.take()];
    const chunks: Uint8Array[] = [];
    this.#borrowed = [];
    for (const { bytes, offset } of borrowedChunks) {
      if (offset > this.#start) chunks.push(this.#bytes.subarray(this.#start, offset));
      this.#start = offset;
      chunks.push(bytes);
    }
    if (this.#length > this.#start) chunks.push(this.take());
    this.frameCount = 0;
    return chunks;
  }

  /**
   * Like `takeAll`, but a batch of frames ends with a separate chunk, and so a separate TLS record.
   * kazoo reads one frame per `select` and ignores data that TLS has already decrypted. The unread
   * final record makes `select` return until kazoo has read the whole batch.
   */
  takeAllForTls(): readonly Uint8Array[] {
    const isBatch = this.frameCount > 1;
    const lastBorrowed = this.#borrowed.at(-1)?.bytes;
    const chunks = this.takeAll();
    const last = chunks.at(-1);
    if (!isBatch || last === lastBorrowed || last!.length === 1) return chunks;
    return [...chunks.slice(0, -1), last!.subarray(0, -1), last!.subarray(-1)];
  }

  /**
   * Returns and clears the frames written since the last call, as one buffer. Must not be used if
   * any chunk was appended by reference; use `takeAll` then.
   */
  take(): Uint8Array {
    const output = this.#bytes.subarray(this.#start, this.#length);
    this.#start = this.#length;
    this.frameCount = 0;
    return output;
  }

  /** Begins a frame; its length is filled in by `end`. */
  protected begin(): void {
    this.#frameStart = this.#length;
    this.#borrowedBytesInFrame = 0;
    this.int(0);
  }

  end(): void {
    this.frameCount++;
    const length = this.#length;
    this.#length = this.#frameStart;
    this.int(length - this.#frameStart - 4 + this.#borrowedBytesInFrame);
    this.#length = length;
  }

  int(value: number): void {
    const offset = this.#advance(4);
    const bytes = this.#bytes;
    bytes[offset] = value >>> 24;
    bytes[offset + 1] = value >>> 16;
    bytes[offset + 2] = value >>> 8;
    bytes[offset + 3] = value;
  }

  /** Writes a 64-bit integer. `value` must be a safe integer. */
  long(value: number): void {
    this.int(Math.floor(value / TWO_32));
    this.int(value);
  }

  flag(value: boolean): void {
    const offset = this.#advance(1);
    this.#bytes[offset] = value ? 1 : 0;
  }

  bytes(bytes: Uint8Array): void {
    this.int(bytes.length);
    const offset = this.#advance(bytes.length);
    this.#bytes.set(bytes, offset);
  }

  /** Writes a length-prefixed byte array. A large one is not copied, so it must not be modified. */
  sharedBytes(bytes: Uint8Array): void {
    this.int(bytes.length);
    this.appendShared(bytes);
  }

  /**
   * Appends raw bytes without a length prefix. Large chunks are referenced instead of copied, so
   * they must not be modified.
   */
  appendShared(bytes: Uint8Array): void {
    if (bytes.length < ZERO_COPY_BYTES_MIN) {
      const offset = this.#advance(bytes.length);
      this.#bytes.set(bytes, offset);
    } else {
      this.#borrowed.push({ bytes, offset: this.#length });
      this.#borrowedBytesInFrame += bytes.length;
    }
  }

  /** Writes null in place of a byte array, string or list. */
  null(): void {
    this.int(NULL_LENGTH);
  }

  text(text: string): void {
    if (text.length <= SHORT_STRING_LENGTH && this.#tryWriteAscii(text)) return;
    const offset = this.#advance(4 + UTF8_BYTES_MAX * text.length);
    const length = this.#bytes.write(text, offset + 4);
    this.#length = offset;
    this.int(length);
    this.#length += length;
  }

  names(names: readonly string[]): void {
    this.int(names.length);
    for (const name of names) this.text(name);
  }

  #tryWriteAscii(text: string): boolean {
    const offset = this.#advance(4 + text.length);
    const bytes = this.#bytes;
    for (let i = 0; i < text.length; i++) {
      const code = text.charCodeAt(i);
      if (code >= 0x80) {
        this.#length = offset;
        return false;
      }
      bytes[offset + 4 + i] = code;
    }
    bytes[offset] = 0;
    bytes[offset + 1] = 0;
    bytes[offset + 2] = 0;
    bytes[offset + 3] = text.length;
    return true;
  }

  #advance(length: number): number {
    if (this.#length + length > this.#bytes.length) this.#grow(length);
    const offset = this.#length;
    this.#length = offset + length;
    return offset;
  }

  /**
   * Moves to a larger buffer. Only bytes not yet taken are copied; the others now belong to the
   * caller that took them.
   */
  #grow(extraBytes: number): void {
    const pendingBytes = this.#bytes.subarray(this.#start, this.#length);
    const largerBuffer = Buffer.allocUnsafeSlow(
      Math.max(SLAB_BYTES, 2 * (pendingBytes.length + extraBytes)),
    );
    largerBuffer.set(pendingBytes);
    for (const borrowedChunk of this.#borrowed) borrowedChunk.offset -= this.#start;
    this.#frameStart -= this.#start;
    this.#length -= this.#start;
    this.#start = 0;
    this.#bytes = largerBuffer;
  }
}
