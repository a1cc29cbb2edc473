/**
 * Cache of response bodies that many clients share. Each is encoded once, without blocking the
 * event loop.
 */
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import type { Time } from '../../common/lib/environment.js';
import {
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
  HTTP_INSTANCES_AT_ONCE_MAX,
} from '../../common/model/limits.js';
import { HTTP_CACHED_BODIES_MAX, HTTP_CACHED_BODIES_SIZE_FACTOR } from './limits.js';

/**
 * Concatenates lazily produced strings into a buffer, yielding to the event loop after every
 * HTTP_INSTANCES_AT_ONCE_MAX strings.
 */
export async function encodeInSlices(
  texts: Iterable<string>,
  time: Pick<Time, 'defer'>,
): Promise<Buffer> {
  const slices: Buffer[] = [];
  let [slice, count] = ['', 0];
  for (const text of texts) {
    slice += text;
    if (++count % HTTP_INSTANCES_AT_ONCE_MAX > 0) continue;
    slices.push(Buffer.from(slice));
    slice = '';
    await new Promise<void>((resolve) => time.defer(resolve));
  }
  return Buffer.concat([...slices, Buffer.from(slice)]);
}

/** Yields the serialized items, each after the first preceded by `separator`. */
export function* joinLazily<Item>(
  items: Iterable<Item>,
  serialize: (item: Item) => string,
  separator: string,
): Generator<string> {
  let prefix = '';
  for (const item of items) {
    yield prefix + serialize(item);
    prefix = separator;
  }
}

interface Entry {
  readonly body: Promise<Buffer>;
  /** The size of the body, or 0 while it is being encoded. */
  bytes: number;
}

/**
 * Caches encoded response bodies by the immutable instance list they were built from, and by a key
 * for the format and filter. The bodies are garbage-collected with the list. Because clients choose
 * the filters, the bodies cached for one list are limited in number and size; the oldest is evicted
 * first.
 */
export class BodyCache {
  readonly #getEntries = memoizeWeak((_: object) => new Map<string, Entry>());

  /**
   * Returns the cached body, or encodes it. Requests that arrive during the encoding share its
   * result.
   */
  get(list: object, key: string, encode: () => Promise<Buffer>): Promise<Buffer> {
    const entries = this.#getEntries(list);
    const cachedEntry = entries.get(key);
    if (cachedEntry !== undefined) return cachedEntry.body;
    const body = encode().then((encodedBody) => {
      entry.bytes = encodedBody.length;
      evict(entries);
      return encodedBody;
    });
    const entry: Entry = { body, bytes: 0 };
    entries.set(key, entry);
    evict(entries);
    return body;
  }
}

function evict(entries: Map<string, Entry>): void {
  const sizes = [...entries.values()].map(({ bytes }) => bytes);
  let excessBytes = sizes.reduce((sum, size) => sum + size, 0);
  excessBytes -=
    HTTP_CACHED_BODIES_SIZE_FACTOR * Math.max(HTTP_IMMEDIATE_RESPONSE_BYTES_MAX, ...sizes);
  for (const [key, { bytes }] of entries) {
    if (excessBytes <= 0 && entries.size <= HTTP_CACHED_BODIES_MAX) return;
    entries.delete(key);
    excessBytes -= bytes;
  }
}
