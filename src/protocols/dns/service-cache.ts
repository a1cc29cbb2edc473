/**
 * Cache of frequently queried services, so that most DNS responses need only a check for changes.
 * If permissions depend on the client's address, the cache is bypassed and every query reads the
 * catalog.
 */

import type { Rolls } from '../../api/cache/catalog-cache.js';
import type { Party } from '../../api/member-fanout.js';
import type { Instance } from '../../model/instance.js';
import type { Access } from '../../server/service.js';

type Instances = readonly Instance[];

export interface KeptService {
  /**
   * The current instances; the array stays identical until something changes. Undefined if the
   * service must be read again.
   */
  readonly instances: Instances | undefined;
}

export class KeptServices {
  readonly #rolls: Rolls;
  readonly #access: Access;
  readonly #kept = new Map<string, Kept>();

  constructor(rolls: Rolls, access: Access) {
    this.#rolls = rolls;
    this.#access = access;
  }

  /**
   * Caches a service, given the `instances` just returned to `principal`. Returns undefined if
   * visibility differs between clients, or if `instances` is already stale.
   */
  keep(service: string, reader: Party, read: Instances): KeptService | undefined {
    if (this.#access.heedsAddresses) return undefined;
    const known = this.#kept.get(service);
    if (known?.instances === read) return known;
    known?.stop();
    this.#kept.delete(service);
    const kept = new Kept(
      this.#access,
      this.#rolls.follow(service, reader, () => {}),
    );
    // The catalog cache may have replaced its entry with one that has not loaded yet.
    if (kept.instances !== read) return void kept.stop();
    this.#kept.set(service, kept);
    return kept;
  }

  /** Evicts the services that have not been queried since the last sweep. */
  sweep(): void {
    for (const [service, kept] of this.#kept) {
      if (kept.wasAsked) kept.wasAsked = false;
      else {
        kept.stop();
        this.#kept.delete(service);
      }
    }
  }
}

class Kept implements KeptService {
  readonly #access: Access;
  readonly #followed: ReturnType<Rolls['follow']>;
  /** Identifies the version of the RBAC rules under which the service was cached. */
  readonly #era: object;
  wasAsked = true;

  constructor(access: Access, followed: ReturnType<Rolls['follow']>) {
    this.#access = access;
    this.#followed = followed;
    this.#era = access.era;
  }

  get instances(): Instances | undefined {
    this.wasAsked = true;
    if (this.#access.era !== this.#era || this.#access.heedsAddresses) return undefined;
    try {
      return this.#followed.show().instances;
    } catch {
      // The subscription has closed. If the cause persists, the next read reports it.
      return undefined;
    }
  }

  stop(): void {
    this.#followed.stop();
  }
}
