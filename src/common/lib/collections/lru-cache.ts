/**
 * LRU cache: a bounded map that evicts the least recently used entry. Use it for recomputable
 * values whose keys come from outside the process.
 */
export class LruCache<K, V> {
  readonly #capacity: number;
  /** Entries in order of last use, least recent first. */
  readonly #entries = new Map<K, V>();

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** Returns the value and marks it as most recently used. */
  get(key: K): V | undefined {
    const value = this.#entries.get(key);
    if (value === undefined) return undefined;
    this.#entries.delete(key);
    this.#entries.set(key, value);
    return value;
  }

  /** Returns the value as `get` does, and first computes and stores it if it is missing. */
  getOrInsertComputed(key: K, compute: () => V): V {
    let value = this.get(key);
    if (value === undefined) {
      value = compute();
      this.set(key, value);
    }
    return value;
  }

  /** Returns the value without marking the entry as used. */
  peek(key: K): V | undefined {
    return this.#entries.get(key);
  }

  /** Stores a value. Returns the value that was evicted to make space, if any. */
  set(key: K, value: V): V | undefined {
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size <= this.#capacity) return undefined;
    const [[oldestKey, evictedValue]] = this.#entries as unknown as [[K, V]];
    this.#entries.delete(oldestKey);
    return evictedValue;
  }

  delete(key: K): void {
    this.#entries.delete(key);
  }

  values(): IterableIterator<V> {
    return this.#entries.values();
  }

  clear(): void {
    this.#entries.clear();
  }
}
