/**
 * The caches of encoded responses, which all listeners of a process share. Together they stay within
 * its `responseCache` budget. An eviction only causes the value to be encoded again.
 */
import { GenerationalCache } from '../../../common/lib/collections/generational-cache.js';
import { getMemoryBudgets } from '../../../common/lib/memory/process-memory.js';

/** Estimated heap size of a buffer and of the object that describes its content. */
export const BUFFER_OVERHEAD_BYTES = 320;

const getLimit = () => getMemoryBudgets().responseCache / 2;

/** Holds whole responses, and everything else that is encoded for a client's own parameters. */
export const responseCache = new GenerationalCache(getLimit);

/**
 * Holds the parts from which common responses are assembled. They are expensive to rebuild and may
 * be read only once a minute, so the responses of a changing catalog must not evict them.
 */
export const partCache = new GenerationalCache(getLimit);

/** Returns a copy with its own memory. A view of the buffer pool would retain many times its size. */
export function copyUnpooled(data: string | Uint8Array): Buffer {
  const copy = Buffer.allocUnsafeSlow(Buffer.byteLength(data));
  if (typeof data === 'string') copy.write(data);
  else copy.set(data);
  return copy;
}

/**
 * Caches the text of an immutable object from the second call with it, because most are needed only
 * once. `key` names the format.
 */
export function cacheTextOnReuse<Source extends object>(
  key: string,
  serialize: (source: Source) => string,
): (source: Source) => string {
  const seen = new WeakSet<Source>();
  return (source) => {
    const cached = responseCache.get<string>(source, key);
    if (cached !== undefined) return cached;
    const text = serialize(source);
    if (seen.has(source)) responseCache.set(source, key, text, measureText(text));
    else seen.add(source);
    return text;
  };
}

/** Returns an upper bound for the size of a string. One that is not ASCII may be stored as UTF-16. */
export function measureText(text: string): number {
  return Buffer.byteLength(text) === text.length ? text.length : 2 * text.length;
}

/** Estimates the heap size of data without cycles. */
export function measureData(value: unknown): number {
  if (typeof value === 'string') return 24 + value.length;
  if (typeof value !== 'object' || value === null) return 8;
  if (ArrayBuffer.isView(value)) return BUFFER_OVERHEAD_BYTES + value.byteLength;
  let bytes = 40;
  for (const item of value instanceof Map || value instanceof Set ? value : Object.values(value))
    bytes += measureData(item);
  return bytes;
}
