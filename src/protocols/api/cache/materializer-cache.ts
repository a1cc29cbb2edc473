/**
 * Reference-counted LRU cache of a member's materialized views. A view stays open while a
 * request uses it. Unused views are evicted least recently used first, and empty ones have a small
 * separate limit, because any client can query names that do not exist. Reads never iterate
 * over all views.
 */

import { CATALOG_CACHE_INSTANCES_MAX } from '../../../common/model/limits.js';
import { CATALOG_CACHE_EMPTY_SERVICES_MAX } from '../limits.js';
import type { Materializer } from './materializer.js';

interface CacheEntry {
  readonly key: string;
  readonly materializer: Materializer;
  refCount: number;
  /** Size of the cached view (its instance count plus one) when it was last measured. */
  size: number;
  /** The view's last-change revision at the time its size was measured. */
  measuredAt: number;
}

export interface MaterializerHandle<State> {
  readonly materializer: Materializer<State>;
  /** Releases the view. Further calls have no effect. */
  release(): void;
}

export class MaterializerCache {
  readonly #entries = new Map<string, CacheEntry>();
  /** Entries that are not in use, least recently used first. */
  readonly #unused = new Set<CacheEntry>();
  /** The unused entries that had no instances when they were released. */
  readonly #empty = new Set<CacheEntry>();
  #totalSize = 0;
  /** The largest view is exempt from the size limit, or every other read would evict a large catalog. */
  #largest: CacheEntry | undefined;

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /**
   * Returns the view for `key`, creating it if needed. A view that has failed is replaced. A key
   * must always have the same type of content.
   */
  acquire<State>(key: string, create: () => Materializer<State>): MaterializerHandle<State> {
    const cachedEntry = this.#entries.get(key);
    if (cachedEntry?.materializer.isClosed === true) this.#evict(cachedEntry);
    const entry = this.#entries.get(key) ?? {
      key,
      materializer: create(),
      refCount: 0,
      size: 0,
      measuredAt: 0,
    };
    this.#entries.set(key, entry);
    this.#unused.delete(entry);
    this.#empty.delete(entry);
    entry.refCount++;
    let isReleased = false;
    const release = () => {
      if (!isReleased) this.#release(entry);
      isReleased = true;
    };
    return { materializer: entry.materializer as Materializer<State>, release };
  }

  /** Evicts failed and idle views, and updates the sizes of the others. */
  sweep(): void {
    for (const entry of this.#entries.values()) {
      if (entry.materializer.isClosed || (entry.refCount === 0 && entry.materializer.isIdle))
        this.#evict(entry);
      else this.#measure(entry);
    }
    // The largest view may have shrunk or been evicted.
    for (const entry of this.#entries.values())
      if (entry.size > (this.#largest?.size ?? 0)) this.#largest = entry;
    this.#enforceBounds();
  }

  notifyAll(): void {
    for (const { materializer } of [...this.#entries.values()]) materializer.notifyListeners();
  }

  close(): void {
    for (const entry of this.#entries.values()) this.#evict(entry);
  }

  #release(entry: CacheEntry): void {
    entry.refCount--;
    if (this.#entries.get(entry.key) !== entry) return;
    // Keep the view and its recent changes for a client that reconnects.
    entry.materializer.markUsed();
    this.#measure(entry);
    // Enforce the limits before this entry becomes evictable, so that a view larger than the limit
    // is not rebuilt on every request.
    this.#enforceBounds();
    if (entry.refCount > 0) return;
    this.#unused.add(entry);
    if (entry.size === 1) this.#empty.add(entry);
  }

  #measure(entry: CacheEntry): void {
    const { materializer } = entry;
    if (entry.measuredAt === materializer.changed) return;
    const { size } = materializer;
    this.#totalSize += size - entry.size;
    entry.size = size;
    if (size > (this.#largest?.size ?? 0)) this.#largest = entry;
    entry.measuredAt = materializer.changed;
  }

  #enforceBounds(): void {
    for (const entry of this.#empty) {
      if (this.#empty.size < CATALOG_CACHE_EMPTY_SERVICES_MAX) break;
      this.#evict(entry);
    }
    for (const entry of this.#unused) {
      if (this.#totalSize - (this.#largest?.size ?? 0) <= CATALOG_CACHE_INSTANCES_MAX) break;
      if (entry !== this.#largest) this.#evict(entry);
    }
  }

  #evict(entry: CacheEntry): void {
    if (entry === this.#largest) this.#largest = undefined;
    this.#entries.delete(entry.key);
    this.#unused.delete(entry);
    this.#empty.delete(entry);
    this.#totalSize -= entry.size;
    entry.materializer.close();
  }
}
