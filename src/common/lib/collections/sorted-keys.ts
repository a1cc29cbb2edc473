/** A sorted copy of a collection's keys, for pagination. Its owner reports each change. */
import { countBefore } from './binary-search.js';

export class SortedKeys {
  readonly #keys: string[];

  constructor(keys: Iterable<string>) {
    this.#keys = [...keys].sort();
  }

  add(key: string): void {
    const position = countBefore(this.#keys, (other) => other < key);
    if (this.#keys[position] !== key) this.#keys.splice(position, 0, key);
  }

  delete(key: string): void {
    const position = countBefore(this.#keys, (other) => other < key);
    if (this.#keys[position] === key) this.#keys.splice(position, 1);
  }

  /** Returns the first key that is greater than `key`. */
  findNext(key: string): string | undefined {
    return this.#keys[countBefore(this.#keys, (other) => other <= key)];
  }
}
