/**
 * Large response bodies. A body is a list of chunks, and those of an unchanged service are shared
 * with earlier bodies, so that a change is encoded and compressed only for its own service. Shared
 * chunks are stored compressed, because their text would take more memory than the catalog itself.
 */
import type { ServerResponse } from 'node:http';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { runInSlices, type SliceTime, type Steps } from '../../common/lib/time/time-slicing.js';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import { type Chunk, compress, gzipChunks, toPlainBytes } from './gzip-blocks.js';

/** Text, or a chunk from `cachePart`. An empty string only lets the event loop run. */
export type Piece = string | Chunk;

/** Size from which text becomes a chunk. Compressing one takes less than a millisecond. */
const CHUNK_CHARACTERS = 32 * 1024;

export class ResponseBody {
  readonly chunks: readonly Chunk[];
  /** The size in bytes. */
  readonly length: number;
  #compressed: Promise<ResponseBody> | undefined;

  constructor(chunks: readonly Chunk[]) {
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
    return this.chunks.every((chunk, i) => chunk === chunks[i] || isSameChunk(chunk, chunks[i]!));
  }

  gzip(time: SliceTime): Promise<ResponseBody> {
    this.#compressed ??= runInSlices(gzipChunks(this.chunks), time).then(ResponseBody.from);
    return this.#compressed;
  }

  toBuffer(): Buffer {
    return Buffer.concat(this.chunks.map(toPlainBytes));
  }

  toString(): string {
    return this.toBuffer().toString();
  }
}

function isSameChunk(a: Chunk, b: Chunk): boolean {
  if (Buffer.isBuffer(a) || Buffer.isBuffer(b)) return toPlainBytes(a).equals(toPlainBytes(b));
  return a.blocks.equals(b.blocks);
}

function* toChunks(
  pieces: Iterable<Piece>,
  toChunk: (text: string) => Chunk = Buffer.from,
): Generator<string, Chunk[], undefined> {
  const chunks: Chunk[] = [];
  let text = '';
  // Between cached parts, the same separator recurs.
  let last: { readonly text: string; readonly chunk: Chunk } | undefined;
  for (const piece of pieces) {
    const isText = typeof piece === 'string';
    if (isText) text += piece;
    if (text.length >= (isText ? CHUNK_CHARACTERS : 1)) {
      if (last?.text !== text) last = { text, chunk: toChunk(text) };
      chunks.push(last.chunk);
      text = '';
    }
    if (!isText) chunks.push(piece);
    yield '';
  }
  return text === '' ? chunks : [...chunks, toChunk(text)];
}

/** Encodes lazily produced pieces without blocking the event loop. */
export async function encodeInSlices(
  pieces: Iterable<Piece>,
  time: SliceTime,
): Promise<ResponseBody> {
  return new ResponseBody(await runInSlices(toChunks(pieces), time));
}

const getParts = memoizeWeak((_list: object) => new Map<string, readonly Chunk[]>());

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
  const chunks =
    parts.get(key) ?? (yield* toChunks(serialize(), (text) => compress(Buffer.from(text))));
  parts.set(key, chunks);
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

/**
 * Writes the chunks and ends the response. Decompression is time-sliced and subject to backpressure,
 * so that a slow client holds no copy of the body.
 */
export async function writeChunks(
  response: ServerResponse,
  chunks: readonly (string | Uint8Array | Chunk)[],
  time: SliceTime,
): Promise<void> {
  let [next, isClosed, wake] = [0, false, () => {}];
  function* writeUntilFull(): Steps {
    while (next < chunks.length && !isClosed) {
      const chunk = chunks[next++]!;
      const isPlain = typeof chunk === 'string' || chunk instanceof Uint8Array;
      const data = isPlain ? chunk : toPlainBytes(chunk);
      if (next === chunks.length) return void response.end(data);
      response.write(data);
      if (isPlain) continue;
      if (isFull()) return;
      yield;
    }
  }
  const isFull = () => response.writableLength > HTTP_IMMEDIATE_RESPONSE_BYTES_MAX;
  if (chunks.length === 0) response.end();
  response
    .on('drain', () => wake())
    .once('close', () => {
      isClosed = true;
      wake();
    });
  while (next < chunks.length && !isClosed && !response.destroyed) {
    await runInSlices(writeUntilFull(), time);
    if (next === chunks.length || isClosed) return;
    if (isFull())
      await new Promise<void>((resolve) => {
        wake = resolve;
      });
    // A write that the kernel takes at once reports its drain without leaving this iteration.
    await new Promise<void>((resolve) => time.after(0, resolve));
  }
}
