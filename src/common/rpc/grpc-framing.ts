/** The framing of gRPC messages on an HTTP/2 stream, for members and the SDK. */

/**
 * Size of a gRPC frame header: a one-byte compression flag and a four-byte length. The flag is
 * ignored, because a member rejects compressed calls, and the SDK offers no compression.
 */
const FRAME_HEADER_BYTES = 5;
const NO_MESSAGES: readonly Buffer[] = [];
const EMPTY = Buffer.alloc(0);

/**
 * Reassembles gRPC messages from stream chunks. A message that arrives in one chunk is not copied.
 * Partial messages are copied into a single buffer, so that many tiny chunks cost no more than a
 * few large ones.
 */
export class MessageReader {
  readonly #bytesMax: number;
  /** Holds the start of a message that has not fully arrived. */
  #buffer = EMPTY;
  #length = 0;
  #neededBytes = FRAME_HEADER_BYTES;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The number of buffered bytes of an incomplete message. */
  get bufferedBytes(): number {
    return this.#length;
  }

  /** Returns the messages that this chunk completes, or undefined if one exceeds the size limit. */
  read(chunk: Buffer): readonly Buffer[] | undefined {
    const bytes = this.#length === 0 ? chunk : this.#append(chunk);
    if (bytes.length < this.#neededBytes) {
      if (this.#length === 0) this.#append(chunk);
      return NO_MESSAGES;
    }
    return this.#split(bytes);
  }

  /** Frees the buffered bytes. */
  clear(): void {
    this.#buffer = EMPTY;
    this.#length = 0;
  }

  #split(bytes: Buffer): readonly Buffer[] | undefined {
    const messages: Buffer[] = [];
    let offset = 0;
    this.#neededBytes = FRAME_HEADER_BYTES;
    while (bytes.length - offset >= FRAME_HEADER_BYTES) {
      const length = bytes.readUInt32BE(offset + 1);
      if (length > this.#bytesMax) return undefined;
      this.#neededBytes = FRAME_HEADER_BYTES + length;
      if (bytes.length - offset < this.#neededBytes) break;
      messages.push(bytes.subarray(offset + FRAME_HEADER_BYTES, offset + this.#neededBytes));
      offset += this.#neededBytes;
      this.#neededBytes = FRAME_HEADER_BYTES;
    }
    this.clear();
    if (offset < bytes.length) this.#append(bytes.subarray(offset));
    return messages;
  }

  /** Appends the chunk to the buffer and returns all buffered bytes. */
  #append(chunk: Buffer): Buffer {
    const length = this.#length + chunk.length;
    if (length > this.#buffer.length) {
      const largerBuffer = Buffer.allocUnsafeSlow(Math.max(length, 2 * this.#buffer.length));
      this.#buffer.copy(largerBuffer, 0, 0, this.#length);
      this.#buffer = largerBuffer;
    }
    this.#buffer.set(chunk, this.#length);
    this.#length = length;
    return this.#buffer.subarray(0, length);
  }
}

export function frameMessage(message: Buffer): Buffer {
  const frame = Buffer.allocUnsafe(FRAME_HEADER_BYTES + message.length);
  writeFrameHeader(frame, message.length);
  frame.set(message, FRAME_HEADER_BYTES);
  return frame;
}

/** Returns the frame header for a message of the given length. */
export function createFrameHeader(length: number): Buffer {
  const frameHeader = Buffer.allocUnsafe(FRAME_HEADER_BYTES);
  writeFrameHeader(frameHeader, length);
  return frameHeader;
}

function writeFrameHeader(bytes: Buffer, length: number): void {
  bytes[0] = 0;
  bytes.writeUInt32BE(length, 1);
}
