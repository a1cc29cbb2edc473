/**
 * Cache of response bodies that many clients share. Each is encoded once, without blocking the
 * event loop.
 */
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { HTTP_IMMEDIATE_RESPONSE_BYTES_MAX } from '../../common/model/limits.js';
import { HTTP_CACHED_BODIES_MAX, HTTP_CACHED_BODIES_SIZE_FACTOR } from './limits.js';
import type { ResponseBody } from './response-body.js';

interface Entry {
  readonly body: Promise<ResponseBody>;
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
  get(list: object, key: string, encode: () => Promise<ResponseBody>): Promise<ResponseBody> {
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
