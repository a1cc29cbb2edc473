/** A set with one key for each instance of a list, updated by change. Pure. */
import type { Instance } from '../model/instance.js';
import { diffLists } from './list-diff.js';

export class InstanceKeys {
  readonly #getKey: (instance: Instance) => string | undefined;
  readonly #keys = new Set<string | undefined>();
  #instances: readonly Instance[] = [];

  /** `getKey` must return different keys for different IDs, or undefined to omit an instance. */
  constructor(getKey: (instance: Instance) => string | undefined) {
    this.#getKey = getKey;
  }

  has(key: string): boolean {
    return this.#keys.has(key);
  }

  update(instances: readonly Instance[]): void {
    const { removed, added } = diffLists(this.#instances, instances);
    this.#instances = instances;
    for (const instance of removed) this.#keys.delete(this.#getKey(instance));
    for (const instance of added) this.#keys.add(this.#getKey(instance));
  }
}
