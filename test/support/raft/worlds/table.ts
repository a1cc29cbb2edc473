/**
 * The set of visited states: an open-addressing hash table of fixed-width rows of numbers. Rows are
 * compared in full, so a hash collision never merges two states. Each row also records how it was
 * first reached.
 */

const EMPTY = 0xffffffff;

export class StateTable {
  readonly #width: number;
  #rows: Uint32Array;
  #slots: Uint32Array;
  #origins: Uint32Array;
  #count = 0;

  constructor(width: number) {
    this.#width = width;
    this.#rows = new Uint32Array(width << 16);
    this.#origins = new Uint32Array(2 << 16);
    this.#slots = new Uint32Array(1 << 18).fill(EMPTY);
  }

  get count(): number {
    return this.#count;
  }

  row(index: number): Uint32Array {
    return this.#rows.subarray(index * this.#width, (index + 1) * this.#width);
  }

  /** Returns the parent state of a row and the action that led from it. */
  origin(index: number): readonly [parent: number, action: number] {
    return [this.#origins[2 * index]!, this.#origins[2 * index + 1]!];
  }

  /** Adds a row unless it is already present. Returns true if it is new. */
  add(row: readonly number[], origin: readonly [parent: number, action: number]): boolean {
    const slot = this.#findSlot(row);
    if (this.#slots[slot] !== EMPTY) return false;
    this.#reserve();
    this.#rows.set(row, this.#count * this.#width);
    this.#origins.set(origin, 2 * this.#count);
    this.#slots[slot] = this.#count++;
    if (this.#count * 2 > this.#slots.length) this.#rehash();
    return true;
  }

  #findSlot(row: ArrayLike<number>): number {
    const mask = this.#slots.length - 1;
    let slot = hashRow(row) & mask;
    for (let index = this.#slots[slot]!; index !== EMPTY; index = this.#slots[slot]!) {
      if (this.#equals(index, row)) return slot;
      slot = (slot + 1) & mask;
    }
    return slot;
  }

  #equals(index: number, row: ArrayLike<number>): boolean {
    const base = index * this.#width;
    for (let i = 0; i < this.#width; i++) if (this.#rows[base + i] !== row[i]) return false;
    return true;
  }

  #reserve(): void {
    if (this.#count * this.#width < this.#rows.length) return;
    this.#rows = doubleCapacity(this.#rows);
    this.#origins = doubleCapacity(this.#origins);
  }

  #rehash(): void {
    this.#slots = new Uint32Array(this.#slots.length * 2).fill(EMPTY);
    const mask = this.#slots.length - 1;
    for (let index = 0; index < this.#count; index++) {
      let slot = hashRow(this.row(index)) & mask;
      while (this.#slots[slot] !== EMPTY) slot = (slot + 1) & mask;
      this.#slots[slot] = index;
    }
  }
}

function doubleCapacity(array: Uint32Array): Uint32Array {
  const larger = new Uint32Array(array.length * 2);
  larger.set(array);
  return larger;
}

function hashRow(row: ArrayLike<number>): number {
  let hash = 0x9e3779b9;
  for (let i = 0; i < row.length; i++) {
    hash = Math.imul(hash ^ row[i]!, 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  }
  return (hash ^ (hash >>> 16)) >>> 0;
}
