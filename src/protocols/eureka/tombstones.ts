/**
 * Tombstones of the instances that recently disappeared from Eureka's lists, for `/apps/delta`.
 * They are found by comparing successive states of the catalog, so they include instances that a
 * traffic split hides. A member also compares while no client polls it, because a client may fail
 * over to it from another member.
 */
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { instancePath, servicePath } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/group-by.js';
import { LOCAL_MEMBER_IDENTITY } from '../../common/model/access.js';
import type { Instance } from '../../common/model/instance.js';
import type { CompatDeps } from '../http-common/compat-api.js';
import { type Deletions, listInstances, toInstanceKey } from './response-encoders.js';

/** How long a tombstone is retained. Eureka retains changes for the same time. */
const RETENTION_MS = 180_000;
/** Maximum number of tombstones. The oldest is dropped first. */
const TOMBSTONES_MAX = 10_000;
const REFRESH_INTERVAL_MS = 5_000;

interface Tombstone {
  readonly instance: Instance;
  readonly expiresAtMs: number;
}

class Tombstones {
  readonly #deps: CompatDeps;
  #catalog: CatalogState | undefined;
  /** The listed instances of each service, at the state of `#catalog`. */
  readonly #listed = new Map<string, readonly Instance[]>();
  /** Tombstones by instance key, oldest first. */
  readonly #tombstones = new Map<string, Tombstone>();
  /** Increases whenever `#tombstones` changes. */
  #version = 0;

  constructor(deps: CompatDeps) {
    this.#deps = deps;
  }

  /** Starts refreshing periodically, and returns a function that stops it. */
  start(): () => void {
    // While the catalog is unavailable, nothing is removed from it.
    return this.#deps.time.every(REFRESH_INTERVAL_MS, () => void this.refresh().catch(() => {}));
  }

  /**
   * Records the instances that were removed since the last call, and drops old tombstones. Returns
   * the unfiltered catalog.
   */
  async refresh(): Promise<CatalogState> {
    const { catalogCache, namespace, time } = this.#deps;
    const catalog = await catalogCache.readAll({ identities: [LOCAL_MEMBER_IDENTITY], namespace });
    const previous = this.#catalog;
    this.#catalog = catalog;
    if (catalog.services !== previous?.services)
      for (const name of new Set([...this.#listed.keys(), ...catalog.services.keys()])) {
        const isUnchanged =
          catalog.services.get(name) === previous?.services.get(name) &&
          catalog.versionPolicies.get(name) === previous?.versionPolicies.get(name);
        if (!isUnchanged) this.#updateService(name, listInstances(catalog, name));
      }
    for (const [key, { expiresAtMs }] of this.#tombstones) {
      if (this.#tombstones.size <= TOMBSTONES_MAX && expiresAtMs > time.nowMs()) break;
      this.#tombstones.delete(key);
      this.#version++;
    }
    return catalog;
  }

  /** Returns the removed instances of the services that the client may read. */
  list(identities: readonly string[]): Deletions {
    const { access } = this.#deps.service;
    const removed = [...this.#tombstones.values()].map(({ instance }) => instance);
    const services = [...new Set(removed.map(({ service }) => service))];
    const hidden = new Set(
      services.filter((name) => !access.allows(identities, 'read', servicePath(name))),
    );
    return {
      instances: removed.filter(({ service }) => !hidden.has(service)),
      key: [this.#version, ...hidden].join('/'),
    };
  }

  #updateService(name: string, instances: readonly Instance[]): void {
    const { service, time } = this.#deps;
    const ids = new Set(instances.map(({ id }) => id));
    for (const instance of this.#listed.get(name) ?? []) {
      if (ids.has(instance.id)) continue;
      const key = toInstanceKey(instance);
      this.#tombstones.delete(key);
      this.#tombstones.set(key, { instance, expiresAtMs: time.nowMs() + RETENTION_MS });
      this.#version++;
    }
    // A node's ACL is deleted with it, so an instance that an ACL hides gets no tombstone.
    const visible = instances.filter(({ id }) =>
      service.access.isVisibleByAcl([], instancePath(name, id)),
    );
    if (instances.length === 0) this.#listed.delete(name);
    else this.#listed.set(name, visible);
  }
}

/** Returns the tombstones of the listener that `deps` belongs to. */
export const getTombstones = memoizeWeak((deps: CompatDeps) => new Tombstones(deps));
