/** The DNS backend of a member, which reads its own tree and applies its access rules. */

import type { CatalogState, InRegion, ServiceState } from '../../common/catalog/catalog-reader.js';
import { listRegionNames, type RegionNames } from '../../common/catalog/region-lookup.js';
import { servicePath } from '../../common/codec/instance.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { extractHost } from '../../common/lib/net/address.js';
import { RollcallError } from '../../common/model/errors.js';
import { toHostKey } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import { resolveNamespaceRoot } from '../../common/model/namespace.js';
import type { CatalogCache, ServiceNamesSubscription } from '../api/cache/catalog-cache.js';
import { withLocalClient } from '../api/local-client.js';
import type { Principal } from '../api/member-fanout.js';
import type { ProtocolContext } from '../api/protocol-adapter.js';
import { readPoolAgents } from '../consul-common/member-pool.js';
import { type PoolMember, toPoolServer } from '../consul-common/pool.js';
import { type CachedService, DNS_POLLING, type DnsBackend, type ResolvedName } from './backend.js';
import { DNS_WAIT_MS_MAX, DNS_WAITING_MAX } from './limits.js';
import { parseName } from './name-parser.js';
import { DnsServiceCache } from './service-cache.js';
import { ServiceNameTable } from './service-name-table.js';

const SWEEP_MS = 60_000;

const getNameTable = memoizeWeak((names: ReadonlySet<string>) => new ServiceNameTable(names));

export class MemberDnsBackend implements DnsBackend {
  readonly #context: Pick<ProtocolContext, 'service' | 'api' | 'time'>;
  readonly #namespace: string;
  readonly #catalogCache: CatalogCache;
  readonly #serviceCache: DnsServiceCache;
  /** Queries for nonexistent names are resolved from these, so a flood of them loads no service. */
  #serviceNames: ServiceNamesSubscription;
  readonly #stopSweeping: () => void;
  /** One callback for each query that waits for the service names. */
  readonly #waitingQueries = new Set<() => void>();

  constructor(context: Pick<ProtocolContext, 'service' | 'api' | 'namespace' | 'time'>) {
    const { service, api, namespace = '' } = context;
    this.#context = context;
    this.#namespace = namespace;
    this.#catalogCache = api.catalogCache;
    this.#serviceCache = new DnsServiceCache(this.#catalogCache, service.access);
    this.#stopSweeping = api.ticker.add(SWEEP_MS, () => this.#serviceCache.sweep());
    this.#serviceNames = this.#watchServiceNames();
  }

  /**
   * Waits briefly for the service names to load, and resolves to whether they did. A short delay
   * does less harm than the alternatives: clients would trust an empty response, and SERVFAIL makes
   * some proxies drop a request.
   */
  waitUntilReady(): true | Promise<boolean> {
    if (this.#serviceNames.getNames() !== undefined) return true;
    if (this.#waitingQueries.size >= DNS_WAITING_MAX) return Promise.resolve(false);
    if (this.#serviceNames.isClosed) {
      this.#serviceNames.stop();
      this.#serviceNames = this.#watchServiceNames();
    }
    return new Promise((resolve) => {
      const finish = (): void => {
        cancelTimeout();
        this.#waitingQueries.delete(finish);
        resolve(this.#serviceNames.getNames() !== undefined);
      };
      const cancelTimeout = this.#context.time.after(DNS_WAIT_MS_MAX, finish);
      this.#waitingQueries.add(finish);
    });
  }

  #watchServiceNames(): ServiceNamesSubscription {
    return this.#catalogCache.watchServiceNames(this.#namespace, () => {
      if (this.#waitingQueries.size === 0 || this.#serviceNames.getNames() === undefined) return;
      for (const finish of this.#waitingQueries) finish();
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

  listOtherSpellings(service: string, principal: Principal): readonly string[] {
    const names = this.#serviceNames.getNames();
    const spellings = names ? getNameTable(names).listOtherSpellings(service) : [];
    return spellings.filter((name) => this.#isVisible(name, principal));
  }

  readService(service: string, principal: InRegion<Principal>): Promise<ServiceState> {
    return this.#catalogCache.read(
      service,
      { ...principal, namespace: this.#namespace },
      DNS_POLLING,
    );
  }

  cacheService(
    service: string,
    principal: InRegion<Principal>,
    instances: readonly Instance[],
  ): CachedService | undefined {
    return this.#serviceCache.add(service, { ...principal, namespace: this.#namespace }, instances);
  }

  async readCatalog(principal: InRegion<Principal>): Promise<CatalogState> {
    const reader = { ...principal, namespace: this.#namespace };
    const catalog = await this.#catalogCache.readAll(reader, 'inspection', { allowsEmpty: true });
    // Deny the query here: the cache's own check would examine every service for each query.
    if (catalog.readerKey !== undefined && catalog.services.size === 0)
      throw new RollcallError('DENIED', 'this client may not read any of the services');
    return catalog;
  }

  async listPool(node: string, { identities }: Principal): Promise<readonly PoolMember[]> {
    const { service, api, time } = this.#context;
    const agents = await withLocalClient(
      { service, onFault: api.onFault, deps: time },
      { principal: { identities, namespace: this.#namespace }, timeoutMs: DNS_WAIT_MS_MAX },
      (client) => readPoolAgents(client, node),
    );
    const servers = service
      .members()
      .map(({ status, reachable }) => toPoolServer(status, reachable));
    return [...servers, ...agents].filter(({ name }) => toHostKey(name) === node);
  }

  async getLocalRegion(): Promise<string> {
    return this.#context.service.regions.localName;
  }

  async listRegions(): Promise<RegionNames> {
    const { regions } = this.#context.service;
    const root = resolveNamespaceRoot({ identities: [], namespace: this.#namespace });
    return listRegionNames(regions.localName, regions.listLinks(root));
  }

  async listMembers(): Promise<readonly string[]> {
    const members = this.#context.service.members().filter(({ reachable }) => reachable);
    return members.map(({ status }) => extractHost(status.clientAddress));
  }

  getNameServers(): readonly string[] {
    return this.#context.service.members().map(({ status }) => extractHost(status.clientAddress));
  }

  close(): void {
    this.#stopSweeping();
    this.#serviceCache.close();
    this.#serviceNames.stop();
  }

  /**
   * Resolves a DNS name using only the services that the client may read, so that the response does
   * not reveal the existence of other services.
   */
  #resolve(name: string, principal: Principal): ResolvedName {
    const { identities } = principal;
    const { access } = this.#context.service;
    const mayRead = (service: string) => access.allows(identities, 'read', servicePath(service));
    const isVisible = (service: string) => this.#isVisible(service, principal);
    const names = this.#serviceNames.getNames();
    if (names === undefined)
      throw new RollcallError('UNAVAILABLE', 'the service names are not loaded');
    const parsedName = parseName(name, getNameTable(names).filter(isVisible));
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

  #isVisible(service: string, { identities }: Principal): boolean {
    const { access } = this.#context.service;
    const path = servicePath(service);
    return access.allows(identities, 'read', path) && access.isVisibleByAcl(identities, path);
  }
}
