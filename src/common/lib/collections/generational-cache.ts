/**
 * Approximate LRU cache with a limit in bytes, for values that are derived from immutable objects.
 * A value is garbage-collected with its source, which an exact LRU list would prevent. Its bytes
 * still count until its generation is evicted, so the count is never too low.
 */

/** The oldest generation is evicted as a whole, so at least three quarters of the limit are used. */
const GENERATIONS = 4;
/** Estimated heap sizes of an entry, and of the table of a key. */
const ENTRY_BYTES = 96;
const KEY_BYTES = 256;

interface Entry {
  readonly value: unknown;
  readonly bytes: number;
}

class Generation {
  readonly tables = new Map<string, WeakMap<object, Entry>>();
  bytes = 0;
  /** Excludes the entries that were moved here, so that reads alone start no generation. */
  newBytes = 0;
}

export class GenerationalCache {
  readonly #getLimit: () => number;
  /** The newest comes first. */
  readonly #generations = [new Generation()];

  constructor(getLimit: () => number) {
    this.#getLimit = getLimit;
  }

  get bytes(): number {
    return this.#generations.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** Each key must always be used with the same type of value. */
  get<Value>(source: object, key: string): Value | undefined {
    for (const generation of this.#generations) {
      const table = generation.tables.get(key);
      const entry = table?.get(source);
      if (entry === undefined) continue;
      if (generation !== this.#generations[0]) {
        table!.delete(source);
        generation.bytes -= entry.bytes;
        this.#add(source, key, entry);
      }
      return entry.value as Value;
    }
    return undefined;
  }

  /** Replaces the value. Returns false, and only deletes, if it would evict half of the cache. */
  set(source: object, key: string, value: unknown, valueBytes: number): boolean {
    this.delete(source, key);
    const limit = this.#getLimit();
    const bytes = valueBytes + ENTRY_BYTES;
    if (bytes > limit / 2) return false;
    if (this.#generations[0]!.newBytes + bytes > limit / GENERATIONS)
      this.#generations.unshift(new Generation());
    this.#generations[0]!.newBytes += bytes;
    this.#add(source, key, { value, bytes });
    return true;
  }

  delete(source: object, key: string): void {
    for (const { tables } of this.#generations) tables.get(key)?.delete(source);
  }

  #add(source: object, key: string, entry: Entry): void {
    const newest = this.#generations[0]!;
    let table = newest.tables.get(key);
    if (table === undefined) {
      table = new WeakMap();
      newest.tables.set(key, table);
      const keyBytes = KEY_BYTES + 2 * key.length;
      newest.bytes += keyBytes;
      newest.newBytes += keyBytes;
    }
    table.set(source, entry);
    newest.bytes += entry.bytes;
    while (this.bytes > this.#getLimit()) this.#generations.pop();
    if (this.#generations.length === 0) this.#generations.push(new Generation());
  }
}
