/**
 * One connection pool per instance that has received requests. When an instance deregisters,
 * drains, moves or changes its role, its pool is retired: it gets no new requests and closes after
 * its last one. The caller's requests in flight therefore bound the number of retired pools.
 */
import { Socket } from 'node:net';
import { type buildConnector, Client, errors, Pool } from 'undici';
import { startConnectTimer } from '../../../common/lib/time/connect-timer.js';
import { afterNextPoll, systemTime } from '../../../common/lib/time/system-clock.js';
import { CONNECT_TIMEOUT_MS } from '../../../common/model/client-limits.js';
import type { AcquireOptions, Discovery, Instance, InstanceSet, PickHandle } from '../../index.js';
import { type DeadPeerDetector, getDeadPeerDetector } from '../shared/dead-peer-detector.js';
import { subscribeWeakly } from '../shared/weak-subscription.js';
import { createActivePoolKeys, getHttpAddress, getOrigin, getPoolKey } from './address.js';

interface PoolEntry {
  readonly registrationKey: string;
  /** The pool for ordinary requests, and the one for upgrades. Each is created on first use. */
  readonly pools: Map<boolean, Pool>;
}

export type PoolWatcher = (pool: Pool) => void;
type SocketListener = (instance: Instance, socket: Socket) => void;

export class Pools {
  readonly #options: Pool.Options;
  readonly #onSocket: SocketListener | undefined;
  readonly #onOpen: PoolWatcher;
  readonly #byId = new Map<string, PoolEntry>();
  readonly #activeKeys = createActivePoolKeys();
  /** The retired pools that are still draining. */
  readonly #retired = new Map<Pool, Promise<void>>();

  constructor(options: Pool.Options, onOpen: PoolWatcher, onSocket?: SocketListener) {
    this.#options = options;
    this.#onSocket = onSocket;
    this.#onOpen = onOpen;
  }

  /** An upgrade gets a connection that does not offer HTTP/2, which has no such mechanism. */
  poolFor(instance: Instance, isUpgrade = false): Pool {
    const registrationKey = getPoolKey(instance);
    let entry = this.#byId.get(instance.id);
    if (entry?.registrationKey !== registrationKey) {
      if (entry !== undefined) this.#retire(instance.id, entry);
      entry = { registrationKey, pools: new Map() };
      this.#byId.set(instance.id, entry);
    }
    const { pools } = entry;
    return pools.getOrInsertComputed(isUpgrade && getHttpAddress(instance).isSecure, (isHttp1) => {
      const options = isHttp1 ? { allowH2: false, ...this.#options } : this.#options;
      const retire = (): void => {
        pools.delete(isHttp1);
        this.#drain(pool);
      };
      const pool = createPool(instance, options, retire, this.#onSocket);
      this.#onOpen(pool);
      return pool;
    });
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

  #retire(id: string, { pools }: PoolEntry): void {
    this.#byId.delete(id);
    for (const pool of pools.values()) this.#drain(pool);
  }

  #drain(pool: Pool): void {
    const onClosed = (): void => void this.#retired.delete(pool);
    // `close()` rejects if the pool is destroyed in the meantime.
    this.#retired.set(pool, pool.close().then(onClosed, onClosed));
  }
}

/** Returns whether the application has chosen a connect timeout, or connects by itself. */
function hasConnectTimeout({ connect, connectTimeout }: Pool.Options): boolean {
  return typeof connect === 'function' || (connect?.timeout ?? connectTimeout) !== undefined;
}

/**
 * A pool opens one connection at a time while that may be one for HTTP/2, and queues the other
 * requests. If it fails and none is open, the pool is therefore retired, and they all move on.
 */
function createPool(
  instance: Instance,
  options: Pool.Options,
  retire: () => void,
  onSocket?: SocketListener,
): Pool {
  /** Fails the queue of a retired pool, in which each request would take its own connect timeout. */
  let connectError: Error | null = null;
  const onConnectError = (error: Error): void => {
    if (!pool.closed && pool.stats.queued > 0 && pool.stats.connected === 0) retire();
    if (pool.closed) connectError = error;
  };
  // A pool passes its factory the connector that it has built from all its options.
  const factory = (origin: URL, clientOptions: Client.Options) => {
    const connect: buildConnector.connector = (target, callback) => {
      if (connectError !== null) return process.nextTick(callback, connectError, null);
      const connector = clientOptions.connect as buildConnector.connector;
      const socket: unknown = connector(target, (...result) => {
        if (result[1]) onSocket?.(instance, result[1]);
        else onConnectError(result[0]);
        callback(...result);
      });
      if (socket instanceof Socket && !hasConnectTimeout(options))
        startConnectTimer(systemTime, socket, CONNECT_TIMEOUT_MS, (limitMs) => {
          const text = `cannot connect to ${origin.host} within ${limitMs} ms`;
          socket.destroy(new errors.ConnectTimeoutError(text));
        });
    };
    const withConnector = { ...clientOptions, connect };
    return options.factory?.(origin, withConnector) ?? new Client(origin, withConnector);
  };
  const pool = new Pool(getOrigin(getHttpAddress(instance)), { ...options, factory });
  return pool;
}

function retainListedPools(pools: Pools, { state, instances }: InstanceSet): void {
  pools.retainOnly(state === 'CLOSED' ? [] : instances);
}

/**
 * The state that a dispatcher keeps for one service: its `Discovery`, and a connection pool for
 * each instance that was called.
 */
export class ServicePools extends Pools {
  readonly discovery: Discovery;
  readonly #detector: DeadPeerDetector;
  readonly #subscription: Disposable;
  #isDestroyed = false;

  constructor(discovery: Discovery, options: Pool.Options, onOpen: PoolWatcher) {
    // Each socket retains this listener, and so keeps the weak subscription alive.
    super(options, onOpen, (instance, socket) => this.#detector.track(instance, socket, socket));
    this.#detector = getDeadPeerDetector(discovery);
    this.discovery = discovery;
    this.#subscription = subscribeWeakly(discovery, this, retainListedPools);
  }

  get isLoaded(): boolean {
    return this.discovery.state !== 'PENDING';
  }

  /**
   * Picks an instance. Throws if the `Discovery` is closed, because connection pools opened after
   * that would never be closed.
   */
  acquireOrWait(options: AcquireOptions, tried: readonly Instance[]): PickHandle | Promise<void> {
    const { service, state } = this.discovery;
    if (this.#isDestroyed) throw new errors.ClientDestroyedError();
    if (state === 'CLOSED') throw new errors.ClientClosedError(`the view of ${service} was closed`);
    return this.discovery.acquireOrWait(options, tried);
  }

  get denialHint(): string | undefined {
    return this.discovery.denialHint;
  }

  override async close(): Promise<void> {
    // Requests that were dispatched before may still wait for a poll.
    await new Promise<void>(afterNextPoll);
    this.#subscription[Symbol.dispose]();
    return super.close();
  }

  override destroy(error: Error | null): Promise<void> {
    this.#isDestroyed = true;
    this.#subscription[Symbol.dispose]();
    return super.destroy(error);
  }
}
