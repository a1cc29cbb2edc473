/** Maps origins such as `http://web.rollcall` to services and their connection pools. */
import type { Pool } from 'undici';
import { LruCache } from '../../../common/lib/collections/lru-cache.js';
import { DISPATCHER_SERVICES_MAX } from '../../../common/model/client-limits.js';
import type { Client, Discovery } from '../../index.js';
import { parseOriginHost, parseServiceOrigin, validateViewHost } from './address.js';
import { type PoolWatcher, ServicePools } from './connection-pools.js';

/** Closes the views of the routers that were never closed, once their last socket has closed. */
const viewFinalizers = new FinalizationRegistry<Discovery>((view) => view.close().catch(() => {}));

export function isClient(source: Client | Discovery): source is Client {
  return 'discover' in source;
}

export class ServiceRouter {
  readonly #source: Client | Discovery;
  readonly #poolOptions: Pool.Options | undefined;
  readonly #onOpen: PoolWatcher;
  readonly #services = new LruCache<string, ServicePools>(DISPATCHER_SERVICES_MAX);

  constructor(
    source: Client | Discovery,
    poolOptions: Pool.Options | undefined,
    onOpen: PoolWatcher,
  ) {
    this.#source = source;
    this.#poolOptions = poolOptions;
    this.#onOpen = onOpen;
  }

  /**
   * Returns the service for an origin, or undefined for an ordinary host. A router for a `Discovery`
   * throws INVALID_ARGUMENT for every other origin.
   */
  resolve(origin: string): ServicePools | undefined {
    const source = this.#source;
    const error = isClient(source)
      ? undefined
      : validateViewHost(source.service, parseOriginHost(origin));
    if (error !== undefined) throw error;
    const name = isClient(source) ? parseServiceOrigin(origin) : source.service;
    return name === undefined ? undefined : (this.#services.get(name) ?? this.#open(name));
  }

  /** Closes the pools with `closePools`, and then the views that this router has opened. */
  async close(closePools: (pools: ServicePools) => Promise<void>): Promise<void> {
    const services = [...this.#services.values()];
    await Promise.all(services.map(closePools));
    if (isClient(this.#source))
      await Promise.all(services.map(({ discovery }) => discovery.close()));
  }

  #open(name: string): ServicePools {
    const source = this.#source;
    const servicePools = new ServicePools(
      isClient(source) ? source.discover(name) : source,
      this.#poolOptions ?? {},
      this.#onOpen,
    );
    if (isClient(source)) viewFinalizers.register(servicePools, servicePools.discovery);
    const evictedPools = this.#services.set(name, servicePools);
    // Close the evicted service's pools after its in-flight requests finish. This fails only if the
    // client is closing, which closes the service's `Discovery` anyway.
    evictedPools
      ?.close()
      .then(() => evictedPools.discovery.close())
      .catch(() => {});
    return servicePools;
  }
}
