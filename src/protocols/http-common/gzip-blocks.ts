/**
 * Builds one gzip member (RFC 1952) from chunks that are each compressed only once, as pigz does.
 * Some clients read only the first of several members.
 */

import { constants, crc32, deflateRawSync, inflateRawSync } from 'node:zlib';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import type { Steps } from '../../common/lib/time/time-slicing.js';
import { copyUnpooled } from '../api/cache/response-cache.js';

const HEADER = Buffer.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
const FINAL_BLOCK = Buffer.of(3, 0);
/** Smaller chunks, such as separators, are not worth compressing. */
const DEFLATED_BYTES_MIN = 128;
/** A larger chunk, such as a large value, is compressed in several steps. */
const STEP_BYTES_MAX = 64 * 1024;
/**
 * A sync flush makes the blocks byte-aligned, so that they can be concatenated. An entry resembles
 * the previous one, so a small window suffices, and allocating the default costs more than a chunk.
 */
const OPTIONS = { finishFlush: constants.Z_SYNC_FLUSH, level: 3, windowBits: 13, memLevel: 6 };

/** CRC-32 stores a polynomial with the coefficient of x^0 in its highest bit. */
const ONE = 1 << 31;
const POLYNOMIAL = 0xedb88320;

/** Multiplies two polynomials modulo that of CRC-32. */
function multiply(a: number, b: number): number {
  let product = 0;
  for (let bits = a | 0, term = b | 0; bits !== 0; bits <<= 1) {
    if (bits < 0) product ^= term;
    term = (term >>> 1) ^ (term & 1 ? POLYNOMIAL : 0);
  }
  return product;
}

/** Returns x^(8 × length), by which appending that many bytes multiplies a checksum. */
function computeShift(length: number): number {
  let shift = ONE;
  for (let rest = length, power = ONE >>> 8; rest > 0; rest >>>= 1) {
    if (rest & 1) shift = multiply(shift, power);
    power = multiply(power, power);
  }
  return shift;
}

export interface CompressedChunk {
  /** Deflate blocks that refer to no earlier data. */
  readonly blocks: Buffer;
  /** The size in bytes before compression. */
  readonly length: number;
  readonly checksum: number;
  readonly shift: number;
}

export type Chunk = Buffer | CompressedChunk;

export function toPlainBytes(chunk: Chunk): Buffer {
  if (Buffer.isBuffer(chunk)) return chunk;
  return inflate(chunk.blocks, chunk.length);
}

function inflate(blocks: Buffer, length: number): Buffer {
  return inflateRawSync(blocks, { ...OPTIONS, chunkSize: length + constants.Z_MIN_CHUNK });
}

/** Concatenates the chunks. It calls zlib once if it can, since a call costs more than a chunk. */
export function joinPlainBytes(chunks: readonly Chunk[]): Buffer {
  if (chunks.length === 1) return toPlainBytes(chunks[0]!);
  const isLargeText = (it: Chunk) => Buffer.isBuffer(it) && it.length >= DEFLATED_BYTES_MIN;
  if (chunks.every(Buffer.isBuffer) || chunks.some(isLargeText))
    return Buffer.concat(chunks.map(toPlainBytes));
  const blocks = chunks.map((it) => (Buffer.isBuffer(it) ? compressSmall(it) : it).blocks);
  return inflate(
    Buffer.concat(blocks),
    chunks.reduce((sum, { length }) => sum + length, 0),
  );
}

export function compress(chunk: Buffer): CompressedChunk {
  const { length } = chunk;
  const output =
    length >= DEFLATED_BYTES_MIN
      ? deflateRawSync(chunk, OPTIONS)
      : // The header of a stored block (RFC 1951, section 3.2.4).
        Buffer.concat([Buffer.of(0, length, 0, ~length, 0xff), chunk]);
  const blocks = copyUnpooled(output);
  return { blocks, length, checksum: crc32(chunk) | 0, shift: computeShift(length) };
}

/** Memoized, because a separator recurs. */
const compressSmall = memoizeWeak(compress);

function* compressInSteps(chunk: Buffer): Generator<CompressedChunk> {
  if (chunk.length < DEFLATED_BYTES_MIN) return yield compressSmall(chunk);
  for (let start = 0; start < chunk.length; start += STEP_BYTES_MAX)
    yield compress(chunk.subarray(start, start + STEP_BYTES_MAX));
}

export function* gzipChunks(chunks: readonly Chunk[]): Steps<Buffer> {
  const output: Buffer[] = [HEADER];
  let [checksum, length] = [0, 0];
  for (const chunk of chunks) {
    length += chunk.length;
    for (const part of Buffer.isBuffer(chunk) ? compressInSteps(chunk) : [chunk]) {
      // This is zlib's `crc32_combine`, which Node.js does not expose.
      checksum = multiply(checksum, part.shift) ^ part.checksum;
      output.push(part.blocks);
      yield;
    }
  }
  const trailer = Buffer.alloc(8);
  trailer.writeInt32LE(checksum);
  trailer.writeUInt32LE(length >>> 0, 4);
  const bytes = Buffer.concat([...output, FINAL_BLOCK, trailer]);
  return bytes.length < bytes.buffer.byteLength ? copyUnpooled(bytes) : bytes;
}
