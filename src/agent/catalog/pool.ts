/** A bounded pool of shared resources, each of which is closed after a time without users. */
import type { Time } from '../../common/lib/environment.js';
import { overloadedError } from '../../common/model/errors.js';

export interface PooledResource {
  /** If true, the resource is kept although it is idle, unless the pool is full. */
  readonly isRetained?: boolean;
  close(): void;
}

export interface Lease<Resource> {
  readonly resource: Resource;
  release(): void;
}

interface Entry<Resource> {
  readonly resource: Resource;
  users: number;
  releasedAtMs: number;
}

export interface PoolOptions {
  readonly time: Time;
  readonly sizeMax: number;
  /** The plural name of the resources, for errors. */
  readonly name: string;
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
    const entry = this.#entries.get(key) ?? this.#createEntry(create);
    this.#entries.delete(key);
    this.#entries.set(key, entry);
    entry.users++;
    let isReleased = false;
    const release = () => {
      if (isReleased) return;
      isReleased = true;
      entry.users--;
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

  #createEntry(create: () => Resource): Entry<Resource> {
    if (this.#entries.size >= this.#options.sizeMax) this.#evict();
    return { resource: create(), users: 0, releasedAtMs: 0 };
  }

  #evict(): void {
    for (const [key, { users }] of this.#entries) if (users === 0) return this.#remove(key);
    const { sizeMax, name } = this.#options;
    throw overloadedError(`this agent has reached its limit of ${sizeMax} ${name}: use a member`);
  }

  #remove(key: string): void {
    const { resource } = this.#entries.get(key)!;
    this.#entries.delete(key);
    resource.close();
  }
}
