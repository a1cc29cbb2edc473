/** Maps origins such as `http://web.rollcall` to services and their connection pools. */
import type { Pool } from 'undici';
import { LruCache } from '../../../common/lib/collections/lru-cache.js';
import { DISPATCHER_SERVICES_MAX } from '../../../common/model/client-limits.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { Client, Discovery } from '../../index.js';
import { type PoolWatcher, ServicePools } from './connection-pools.js';

const CONNECT_TIMEOUT_MS = 2_000;
const SERVICE_HOST = /^https?:\/\/([^/:]+)\.rollcall(?::\d+)?\/?$/i;

/** Returns the service that an origin names, if any. */
export function parseServiceOrigin(origin: string): string | undefined {
  return SERVICE_HOST.exec(origin)?.[1];
}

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
   * throws INVALID_ARGUMENT for every other origin, because callers give it that service's credentials.
   */
  resolve(origin: string): ServicePools | undefined {
    const source = this.#source;
    const name = parseServiceOrigin(origin);
    // URL hosts are lowercase.
    if (!isClient(source) && name?.toLowerCase() !== source.service.toLowerCase())
      throw invalidArgument(
        `cannot call ${origin} with a view of ${source.service}: use http://${source.service}.rollcall, or pass the client instead of the view`,
      );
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
    const poolOptions: Pool.Options = { connectTimeout: CONNECT_TIMEOUT_MS, ...this.#poolOptions };
    const servicePools = new ServicePools(
      isClient(source) ? source.discover(name) : source,
      poolOptions,
      this.#onOpen,
    );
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
