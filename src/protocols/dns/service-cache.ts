/**
 * Cache of frequently queried services, so that most DNS responses need only a check for changes.
 * If permissions depend on the client's address, the cache is bypassed and every query reads the
 * catalog.
 */

import type { InRegion } from '../../common/catalog/catalog-reader.js';
import type { Instance } from '../../common/model/instance.js';
import type { AccessChecker } from '../../server/member/member-api.js';
import type { CatalogCache } from '../api/cache/catalog-cache.js';
import type { Principal } from '../api/member-fanout.js';
import type { CachedService } from './backend.js';

type Instances = readonly Instance[];

export class DnsServiceCache {
  readonly #catalogCache: CatalogCache;
  readonly #access: AccessChecker;
  readonly #entries = new Map<string, CacheEntry>();

  constructor(catalogCache: CatalogCache, access: AccessChecker) {
    this.#catalogCache = catalogCache;
    this.#access = access;
  }

  /**
   * Caches a service, given the `instances` just returned to `principal`. Returns undefined if
   * visibility differs between clients, or if `instances` is already stale.
   */
  add(
    service: string,
    principal: InRegion<Principal>,
    instances: Instances,
  ): CachedService | undefined {
    if (this.#access.dependsOnAddress) return undefined;
    const key = `${service}/${principal.region ?? ''}`;
    const existingEntry = this.#entries.get(key);
    if (existingEntry?.instances === instances) return existingEntry;
    existingEntry?.stop();
    this.#entries.delete(key);
    const entry = new CacheEntry(
      this.#access,
      this.#catalogCache.watch(service, principal, () => {}),
    );
    // Do not cache the service if the new subscription has different instances than the caller
    // read, for example because it has not finished loading.
    if (entry.instances !== instances) return void entry.stop();
    this.#entries.set(key, entry);
    return entry;
  }

  /** Evicts the services that have not been queried since the last sweep. */
  sweep(): void {
    for (const [key, entry] of this.#entries) {
      if (entry.wasUsed) entry.wasUsed = false;
      else {
        entry.stop();
        this.#entries.delete(key);
      }
    }
  }

  close(): void {
    for (const entry of this.#entries.values()) entry.stop();
    this.#entries.clear();
  }
}

class CacheEntry implements CachedService {
  readonly #access: AccessChecker;
  readonly #subscription: ReturnType<CatalogCache['watch']>;
  /** Identifies the version of the RBAC rules under which the service was cached. */
  readonly #policyVersion: object;
  readonly #aclVersion: object;
  wasUsed = true;

  constructor(access: AccessChecker, subscription: ReturnType<CatalogCache['watch']>) {
    this.#access = access;
    this.#subscription = subscription;
    this.#policyVersion = access.rulesVersion;
    this.#aclVersion = access.aclVersion;
  }

  get instances(): Instances | undefined {
    this.wasUsed = true;
    const { rulesVersion, aclVersion, dependsOnAddress } = this.#access;
    if (rulesVersion !== this.#policyVersion || aclVersion !== this.#aclVersion || dependsOnAddress)
      return undefined;
    try {
      return this.#subscription.getState().instances;
    } catch {
      // The catalog subscription has closed, so report a cache miss. If the cause persists, the
      // uncached read reports the error.
      return undefined;
    }
  }

  stop(): void {
    this.#subscription.stop();
  }
}
