/**
 * A first-in, first-out queue with cheap ends and a look at what is in it. Bounds are its owner's business.
 * What was taken is let go of at once, and arrays are reused: one that was dropped would keep what it held
 * from an early death, and the engine's collector pays for all that grows old.
 */

const CAPACITY_MIN = 16;

export class Fifo<T> {
  /** A ring; its length is a power of two. */
  #items: (T | undefined)[] = [];
  #head = 0;
  #length = 0;

  get length(): number {
    return this.#length;
  }

  push(item: T): void {
    if (this.#length === this.#items.length) this.#resize(Math.max(CAPACITY_MIN, 2 * this.#length));
    this.#items[this.#place(this.#length++)] = item;
  }

  peek(): T | undefined {
    return this.at(0);
  }

  /** Counted from the head; undefined behind the end. */
  at(position: number): T | undefined {
    return position < this.#length ? this.#items[this.#place(position)] : undefined;
  }

  shift(): T | undefined {
    if (this.#length === 0) return undefined;
    const item = this.#items[this.#head];
    this.#items[this.#head] = undefined;
    this.#head = this.#place(1);
    this.#length--;
    const capacity = this.#items.length;
    if (this.#length * 8 < capacity && capacity > CAPACITY_MIN) this.#resize(capacity / 2);
    return item;
  }

  /** From the head; do not change the queue meanwhile. */
  *[Symbol.iterator](): IterableIterator<T> {
    for (let i = 0; i < this.#length; i++) yield this.at(i)!;
  }

  clear(): void {
    this.#items = [];
    this.#head = 0;
    this.#length = 0;
  }

  #place(position: number): number {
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
