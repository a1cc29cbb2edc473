/** The services that are called through the proxy, each with its load balancer and socket pools. */

import type { Discovery, Instance } from '../../client/index.js';
import { createActivePoolKeys, getPoolKey } from '../../client/integrations/http/address.js';
import { estimateListBytes } from '../../common/catalog/instance-size.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import type { Cancel, Time } from '../../common/lib/environment.js';
import type { AgentContext } from '../context.js';
import { type DiscoveryLease, getViewBudget, leaseDiscovery } from '../shared-discovery.js';
import { SERVICE_IDLE_MS, SERVICES_MAX, SOCKET_IDLE_MS } from './limits.js';
import type { ProxyMetrics } from './metrics.js';
import { ProxyError } from './proxy-error.js';
import { resolveServiceConfig, type ServiceConfig } from './service-config.js';
import { SocketPool } from './socket-pool.js';

export class Service {
  readonly discovery: Discovery;
  /** The service that this name last resolved to, because it had no instances of its own. */
  otherSpelling: Service | undefined;
  /** Closes the service because the agent lacks the memory for its list. */
  readonly evict: () => void;
  readonly #lease: DiscoveryLease;
  readonly #time: Time;
  readonly #pools = new Map<string, SocketPool>();
  readonly #activeKeys = createActivePoolKeys(getKey);
  /** A cache of `#pools`, which saves computing the pool key for each request. */
  readonly #poolByInstance = new WeakMap<Instance, SocketPool>();
  #resolved: { readonly settings: object; readonly config: ServiceConfig } | undefined;
  #userCount = 0;
  #releasedAtMs = 0;

  constructor(lease: DiscoveryLease, time: Time, evict: () => void) {
    this.evict = evict;
    this.discovery = lease.discovery;
    this.#lease = lease;
    this.#time = time;
    lease.subscribe(({ instances }) => this.#retainPools(instances));
  }

  get hasInstances(): boolean {
    return this.discovery.instances.length > 0 && this.discovery.state !== 'CLOSED';
  }

  get config(): ServiceConfig {
    const settings = this.discovery.settings ?? UNSET_SETTINGS;
    if (this.#resolved?.settings !== settings)
      this.#resolved = { settings, config: resolveServiceConfig(settings) };
    return this.#resolved.config;
  }

  /** The time since the last user released the service, or undefined while it has users. */
  get idleMs(): number | undefined {
    return this.#userCount > 0 ? undefined : this.#time.nowMs() - this.#releasedAtMs;
  }

  /** Keeps the subscription open until `release` is called. */
  retain(): this {
    this.#userCount++;
    return this;
  }

  release(): void {
    if (--this.#userCount === 0) this.#releasedAtMs = this.#time.nowMs();
  }

  getPool(instance: Instance): SocketPool {
    const cachedPool = this.#poolByInstance.get(instance);
    if (cachedPool !== undefined && !cachedPool.isRetired) return cachedPool;
    const key = getKey(instance);
    const pool = this.#pools.getOrInsertComputed(key, () => new SocketPool(instance, this.#time));
    this.#poolByInstance.set(instance, pool);
    return pool;
  }

  sweep(): void {
    for (const pool of this.#pools.values()) pool.sweep();
  }

  close(): void {
    this.#retainPools([]);
    this.#lease.release();
  }

  #retainPools(instances: readonly Instance[]): void {
    if (this.#pools.size === 0) return;
    this.#activeKeys.update(instances);
    for (const [key, pool] of this.#pools) {
      if (this.#activeKeys.has(key)) continue;
      pool.retire();
      this.#pools.delete(key);
    }
  }
}

function getKey(instance: Instance): string {
  return getPoolKey(instance) + instance.basePath;
}

export class ServiceTable {
  readonly #context: AgentContext;
  readonly #metrics: ProxyMetrics;
  readonly #services = new Map<string, Service>();
  #cancelSweep: Cancel | undefined;

  constructor(context: AgentContext, metrics: ProxyMetrics) {
    this.#context = context;
    this.#metrics = metrics;
  }

  /** Returns the service, subscribing to it if necessary. The caller must release it. */
  retain(name: string): Service {
    const service = this.#services.get(name);
    const isOpen = service !== undefined && service.discovery.state !== 'CLOSED';
    return (isOpen ? service : this.#open(name)).retain();
  }

  /** Unsubscribes from all services that have been idle for at least `idleMs`. */
  closeIdle(idleMs: number): void {
    for (const [name, service] of this.#services)
      if ((service.idleMs ?? -1) >= idleMs) this.#close(name);
  }

  #open(name: string): Service {
    const { client, time } = this.#context;
    this.#close(name);
    const evictedName = this.#services.size < SERVICES_MAX ? undefined : this.#selectEviction();
    const lease = leaseDiscovery(client, name);
    const service = new Service(lease, time, () => this.#close(name));
    if (evictedName !== undefined) this.#close(evictedName);
    this.#services.set(name, service);
    this.#metrics.services.set(this.#services.size);
    this.#scheduleSweep();
    const budget = getViewBudget(client);
    budget.markUsed(service, 'proxy');
    lease.subscribe(({ instances }) => budget.resize(service, estimateListBytes(instances)));
    return service;
  }

  /**
   * Returns the least recently used idle service. Those without instances come first, so that
   * requests for unknown names do not evict the services that are in use.
   */
  #selectEviction(): string {
    const idle = [...this.#services].filter(([, service]) => service.idleMs !== undefined);
    const empty = idle.filter(([, service]) => service.discovery.instances.length === 0);
    const [oldest] = (empty.length > 0 ? empty : idle).sort((a, b) => b[1].idleMs! - a[1].idleMs!);
    if (oldest !== undefined) return oldest[0];
    throw new ProxyError('overloaded', `${SERVICES_MAX} services are in use at once: retry later`);
  }

  #close(name: string): void {
    const service = this.#services.get(name);
    if (service === undefined) return;
    this.#services.delete(name);
    this.#metrics.removeService(name);
    this.#metrics.services.set(this.#services.size);
    getViewBudget(this.#context.client).delete(service);
    service.close();
  }

  #scheduleSweep(): void {
    this.#cancelSweep ??= this.#context.time.after(SOCKET_IDLE_MS, () => {
      this.#cancelSweep = undefined;
      this.closeIdle(SERVICE_IDLE_MS);
      for (const service of this.#services.values()) service.sweep();
      if (this.#services.size > 0) this.#scheduleSweep();
    });
  }
}
