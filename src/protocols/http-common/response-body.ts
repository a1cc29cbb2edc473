/**
 * Large response bodies. A body is a list of chunks, and those of an unchanged service are shared
 * with earlier bodies, so that a change is encoded and compressed only for its own service.
 */
import { constants, crc32, deflateRawSync } from 'node:zlib';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { runInSlices, type SliceTime, type Steps } from '../api/time-slicing.js';

/** Text, or a chunk from `cachePart`. An empty string only lets the event loop run. */
export type Piece = string | Buffer;

/** Size from which text becomes a chunk. Compressing one takes less than a millisecond. */
const CHUNK_CHARACTERS = 32 * 1024;
/** Smaller chunks, such as separators, are not worth compressing. */
const DEFLATED_BYTES_MIN = 128;
const GZIP_HEADER = Buffer.of(0x1f, 0x8b, 8, 0, 0, 0, 0, 0, 0, 0xff);
const FINAL_BLOCK = Buffer.of(3, 0);

/** Returns byte-aligned deflate blocks that refer to no earlier data, and so can be concatenated. */
const deflate = memoizeWeak((chunk: Buffer) =>
  // The result is a view of a much larger buffer.
  Buffer.from(deflateRawSync(chunk, { finishFlush: constants.Z_SYNC_FLUSH })),
);

export class ResponseBody {
  readonly chunks: readonly Buffer[];
  /** The size in bytes. */
  readonly length: number;
  #compressed: Promise<ResponseBody> | undefined;

  constructor(chunks: readonly Buffer[]) {
    this.chunks = chunks;
    this.length = chunks.reduce((sum, { length }) => sum + length, 0);
  }

  static from(body: string | Buffer | ResponseBody): ResponseBody {
    if (body instanceof ResponseBody) return body;
    return new ResponseBody([typeof body === 'string' ? Buffer.from(body) : body]);
  }

  /** Returns true if both have the same bytes in the same chunks. Shared chunks are not read. */
  equals({ chunks, length }: ResponseBody): boolean {
    if (length !== this.length || chunks.length !== this.chunks.length) return false;
    return this.chunks.every((chunk, i) => chunk === chunks[i] || chunk.equals(chunks[i]!));
  }

  /** Returns the body as one gzip member (RFC 1952). Some clients read only the first of several. */
  gzip(time: SliceTime): Promise<ResponseBody> {
    this.#compressed ??= runInSlices(this.#compress(), time);
    return this.#compressed;
  }

  toString(): string {
    return Buffer.concat(this.chunks).toString();
  }

  *#compress(): Steps<ResponseBody> {
    const blocks: Buffer[] = [GZIP_HEADER];
    let checksum = 0;
    for (const chunk of this.chunks.flatMap(splitChunk)) {
      const { length } = chunk;
      checksum = crc32(chunk, checksum);
      if (length >= DEFLATED_BYTES_MIN) blocks.push(deflate(chunk));
      // The header of a stored block (RFC 1951, section 3.2.4).
      else blocks.push(Buffer.of(0, length, 0, ~length, 0xff), chunk);
      yield;
    }
    const trailer = Buffer.alloc(8);
    trailer.writeUInt32LE(checksum);
    trailer.writeUInt32LE(this.length >>> 0, 4);
    return ResponseBody.from(Buffer.concat([...blocks, FINAL_BLOCK, trailer]));
  }
}

/** Splits a chunk that is too large to compress in one step, such as a large value. */
function splitChunk(chunk: Buffer): Buffer[] {
  const size = 2 * CHUNK_CHARACTERS;
  if (chunk.length > 0 && chunk.length <= size) return [chunk];
  const length = Math.ceil(chunk.length / size);
  return Array.from({ length }, (_, i) => chunk.subarray(i * size, (i + 1) * size));
}

function* toChunks(pieces: Iterable<Piece>): Generator<string, Buffer[], undefined> {
  const chunks: Buffer[] = [];
  let text = '';
  for (const piece of pieces) {
    const isText = typeof piece === 'string';
    if (isText) text += piece;
    if (text.length >= (isText ? CHUNK_CHARACTERS : 1)) {
      chunks.push(Buffer.from(text));
      text = '';
    }
    if (!isText) chunks.push(piece);
    yield '';
  }
  return text === '' ? chunks : [...chunks, Buffer.from(text)];
}

/** Encodes lazily produced pieces without blocking the event loop. */
export async function encodeInSlices(
  pieces: Iterable<Piece>,
  time: SliceTime,
): Promise<ResponseBody> {
  return new ResponseBody(await runInSlices(toChunks(pieces), time));
}

const getParts = memoizeWeak((_list: object) => new Map<string, readonly Buffer[]>());

/**
 * Yields the part of a body that depends only on an immutable list, and encodes it only once. `key`
 * names the format. It must not come from a client, because parts live as long as their list.
 */
export function* cachePart(
  list: object,
  key: string,
  serialize: () => Iterable<Piece>,
): Generator<Piece, void, undefined> {
  const parts = getParts(list);
  const chunks = parts.get(key) ?? (yield* toChunks(serialize()));
  parts.set(key, chunks);
  yield* chunks;
}

/** Yields the serialized items, with `separator` between those that are not empty. */
export function* joinLazily<Item>(
  items: Iterable<Item>,
  serialize: (item: Item) => string | Iterable<Piece>,
  separator: string,
): Generator<Piece, void, undefined> {
  let isFirst = true;
  for (const item of items) {
    const result = serialize(item);
    let needsSeparator = !isFirst;
    for (const piece of typeof result === 'string' ? [result] : result) {
      if (piece.length > 0) {
        if (needsSeparator) yield separator;
        needsSeparator = isFirst = false;
      }
      yield piece;
    }
  }
}
