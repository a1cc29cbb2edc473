/** A bounded pool of shared resources, each of which is closed after a time without users. */

import type { BudgetedView, ViewBudget } from '../../common/admission/view-budget.js';
import type { Time } from '../../common/lib/environment.js';
import { overloadedError, type RollcallError } from '../../common/model/errors.js';

export interface PooledResource {
  /** If true, the resource is kept although it is idle, unless the pool is full. */
  readonly isRetained?: boolean;
  /** The pool sets it. The resource calls it with its estimated memory, and may then be closed. */
  onResize?: (bytes: number) => void;
  /** `error` is the reason if the resource is evicted for lack of memory. */
  close(error?: RollcallError): void;
}

export interface Lease<Resource> {
  readonly resource: Resource;
  release(): void;
}

interface Entry<Resource> extends BudgetedView {
  readonly resource: Resource;
  users: number;
  releasedAtMs: number;
}

export interface PoolOptions {
  readonly time: Time;
  readonly sizeMax: number;
  /** The plural name of the resources, for errors. */
  readonly name: string;
  /** Bounds the memory of the resources. The pool counts as one of its clients. */
  readonly budget?: ViewBudget;
}

export class Pool<Resource extends PooledResource> {
  readonly #options: PoolOptions;
  /** From the least to the most recently acquired. */
  readonly #entries = new Map<string, Entry<Resource>>();

  constructor(options: PoolOptions) {
    this.#options = options;
  }

  get size(): number {
    return this.#entries.size;
  }

  peek(key: string): Resource | undefined {
    return this.#entries.get(key)?.resource;
  }

  *[Symbol.iterator](): Generator<Resource> {
    for (const { resource } of this.#entries.values()) yield resource;
  }

  /** Throws OVERLOADED if the pool is full and all its resources are in use. */
  acquire(key: string, create: () => Resource): Lease<Resource> {
    const entry = this.#entries.get(key) ?? this.#createEntry(key, create);
    const { budget, name } = this.#options;
    budget?.markUsed(entry, name);
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    entry.users++;
    let isReleased = false;
    const release = () => {
      if (isReleased) return;
      isReleased = true;
      if (--entry.users === 0) budget?.markUnused(entry);
      entry.releasedAtMs = this.#options.time.nowMs();
    };
    return { resource: entry.resource, release };
  }

  /** Closes the resources that have had no user for `idleMs`. */
  sweep(idleMs: number): void {
    const nowMs = this.#options.time.nowMs();
    for (const [key, { resource, users, releasedAtMs }] of this.#entries)
      if (users === 0 && nowMs - releasedAtMs >= idleMs && !resource.isRetained) this.#remove(key);
  }

  close(): void {
    for (const key of this.#entries.keys()) this.#remove(key);
  }

  #createEntry(key: string, create: () => Resource): Entry<Resource> {
    if (this.#entries.size >= this.#options.sizeMax) this.#evict();
    const evict = (error: RollcallError) => this.#remove(key, error);
    const entry = { resource: create(), users: 0, releasedAtMs: 0, evict };
    entry.resource.onResize = (bytes) => this.#options.budget?.resize(entry, bytes);
    return entry;
  }

  #evict(): void {
    for (const [key, { users }] of this.#entries) if (users === 0) return this.#remove(key);
    const { sizeMax, name } = this.#options;
    throw overloadedError(`this agent has reached its limit of ${sizeMax} ${name}: use a member`);
  }

  #remove(key: string, error?: RollcallError): void {
    const entry = this.#entries.get(key)!;
    this.#entries.delete(key);
    this.#options.budget?.delete(entry);
    entry.resource.close(error);
  }
}
