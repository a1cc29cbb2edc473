/**
 * A map that holds so many and lets go of the one that was used longest ago: for what can be made again, under names that
 * come from elsewhere.
 */
export class Recent<K, V> {
  readonly #max: number;
  /** In the order of their last use. */
  readonly #entries = new Map<K, V>();

  constructor(max: number) {
    this.#max = max;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** A use. */
  get(key: K): V | undefined {
    const value = this.#entries.get(key);
    if (value === undefined) return undefined;
    this.#entries.delete(key);
    this.#entries.set(key, value);
    return value;
  }

  /** Returns the value without marking the entry as used. */
  peek(key: K): V | undefined {
    return this.#entries.get(key);
  }

  /** Answers what had to go for it. */
  set(key: K, value: V): V | undefined {
    this.#entries.delete(key);
    this.#entries.set(key, value);
    if (this.#entries.size <= this.#max) return undefined;
    const [[oldest, gone]] = this.#entries as unknown as [[K, V]];
    this.#entries.delete(oldest);
    return gone;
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
