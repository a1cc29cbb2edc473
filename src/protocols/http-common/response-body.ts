/**
 * Large response bodies. A body is a list of chunks, and those of an unchanged service are shared
 * with earlier bodies, so that a change is encoded and compressed only for its own service.
 */
import type { ServerResponse } from 'node:http';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { runInSlices, type SliceTime, type Steps } from '../../common/lib/time/time-slicing.js';
import { gzipChunks } from './gzip-blocks.js';

/** Text, or a chunk from `cachePart`. An empty string only lets the event loop run. */
export type Piece = string | Buffer;

/** Size from which text becomes a chunk. Compressing one takes less than a millisecond. */
const CHUNK_CHARACTERS = 32 * 1024;
const CHUNKS_PER_STEP = 256;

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

  gzip(time: SliceTime): Promise<ResponseBody> {
    this.#compressed ??= runInSlices(gzipChunks(this.chunks), time).then(ResponseBody.from);
    return this.#compressed;
  }

  toString(): string {
    return Buffer.concat(this.chunks).toString();
  }
}

function* toChunks(pieces: Iterable<Piece>): Generator<string, Buffer[], undefined> {
  const chunks: Buffer[] = [];
  let text = '';
  // Between cached parts, the same separator recurs.
  let last: { readonly text: string; readonly chunk: Buffer } | undefined;
  for (const piece of pieces) {
    const isText = typeof piece === 'string';
    if (isText) text += piece;
    if (text.length >= (isText ? CHUNK_CHARACTERS : 1)) {
      if (last?.text !== text) last = { text, chunk: Buffer.from(text) };
      chunks.push(last.chunk);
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

/** Writes the chunks and ends the response. Only a body of many chunks takes more than one step. */
export function* writeChunks(
  response: ServerResponse,
  chunks: readonly (string | Uint8Array)[],
): Steps {
  for (let i = 1; i < chunks.length; i++) {
    response.write(chunks[i - 1]);
    if (i % CHUNKS_PER_STEP === 0) yield;
    if (response.destroyed) return;
  }
  response.end(chunks.at(-1));
}
