/** The DNS backend of a member, which reads its own tree and applies its access rules. */
import { CatalogCache } from '../../api/cache/catalog-cache.js';
import { type CallContext, createFaultHandler } from '../../api/fault-isolation.js';
import type { Principal } from '../../api/member-fanout.js';
import { SharedTicker } from '../../api/shared-ticker.js';
import type { ServiceState } from '../../catalog/catalog-reader.js';
import { servicePath } from '../../codec/instance.js';
import { extractHost } from '../../lib/net/address.js';
import type { Instance } from '../../model/instance.js';
import type { ProtocolContext } from '../../server/protocol-adapter.js';
import { createEnvironment } from '../environment.js';
import type { CachedService, DnsBackend, ResolvedName } from './backend.js';
import { DNS_WAIT_MS_MAX, DNS_WAITING_MAX } from './limits.js';
import { parseName } from './name-parser.js';
import { DnsServiceCache } from './service-cache.js';
import { WatchedServiceIndex } from './service-index.js';

const SWEEP_MS = 60_000;

export class MemberDnsBackend implements DnsBackend {
  readonly #context: CallContext;
  readonly #catalogCache: CatalogCache;
  readonly #serviceCache: DnsServiceCache;
  readonly #serviceIndex: WatchedServiceIndex;
  readonly #stopSweeping: () => void;
  #waitingQueries = 0;

  constructor({ service, logger, time }: Pick<ProtocolContext, 'service' | 'logger' | 'time'>) {
    this.#context = { service, onFault: createFaultHandler(logger), deps: createEnvironment(time) };
    const ticker = new SharedTicker(time);
    this.#catalogCache = new CatalogCache({ ...this.#context, ticker });
    this.#serviceCache = new DnsServiceCache(this.#catalogCache, service.access);
    this.#stopSweeping = ticker.add(SWEEP_MS, () => this.#serviceCache.sweep());
    this.#serviceIndex = new WatchedServiceIndex(this.#context);
  }

  /**
   * Waits briefly for the service index to load, and resolves to whether it did. A short delay does
   * less harm than the alternatives: clients would trust an empty response, and SERVFAIL makes some
   * proxies drop a request.
   */
  waitUntilReady(): true | Promise<boolean> {
    if (this.#serviceIndex.isReady) return true;
    if (this.#waitingQueries >= DNS_WAITING_MAX) return Promise.resolve(false);
    this.#waitingQueries += 1;
    return new Promise((resolve) => {
      const finish = (isIndexReady: boolean): void => {
        cancelTimeout();
        unsubscribe();
        this.#waitingQueries -= 1;
        resolve(isIndexReady);
      };
      const cancelTimeout = this.#context.deps.after(DNS_WAIT_MS_MAX, () => finish(false));
      const unsubscribe = this.#serviceIndex.whenReady(() => finish(true));
    });
  }

  async resolveName(name: string, principal: Principal): Promise<ResolvedName> {
    const resolvedName = this.#resolve(name, principal);
    if (resolvedName !== 'denied') return resolvedName;
    // The client may have just been granted a role through another member, so catch up and check
    // again.
    await new Promise<void>((resolve) => this.#context.service.access.whenRulesCurrent(resolve));
    return this.#resolve(name, principal);
  }

  readService(service: string, principal: Principal): Promise<ServiceState> {
    return this.#catalogCache.read(service, principal);
  }

  cacheService(
    service: string,
    principal: Principal,
    instances: readonly Instance[],
  ): CachedService | undefined {
    return this.#serviceCache.add(service, principal, instances);
  }

  getNameServers(): readonly string[] {
    return this.#context.service.members().map(({ status }) => extractHost(status.clientAddress));
  }

  close(): void {
    this.#stopSweeping();
    this.#serviceIndex.close();
    this.#catalogCache.close();
  }

  /**
   * Resolves a DNS name using only the services that the client may read, so that the response does
   * not reveal the existence of other services.
   */
  #resolve(name: string, { identities }: Principal): ResolvedName {
    const { access } = this.#context.service;
    const mayRead = (service: string) => access.allows(identities, 'read', servicePath(service));
    const isVisible = (service: string) =>
      mayRead(service) && access.isVisibleByAcl(identities, servicePath(service));
    const parsedName = parseName(name, this.#serviceIndex.filter(isVisible));
    if (parsedName !== undefined) return parsedName;
    // If the name refers to a service that the client may read (`web` for `_web._tcp` or
    // `canary.web`), report it as nonexistent rather than denied, even though that service is not
    // registered.
    const findIfReadable = (service: string) => (mayRead(service) ? service : undefined);
    if (parseName(name, { find: findIfReadable, hasSuffix: () => false }) !== undefined)
      return 'absent';
    const denial = access.checkAccess(identities, 'read', servicePath(name));
    return denial === undefined ? 'absent' : 'denied';
  }
}
