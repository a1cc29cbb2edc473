/**
 * Who has most of something, while all get more and less: the first is found at once, and a change costs a few steps. Who comes
 * first is for `isBefore` to say, so that it does not depend on what happened earlier.
 */

export interface Ranked {
  /** Owned by `Ranking`. */
  rank: number;
}

/** A binary heap whose items know their places. */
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

  /** It has more now, or less. */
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
