/**
 * Requests under way to the instances of one view, and what they took: kept across lists, pickers and policies. Counts
 * stand side by side in one table, so that a pick among twenty thousand reads no more of memory than it must. Pure.
 * Invariant: nobody counts on a row that is free.
 */
import type { CallTimes } from '../../lib/latency-histogram.js';
import type { Instance } from '../../model/instance.js';

const ROWS_FIRST = 16;

type Some = readonly Pick<Instance, 'id'>[];

/** Of one view. */
export class ActiveTable {
  /** By row; another array when there are more rows than it has. */
  counts = new Int32Array(ROWS_FIRST);
  readonly #free: number[] = [];
  #used = 0;

  /** A row with 0. */
  take(): number {
    const row = this.#free.pop() ?? this.#used++;
    if (row >= this.counts.length) {
      const grown = new Int32Array(this.counts.length * 2);
      grown.set(this.counts);
      this.counts = grown;
    }
    this.counts[row] = 0;
    return row;
  }

  free(row: number): void {
    this.#free.push(row);
  }
}

/** Of one instance: one object per id, the same in every picker. */
export class Load {
  readonly latency = new PeakEwma();
  readonly table: ActiveTable;
  readonly row: number;
  /** Calls since the last report; most instances of a large service are never called from here. */
  times: CallTimes | undefined;

  constructor(table: ActiveTable) {
    this.table = table;
    this.row = table.take();
  }

  /** Requests under way. */
  get active(): number {
    return this.table.counts[this.row]!;
  }

  set active(count: number) {
    this.table.counts[this.row] = count;
  }
}

export class Loads {
  readonly #table = new ActiveTable();
  readonly #byId = new Map<string, Load>();
  /** Who left with requests under way. */
  readonly #left = new Set<string>();

  get(id: string): Load | undefined {
    return this.#byId.get(id);
  }

  loadOf(id: string): Load {
    let load = this.#byId.get(id);
    if (load === undefined) {
      load = new Load(this.#table);
      this.#byId.set(id, load);
    }
    return load;
  }

  countAnew(): void {
    for (const load of this.#byId.values()) load.times = undefined;
  }

  /** Forgets who left, once it has no requests under way. `before` and `after`: where two lists differ. */
  retain({ before, after }: { readonly before: Some; readonly after: Some }): void {
    for (const { id } of before) this.#left.add(id);
    for (const { id } of after) this.#left.delete(id);
    for (const id of this.#left) {
      const load = this.#byId.get(id);
      if (load !== undefined && load.active > 0) continue;
      this.#left.delete(id);
      this.#byId.delete(id);
      if (load !== undefined) this.#table.free(load.row);
    }
  }
}

/** In so long, what was measured falls to 1/e of its weight: a tenfold peak is forgotten in a dozen seconds. */
const DECAY_MS = 5_000;

/**
 * A moving average of latency that believes bad news at once: a peak counts in full, what is lower is blended
 * in, and what is not heard of again fades to nothing (Finagle's peak EWMA). Pure.
 */
export class PeakEwma {
  #latencyMs = Number.NaN;
  #atMs = 0;

  /** What is no latency (negative, NaN, infinite) is not added. */
  add(latencyMs: number, nowMs: number): void {
    if (!(latencyMs >= 0 && latencyMs < Number.POSITIVE_INFINITY)) return;
    const kept = this.#keptAt(nowMs);
    const faded = this.#latencyMs * kept;
    this.#latencyMs = faded > latencyMs ? faded + latencyMs * (1 - kept) : latencyMs;
    this.#atMs = Math.max(this.#atMs, nowMs);
  }

  /** NaN before the first. */
  at(nowMs: number): number {
    return this.#latencyMs * this.#keptAt(nowMs);
  }

  #keptAt(nowMs: number): number {
    const age = nowMs - this.#atMs;
    return age > 0 ? Math.exp(-age / DECAY_MS) : 1;
  }
}
