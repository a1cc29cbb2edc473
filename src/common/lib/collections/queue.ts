/**
 * FIFO queue on a ring buffer, with O(1) push, shift and indexed access. It is unbounded; the owner
 * enforces limits. Slots are cleared on removal and on resize, because stale references would
 * promote items to V8's old generation, where garbage collection is expensive.
 */

const CAPACITY_MIN = 16;

export class Fifo<T> {
  /** The ring buffer. Its length is a power of two. */
  #items: (T | undefined)[] = [];
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(item: T): void {
    if (this.#length === this.#items.length) this.#resize(Math.max(CAPACITY_MIN, 2 * this.#length));
    this.#items[this.#toIndex(this.#length++)] = item;
  }

  peek(): T | undefined {
    return this.at(0);
  }

  /** Returns the item at `position`, counted from the head, or undefined if it is out of range. */
  at(position: number): T | undefined {
    return position < this.#length ? this.#items[this.#toIndex(position)] : undefined;
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head] = undefined;
    this.#head = this.#toIndex(1);
    this.#length--;
    const capacity = this.#items.length;
    if (this.#length * 8 < capacity && capacity > CAPACITY_MIN) this.#resize(capacity / 2);
    return item;
  }

  /** Iterates from head to tail. The queue must not be modified during iteration. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (let i = 0; i < this.#length; i++) yield this.at(i)!;
  }

  clear(): void {
    this.#items = [];
    this.#head = 0;
    this.#length = 0;
  }

  #toIndex(position: number): number {
    return (this.#head + position) & (this.#items.length - 1);
  }

  #resize(capacity: number): void {
    const items = new Array<T | undefined>(capacity).fill(undefined);
    for (let i = 0; i < this.#length; i++) items[i] = this.at(i);
    this.#items.fill(undefined);
    this.#items = items;
    this.#head = 0;
  }
}
