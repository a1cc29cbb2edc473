/**
 * Reference-counted LRU cache of one listener's materialized views. A view stays open while a
 * request uses it. Unused views are evicted least recently used first, and empty ones have a small
 * separate limit, because any client can query names that do not exist. Only `sweep` and `close`
 * iterate over all views.
 */
import { ROLL_EMPTY_SETS_MAX, ROLL_SETS_INSTANCES_MAX } from '../../model/limits.js';
import type { LiveSet } from './materializer.js';

interface Entry {
  readonly key: string;
  readonly set: LiveSet;
  users: number;
  /** The size of the view when its `changed` revision was `measuredAt`. */
  size: number;
  measuredAt: number;
}

export interface Acquired<Shown> {
  readonly set: LiveSet<Shown>;
  /** Releases the view. Further calls have no effect. */
  release(): void;
}

export class LiveSetCache {
  readonly #entries = new Map<string, Entry>();
  /** Entries that are not in use, least recently used first. */
  readonly #unused = new Set<Entry>();
  /** The unused entries that had no instances when they were released. */
  readonly #empty = new Set<Entry>();
  #totalSize = 0;

  get isEmpty(): boolean {
    return this.#entries.size === 0;
  }

  /**
   * Returns the view for `key`, creating it if needed. A view that has failed or was created under
   * different access rules is replaced. A key must always have the same type of content.
   */
  acquire<Shown>(key: string, era: object, create: () => LiveSet<Shown>): Acquired<Shown> {
    const cached = this.#entries.get(key);
    if (cached !== undefined && (cached.set.isOver || cached.set.era !== era)) this.#evict(cached);
    const entry = this.#entries.get(key) ?? {
      key,
      set: create(),
      users: 0,
      size: 0,
      measuredAt: 0,
    };
    this.#entries.set(key, entry);
    this.#unused.delete(entry);
    this.#empty.delete(entry);
    entry.users++;
    let isReleased = false;
    const release = () => {
      if (!isReleased) this.#release(entry);
      isReleased = true;
    };
    return { set: entry.set as LiveSet<Shown>, release };
  }

  /** Evicts failed and idle views, and updates the sizes of the others. */
  sweep(): void {
    for (const entry of this.#entries.values()) {
      if (entry.set.isOver || (entry.users === 0 && entry.set.isIdle)) this.#evict(entry);
      else this.#measure(entry);
    }
    this.#enforceBounds();
  }

  close(): void {
    for (const entry of this.#entries.values()) this.#evict(entry);
  }

  #release(entry: Entry): void {
    entry.users--;
    if (this.#entries.get(entry.key) !== entry) return;
    // Keep the view and its recent changes for a client that reconnects.
    entry.set.asked();
    this.#measure(entry);
    // Enforce the limits before this entry becomes evictable, so that a view larger than the limit
    // is not rebuilt on every request.
    this.#enforceBounds();
    if (entry.users > 0) return;
    this.#unused.add(entry);
    if (entry.size === 1) this.#empty.add(entry);
  }

  #measure(entry: Entry): void {
    const { set } = entry;
    if (entry.measuredAt === set.changed) return;
    const { size } = set;
    this.#totalSize += size - entry.size;
    entry.size = size;
    entry.measuredAt = set.changed;
  }

  #enforceBounds(): void {
    for (const entry of this.#empty) {
      if (this.#empty.size < ROLL_EMPTY_SETS_MAX) break;
      this.#evict(entry);
    }
    for (const entry of this.#unused) {
      if (this.#totalSize <= ROLL_SETS_INSTANCES_MAX) break;
      this.#evict(entry);
    }
  }

  #evict(entry: Entry): void {
    this.#entries.delete(entry.key);
    this.#unused.delete(entry);
    this.#empty.delete(entry);
    this.#totalSize -= entry.size;
    entry.set.close();
  }
}
