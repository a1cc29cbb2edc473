/**
 * Large response bodies. A body is a list of chunks, and those of an unchanged service are shared
 * with earlier bodies, so that a change is encoded and compressed only for its own service. Shared
 * chunks are stored compressed, because their text would take more memory than the catalog itself.
 */
import { createHash } from 'node:crypto';
import { runInSlices, type SliceTime, type Steps } from '../../common/lib/time/time-slicing.js';
import { BUFFER_OVERHEAD_BYTES, copyUnpooled, partCache } from '../api/cache/response-cache.js';
import { type Chunk, compress, gzipChunks, toPlainBytes } from './gzip-blocks.js';
import type { ResponseLease } from './response-lease.js';

/** Text, or a chunk from `cachePart`. An empty string only lets the event loop run. */
export type Piece = string | Chunk;

/** Size from which text becomes a chunk. Compressing one takes less than a millisecond. */
const CHUNK_CHARACTERS = 32 * 1024;

export class ResponseBody {
  readonly chunks: readonly Chunk[];
  /** The size in bytes. */
  readonly length: number;
  /** The memory that it retains, including chunks that other bodies share. */
  readonly storedBytes: number;
  #digest: Promise<string> | undefined;

  constructor(chunks: readonly Chunk[]) {
    this.chunks = chunks;
    this.length = chunks.reduce((sum, { length }) => sum + length, 0);
    this.storedBytes = measureChunks(chunks);
  }

  static from(body: string | Uint8Array | ResponseBody): ResponseBody {
    if (body instanceof ResponseBody) return body;
    return new ResponseBody([
      typeof body === 'string'
        ? Buffer.from(body)
        : Buffer.from(body.buffer, body.byteOffset, body.length),
    ]);
  }

  /** Returns true if both have the same bytes in the same chunks. Shared chunks are not read. */
  equals({ chunks, length }: ResponseBody): boolean {
    if (length !== this.length || chunks.length !== this.chunks.length) return false;
    return this.chunks.every((chunk, i) => chunk === chunks[i] || isSameChunk(chunk, chunks[i]!));
  }

  /** Returns a hash that is equal only for bodies with the same bytes. */
  getDigest(time: SliceTime): Promise<string> {
    this.#digest ??= runInSlices(hashChunks(this.chunks), time);
    return this.#digest;
  }

  async gzip(time: SliceTime, lease: ResponseLease): Promise<ResponseBody> {
    return ResponseBody.from(await runInSlices(gzipChunks(this.chunks), time, lease));
  }

  toBuffer(): Buffer {
    return Buffer.concat(this.chunks.map(toPlainBytes));
  }

  toString(): string {
    return this.toBuffer().toString();
  }
}

function getStoredBytes(chunk: Chunk): Buffer {
  return Buffer.isBuffer(chunk) ? chunk : chunk.blocks;
}

/** Returns the memory that the chunk at `index` adds. A recurring separator adds a reference. */
function measureChunk(chunks: readonly Chunk[], index: number): number {
  const chunk = chunks[index]!;
  if (index >= 2 && chunk === chunks[index - 2]) return 8;
  return BUFFER_OVERHEAD_BYTES + getStoredBytes(chunk).length;
}

function measureChunks(chunks: readonly Chunk[]): number {
  return chunks.reduce((sum, _, index) => sum + measureChunk(chunks, index), 0);
}

function* hashChunks(chunks: readonly Chunk[]): Steps<string> {
  const hash = createHash('sha256');
  for (const chunk of chunks) yield hash.update(getStoredBytes(chunk));
  return hash.digest('base64');
}

function isSameChunk(a: Chunk, b: Chunk): boolean {
  if (Buffer.isBuffer(a) || Buffer.isBuffer(b)) return toPlainBytes(a).equals(toPlainBytes(b));
  return a.blocks.equals(b.blocks);
}

function* toChunks(
  pieces: Iterable<Piece>,
  toChunk: (text: string) => Chunk,
  lease?: ResponseLease,
): Generator<string, Chunk[], undefined> {
  const chunks: Chunk[] = [];
  const add = (chunk: Chunk) => {
    chunks.push(chunk);
    lease?.reserve(measureChunk(chunks, chunks.length - 1));
  };
  let text = '';
  // Between cached parts, the same separator recurs.
  let last: { readonly text: string; readonly chunk: Chunk } | undefined;
  for (const piece of pieces) {
    const isText = typeof piece === 'string';
    if (isText) text += piece;
    if (text.length >= (isText ? CHUNK_CHARACTERS : 1)) {
      if (last?.text !== text) last = { text, chunk: toChunk(text) };
      add(last.chunk);
      text = '';
    }
    if (!isText) add(piece);
    yield '';
  }
  return text === '' ? chunks : [...chunks, toChunk(text)];
}

/**
 * Encodes lazily produced pieces without blocking the event loop. Rejects with OVERLOADED if the
 * lease cannot grow, and with ABORTED once it is abandoned. The result of a write has no lease.
 */
export async function encodeInSlices(
  pieces: Iterable<Piece>,
  time: SliceTime,
  lease: ResponseLease | undefined,
): Promise<ResponseBody> {
  return new ResponseBody(await runInSlices(toChunks(pieces, copyUnpooled, lease), time, lease));
}

/**
 * Yields the part of a body that depends only on an immutable list and on `key`, and caches it. If a
 * client chooses the key, `cache` must be the `responseCache`.
 */
export function* cachePart(
  list: object,
  key: string,
  serialize: () => Iterable<Piece>,
  cache = partCache,
): Generator<Piece, void, undefined> {
  let chunks = cache.get<readonly Chunk[]>(list, key);
  if (chunks === undefined) {
    chunks = yield* toChunks(serialize(), (text) => compress(Buffer.from(text)));
    cache.set(list, key, chunks, measureChunks(chunks));
  }
  yield* chunks.length > 0 ? chunks : [''];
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
