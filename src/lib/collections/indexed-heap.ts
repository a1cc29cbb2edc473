/**
 * Indexed binary heap for items whose priority changes: O(1) access to the first item and O(log n)
 * updates. `isBefore` alone determines the order, so the first item does not depend on the history
 * of operations.
 */

export interface Ranked {
  /** The item's position in the heap. Only `IndexedHeap` may set it. */
  rank: number;
}

/** A binary heap whose items store their own position, so that they can be updated and removed. */
export class Ranking<T extends Ranked> {
  readonly #items: T[] = [];
  readonly #isBefore: (a: T, b: T) => boolean;

  constructor(isBefore: (a: T, b: T) => boolean) {
    this.#isBefore = isBefore;
  }

  get first(): T | undefined {
    return this.#items[0];
  }

  add(item: T): void {
    this.#put(item, this.#items.length);
    this.#rise(item);
  }

  /** Restores the heap order after the item's priority has changed. */
  changed(item: T): void {
    this.#rise(item);
    this.#sink(item);
  }

  remove(item: T): void {
    const last = this.#items.pop()!;
    if (last === item) return;
    this.#put(last, item.rank);
    this.changed(last);
  }

  #rise(item: T): void {
    while (item.rank > 0) {
      const above = this.#items[(item.rank - 1) >> 1]!;
      if (!this.#isBefore(item, above)) return;
      this.#swap(item, above);
    }
  }

  #sink(item: T): void {
    for (;;) {
      const left = this.#items[2 * item.rank + 1];
      const right = this.#items[2 * item.rank + 2];
      const next = left && right && this.#isBefore(right, left) ? right : left;
      if (next === undefined || !this.#isBefore(next, item)) return;
      this.#swap(item, next);
    }
  }

  #swap(a: T, b: T): void {
    const { rank } = a;
    this.#put(a, b.rank);
    this.#put(b, rank);
  }

  #put(item: T, rank: number): void {
    item.rank = rank;
    this.#items[rank] = item;
  }
}
