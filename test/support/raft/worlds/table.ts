/**
 * The set of visited states: an open-addressing hash table of fixed-width rows of numbers. Rows are
 * compared in full, so a hash collision never merges two states. Each row also records how it was
 * first reached.
 */

const EMPTY = 0xffffffff;

export class Table {
  readonly #width: number;
  #rows: Uint32Array;
  #slots: Uint32Array;
  #from: Uint32Array;
  #count = 0;

  constructor(width: number) {
    this.#width = width;
    this.#rows = new Uint32Array(width << 16);
    this.#from = new Uint32Array(2 << 16);
    this.#slots = new Uint32Array(1 << 18).fill(EMPTY);
  }

  get count(): number {
    return this.#count;
  }

  row(at: number): Uint32Array {
    return this.#rows.subarray(at * this.#width, (at + 1) * this.#width);
  }

  /** Returns the parent state of a row and the action that led from it. */
  origin(at: number): readonly [parent: number, action: number] {
    return [this.#from[2 * at]!, this.#from[2 * at + 1]!];
  }

  /** Adds a row unless it is already present. Returns true if it is new. */
  add(row: readonly number[], origin: readonly [parent: number, action: number]): boolean {
    const slot = this.#slotOf(row);
    if (this.#slots[slot] !== EMPTY) return false;
    this.#reserve();
    this.#rows.set(row, this.#count * this.#width);
    this.#from.set(origin, 2 * this.#count);
    this.#slots[slot] = this.#count++;
    if (this.#count * 2 > this.#slots.length) this.#spread();
    return true;
  }

  #slotOf(row: ArrayLike<number>): number {
    const mask = this.#slots.length - 1;
    let slot = hashOf(row) & mask;
    for (let at = this.#slots[slot]!; at !== EMPTY; at = this.#slots[slot]!) {
      if (this.#equals(at, row)) return slot;
      slot = (slot + 1) & mask;
    }
    return slot;
  }

  #equals(at: number, row: ArrayLike<number>): boolean {
    const base = at * this.#width;
    for (let i = 0; i < this.#width; i++) if (this.#rows[base + i] !== row[i]) return false;
    return true;
  }

  #reserve(): void {
    if (this.#count * this.#width < this.#rows.length) return;
    this.#rows = grown(this.#rows);
    this.#from = grown(this.#from);
  }

  #spread(): void {
    this.#slots = new Uint32Array(this.#slots.length * 2).fill(EMPTY);
    const mask = this.#slots.length - 1;
    for (let at = 0; at < this.#count; at++) {
      let slot = hashOf(this.row(at)) & mask;
      while (this.#slots[slot] !== EMPTY) slot = (slot + 1) & mask;
      this.#slots[slot] = at;
    }
  }
}

function grown(array: Uint32Array): Uint32Array {
  const twice = new Uint32Array(array.length * 2);
  twice.set(array);
  return twice;
}

function hashOf(row: ArrayLike<number>): number {
  let hash = 0x9e3779b9;
  for (let i = 0; i < row.length; i++) {
    hash = Math.imul(hash ^ row[i]!, 0x85ebca6b);
    hash = Math.imul(hash ^ (hash >>> 13), 0xc2b2ae35);
  }
  return (hash ^ (hash >>> 16)) >>> 0;
}
