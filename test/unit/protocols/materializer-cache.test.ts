/** Tests the size limit of the cache of materialized views. */
import { expect, test } from 'vitest';
import { CATALOG_CACHE_INSTANCES_MAX as LIMIT } from '../../../src/common/model/limits.js';
import type { Materializer } from '../../../src/protocols/api/cache/materializer.js';
import { MaterializerCache } from '../../../src/protocols/api/cache/materializer-cache.js';

function read(cache: MaterializerCache, key: string, size: number) {
  const close = () => void Object.assign(view, { isClosed: true });
  const view = { size, changed: 1, isClosed: false, isIdle: false, markUsed() {}, close };
  cache.acquire(key, () => view as unknown as Materializer).release();
  return view;
}

test('the size limit applies to all views but the largest', () => {
  const cache = new MaterializerCache();
  const views = [3, 0.5, 0.5, 0.5].map((share, i) => read(cache, `${i}`, share * LIMIT));
  cache.sweep();
  expect(views.map(({ isClosed }) => isClosed)).toEqual([false, true, false, false]);
});

test.each([
  ['is evicted', { isIdle: true }],
  ['shrinks', { size: 2, changed: 2 }],
])('the next view becomes exempt when the largest %s', (_, change) => {
  const cache = new MaterializerCache();
  const next = read(cache, 'next', 0.9 * LIMIT);
  Object.assign(read(cache, 'largest', 3 * LIMIT), change);
  cache.sweep();
  for (const key of ['a', 'b', 'c']) read(cache, key, 0.2 * LIMIT);
  expect(next.isClosed).toBe(false);
});
