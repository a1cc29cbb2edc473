/**
 * Indexed binary heap for items whose priority changes: O(1) access to the first item and O(log n)
 * updates. `isBefore` alone determines the order, so the first item does not depend on the history
 * of operations.
 */

export interface HeapItem {
  /** The item's position in the heap. Only `IndexedHeap` may set it. */
  heapIndex: number;
}

/** A binary heap whose items store their own position, so that they can be updated and removed. */
export class IndexedHeap<T extends HeapItem> {
  readonly #items: T[] = [];
  readonly #isBefore: (a: T, b: T) => boolean;

  constructor(isBefore: (a: T, b: T) => boolean) {
    this.#isBefore = isBefore;
  }

  get first(): T | undefined {
    return this.#items[0];
  }

  add(item: T): void {
    this.#setAt(item, this.#items.length);
    this.#siftUp(item);
  }

  /** Restores the heap order after the item's priority has changed. */
  update(item: T): void {
    this.#siftUp(item);
    this.#siftDown(item);
  }

  remove(item: T): void {
    const lastItem = this.#items.pop()!;
    if (lastItem === item) return;
    this.#setAt(lastItem, item.heapIndex);
    this.update(lastItem);
  }

  #siftUp(item: T): void {
    while (item.heapIndex > 0) {
      const parent = this.#items[(item.heapIndex - 1) >> 1]!;
      if (!this.#isBefore(item, parent)) return;
      this.#swap(item, parent);
    }
  }

  #siftDown(item: T): void {
    for (;;) {
      const left = this.#items[2 * item.heapIndex + 1];
      const right = this.#items[2 * item.heapIndex + 2];
      const child = left && right && this.#isBefore(right, left) ? right : left;
      if (child === undefined || !this.#isBefore(child, item)) return;
      this.#swap(item, child);
    }
  }

  #swap(a: T, b: T): void {
    const { heapIndex } = a;
    this.#setAt(a, b.heapIndex);
    this.#setAt(b, heapIndex);
  }

  #setAt(item: T, heapIndex: number): void {
    item.heapIndex = heapIndex;
    this.#items[heapIndex] = item;
  }
}
