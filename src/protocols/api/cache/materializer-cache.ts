/**
 * Reference-counted cache of a member's materialized views, within one budget for their contents and
 * one for their recent changes. Unused empty views have a small separate limit, because any client
 * can query names that do not exist. Reads never iterate over all views.
 */

import { type BudgetedView, ViewBudget } from '../../../common/admission/view-budget.js';
import type { RollcallError } from '../../../common/model/errors.js';
import type { MemoryBudgets } from '../../../common/model/memory-budgets.js';
import { CATALOG_CACHE_EMPTY_SERVICES_MAX } from '../limits.js';
import type { Materializer } from './materializer.js';

interface CacheEntry extends BudgetedView {
  readonly key: string;
  readonly materializer: Materializer;
  refCount: number;
}

export interface MaterializerHandle<State> {
  readonly materializer: Materializer<State>;
  /** Releases the view. Further calls have no effect. */
  release(): void;
}

export class MaterializerCache {
  readonly #entries = new Map<string, CacheEntry>();
  readonly #budget: ViewBudget;
  /** The unused entries that had no instances when they were released. */
  readonly #empty = new Set<CacheEntry>();
  /** The size of each view's retained changes, least recently changed first. */
  readonly #changeBytes = new Map<CacheEntry, number>();
  #totalChangeBytes = 0;
  readonly #changeBytesMax: number;

  constructor(budgets: Pick<MemoryBudgets, 'views' | 'viewChanges'>) {
    this.#budget = new ViewBudget(budgets.views);
    this.#changeBytesMax = budgets.viewChanges;
  }

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /**
   * Returns the view for `key`, creating it if needed. A view that has failed is replaced. A key
   * must always have the same type of content. `quotaKey` is that of the client.
   */
  acquire<State>(
    key: string,
    quotaKey: string,
    create: () => Materializer<State>,
  ): MaterializerHandle<State> {
    const cachedEntry = this.#entries.get(key);
    if (cachedEntry?.materializer.isClosed === true) this.#evict(cachedEntry);
    const entry = this.#entries.get(key) ?? this.#add(key, create());
    this.#empty.delete(entry);
    entry.refCount++;
    this.#budget.markUsed(entry, quotaKey);
    this.#measure(entry);
    let isReleased = false;
    const release = () => {
      if (!isReleased) this.#release(entry);
      isReleased = true;
    };
    return { materializer: entry.materializer as Materializer<State>, release };
  }

  /** Evicts failed and idle views. */
  sweep(): void {
    for (const entry of this.#entries.values())
      if (entry.materializer.isClosed || (entry.refCount === 0 && entry.materializer.isIdle))
        this.#evict(entry);
  }

  notifyAll(): void {
    for (const { materializer } of [...this.#entries.values()]) materializer.notifyListeners();
  }

  close(): void {
    for (const entry of this.#entries.values()) this.#evict(entry);
  }

  #add(key: string, materializer: Materializer): CacheEntry {
    const evict = (error: RollcallError) => this.#evict(entry, error);
    const entry: CacheEntry = { key, materializer, refCount: 0, evict };
    materializer.onResize = () => this.#measure(entry);
    this.#entries.set(key, entry);
    return entry;
  }

  #release(entry: CacheEntry): void {
    if (--entry.refCount > 0 || this.#entries.get(entry.key) !== entry) return;
    // Keep the view and its recent changes for a client that reconnects.
    entry.materializer.markUsed();
    this.#budget.markUnused(entry);
    if (entry.materializer.isEmpty) this.#empty.add(entry);
    for (const oldest of this.#empty) {
      if (this.#empty.size <= CATALOG_CACHE_EMPTY_SERVICES_MAX) break;
      this.#evict(oldest);
    }
  }

  #measure(entry: CacheEntry): void {
    const { materializer } = entry;
    if (materializer.isClosed) return;
    this.#setChangeBytes(entry, materializer.changeBytes);
    while (this.#totalChangeBytes > this.#changeBytesMax) {
      const [oldest] = this.#changeBytes.keys();
      oldest!.materializer.dropChanges();
      this.#setChangeBytes(oldest!, 0);
    }
    this.#budget.resize(entry, materializer.bytes);
  }

  #setChangeBytes(entry: CacheEntry, bytes: number): void {
    const delta = bytes - (this.#changeBytes.get(entry) ?? 0);
    if (delta === 0) return;
    this.#totalChangeBytes += delta;
    this.#changeBytes.delete(entry);
    if (bytes > 0) this.#changeBytes.set(entry, bytes);
  }

  #evict(entry: CacheEntry, error?: RollcallError): void {
    this.#entries.delete(entry.key);
    this.#empty.delete(entry);
    this.#budget.delete(entry);
    this.#setChangeBytes(entry, 0);
    if (error === undefined) entry.materializer.close();
    else entry.materializer.fail(error);
  }
}
