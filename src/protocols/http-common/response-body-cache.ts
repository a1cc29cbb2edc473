/**
 * Shares response bodies between requests. A body is identified by the immutable object that it is
 * built from, and by a key for its format and filter. Each request must have been authorized to read
 * that object. Concurrent requests share one encoding (single flight), which ends when all have left.
 */
import { crc32 } from 'node:zlib';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { isRollcallError } from '../../common/model/errors.js';
import { BUFFER_OVERHEAD_BYTES, responseCache } from '../api/cache/response-cache.js';
import { HTTP_SMALL_RESPONSE_BYTES_MAX } from './limits.js';
import { ResponseBody } from './response-body.js';
import type { ResponseLease } from './response-lease.js';

type Encoder = (lease: ResponseLease) => Promise<ResponseBody>;

interface Flight {
  readonly quotaKey: string;
  readonly waiters: Set<ResponseLease>;
  readonly body: Promise<ResponseBody>;
}

const getFlights = memoizeWeak((_source: object) => new Map<string, Flight>());

export function findBody(source: object, key: string): ResponseBody | undefined {
  const cached = responseCache.get<ResponseBody | WeakRef<ResponseBody>>(source, key);
  return cached instanceof WeakRef ? cached.deref() : cached;
}

/** A body that is too large for the cache is still shared while any response holds it. */
function storeBody(source: object, key: string, body: ResponseBody): void {
  if (!responseCache.set(source, key, body, body.storedBytes))
    responseCache.set(source, key, new WeakRef(body), BUFFER_OVERHEAD_BYTES);
}

/** Returns the cached body, or encodes it. The lease then holds it. `encode` may be called again. */
export function getSharedBody(
  source: object,
  key: string,
  lease: ResponseLease,
  encode: Encoder,
): Promise<ResponseBody> {
  return lease.retryWhileFull(async () => {
    const body = findBody(source, key) ?? (await encodeOnce(source, key, lease, encode));
    lease.hold(body);
    return body;
  });
}

/** Joins the encoding that is in progress, or starts one and caches its result. */
export async function encodeOnce(
  source: object,
  key: string,
  lease: ResponseLease,
  encode: Encoder,
): Promise<ResponseBody> {
  for (;;) {
    lease.throwIfAbandoned();
    const flight = getFlights(source).get(key);
    if (flight === undefined) return startFlight(source, key, lease, encode);
    flight.waiters.add(lease);
    try {
      return await flight.body;
    } catch (error) {
      // These errors concern the request that started the encoding.
      const isForeign = isRollcallError(error, 'OVERLOADED')
        ? flight.quotaKey !== lease.quotaKey
        : isRollcallError(error, 'ABORTED') || isRollcallError(error, 'DENIED');
      if (!isForeign) throw error;
    }
  }
}

async function startFlight(source: object, key: string, first: ResponseLease, encode: Encoder) {
  const waiters = new Set([first]);
  const lease = first.fork(() => {
    for (const waiter of waiters) {
      if (!waiter.isAbandoned) return false;
      waiters.delete(waiter);
    }
    return true;
  });
  try {
    const flight = { quotaKey: first.quotaKey, waiters, body: encode(lease) };
    getFlights(source).set(key, flight);
    const body = await flight.body;
    storeBody(source, key, body);
    return body;
  } finally {
    getFlights(source).delete(key);
    lease.close();
  }
}

const BY_CONTENT = {};

/** Converts content to a body. Large responses with equal bytes get the same one (interning). */
export function internBody(content: string | Uint8Array | ResponseBody): ResponseBody {
  const body = ResponseBody.from(content);
  if (body === content || body.length <= HTTP_SMALL_RESPONSE_BYTES_MAX) return body;
  const key = `content ${body.length} ${crc32(body.chunks[0] as Buffer)}`;
  const known = findBody(BY_CONTENT, key);
  if (known?.equals(body)) return known;
  storeBody(BY_CONTENT, key, body);
  return body;
}
