/**
 * One connection pool per instance that has received requests. When an instance deregisters,
 * drains, moves or changes its role, its pool is retired: it gets no new requests and closes after
 * its last one. Retired pools are limited in number and time, and one that exceeds a limit is
 * destroyed.
 */
import { errors, Pool } from 'undici';
import { RETIRED_POOL_MS_MAX, RETIRED_POOLS_MAX } from '../../../common/model/client-limits.js';
import type { AcquireOptions, Discovery, Instance, PickHandle } from '../../index.js';
import { createActivePoolKeys, getHttpAddress, getOrigin, getPoolKey } from './address.js';

interface PoolEntry {
  readonly registrationKey: string;
  readonly pool: Pool;
}

export type PoolWatcher = (pool: Pool) => void;

export class Pools {
  readonly #options: Pool.Options;
  readonly #onOpen: PoolWatcher;
  readonly #byId = new Map<string, PoolEntry>();
  readonly #activeKeys = createActivePoolKeys();
  /** The retired pools that are still draining, oldest first. */
  readonly #retired = new Map<Pool, Promise<void>>();

  constructor(options: Pool.Options, onOpen: PoolWatcher) {
    this.#options = options;
    this.#onOpen = onOpen;
  }

  poolFor(instance: Instance): Pool {
    const registrationKey = getPoolKey(instance);
    const entry = this.#byId.get(instance.id);
    if (entry?.registrationKey === registrationKey) return entry.pool;
    if (entry !== undefined) this.#retire(instance.id, entry);
    const pool = new Pool(getOrigin(getHttpAddress(instance)), this.#options);
    this.#onOpen(pool);
    this.#byId.set(instance.id, { registrationKey, pool });
    return pool;
  }

  /** Retires every pool that does not belong to one of these instances. */
  retainOnly(instances: readonly Instance[]): void {
    if (this.#byId.size === 0) return;
    this.#activeKeys.update(instances);
    for (const [id, entry] of this.#byId)
      if (!this.#activeKeys.has(entry.registrationKey)) this.#retire(id, entry);
  }

  /** Closes all pools after their in-flight requests have finished. */
  async close(): Promise<void> {
    this.retainOnly([]);
    await Promise.all(this.#retired.values());
  }

  async destroy(error: Error | null): Promise<void> {
    this.retainOnly([]);
    await Promise.all([...this.#retired.keys()].map((pool) => pool.destroy(error)));
  }

  #retire(id: string, { pool }: PoolEntry): void {
    this.#byId.delete(id);
    const timer = setTimeout(() => this.#destroyPool(pool), RETIRED_POOL_MS_MAX).unref();
    const onClosed = (): void => {
      clearTimeout(timer);
      this.#retired.delete(pool);
    };
    // `close()` rejects if the pool is destroyed in the meantime.
    this.#retired.set(pool, pool.close().then(onClosed, onClosed));
    const [oldestPool] = this.#retired.keys();
    if (this.#retired.size > RETIRED_POOLS_MAX) this.#destroyPool(oldestPool!);
  }

  #destroyPool(pool: Pool): void {
    this.#retired.delete(pool);
    // Ignore errors: the pool's requests fail on their own, and there is no one else to notify.
    pool.destroy().catch(() => undefined);
  }
}

/**
 * The state that a dispatcher keeps for one service: its `Discovery`, and a connection pool for
 * each instance that was called.
 */
export class ServicePools extends Pools {
  readonly discovery: Discovery;
  readonly #subscription: Disposable;

  constructor(discovery: Discovery, options: Pool.Options, onOpen: PoolWatcher) {
    super(options, onOpen);
    this.discovery = discovery;
    this.#subscription = discovery.subscribe(({ state, instances }) => {
      this.retainOnly(state === 'CLOSED' ? [] : instances);
    });
  }

  get isLoaded(): boolean {
    return this.discovery.state !== 'PENDING';
  }

  /**
   * Picks an instance. Throws if the `Discovery` is closed, because connection pools opened after
   * that would never be closed.
   */
  acquire(options: AcquireOptions): PickHandle {
    const { service, state } = this.discovery;
    if (state === 'CLOSED') throw new errors.ClientClosedError(`the view of ${service} was closed`);
    return this.discovery.acquire(options);
  }

  override close(): Promise<void> {
    this.#subscription[Symbol.dispose]();
    return super.close();
  }

  override destroy(error: Error | null): Promise<void> {
    this.#subscription[Symbol.dispose]();
    return super.destroy(error);
  }
}
