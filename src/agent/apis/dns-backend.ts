/**
 * The DNS backend of an agent. DNS carries no token, so every query reads with the agent's own. A
 * name is reported as nonexistent only if the cluster has just confirmed the list of services.
 */

import type { CatalogState, InRegion, ServiceState } from '../../common/catalog/catalog-reader.js';
import type { RegionNames } from '../../common/catalog/region-lookup.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { RollcallError } from '../../common/model/errors.js';
import { toHostKey } from '../../common/model/hosts.js';
import type { Principal } from '../../protocols/api/member-fanout.js';
import type { PoolMember } from '../../protocols/consul-common/pool.js';
import { DNS_POLLING, type DnsBackend, type ResolvedName } from '../../protocols/dns/backend.js';
import { parseName, type ServiceNameLookup } from '../../protocols/dns/name-parser.js';
import { ServiceNameTable } from '../../protocols/dns/service-name-table.js';
import type { AgentCatalog } from '../catalog/agent-catalog.js';
import type { ClusterInfo } from './cluster-info.js';

const toNameTable = memoizeWeak((names: ReadonlySet<string>) => new ServiceNameTable(names));
const toIndex = memoizeWeak(
  (table: ServiceNameTable): ServiceNameLookup => table.filter(() => true),
);

const groupByNode = memoizeWeak((pool: readonly PoolMember[]) =>
  Map.groupBy(pool, ({ name }) => toHostKey(name)),
);

export class AgentDnsBackend implements DnsBackend {
  readonly #catalog: AgentCatalog;
  readonly #cluster: ClusterInfo;
  readonly #listenHost: string;
  #nameTable = toNameTable(new Set());

  constructor(catalog: AgentCatalog, cluster: ClusterInfo, listenHost: string) {
    this.#cluster = cluster;
    this.#catalog = catalog;
    this.#listenHost = listenHost;
  }

  async resolveName(name: string, { region }: InRegion<Principal>): Promise<ResolvedName> {
    // Queries for a service that has instances cost the cluster nothing, and never wait for it.
    const knownName = parseName(name, toIndex(this.#nameTable));
    if (knownName?.type === 'service' && this.#catalog.hasInstances(knownName.service, region)) {
      // `canary.web` may have become a service of its own, which takes precedence over the tag.
      if (knownName.selector !== '') void this.#refreshIndex();
      return knownName;
    }
    const isCurrent = await this.#refreshIndex();
    const parsedName = parseName(name, toIndex(this.#nameTable));
    if (parsedName !== undefined) return parsedName;
    if (isCurrent) return 'absent';
    throw new RollcallError('NO_QUORUM', `the cluster cannot confirm that "${name}" is unknown`);
  }

  listOtherSpellings(service: string): readonly string[] {
    return this.#nameTable.listOtherSpellings(service);
  }

  readService(service: string, principal: InRegion<Principal>): Promise<ServiceState> {
    return this.#catalog.read(service, principal, DNS_POLLING);
  }

  readCatalog(principal: InRegion<Principal>): Promise<CatalogState> {
    return this.#catalog.readAll(principal, 'inspection', { allowsEmpty: true });
  }

  async listPool(node: string): Promise<readonly PoolMember[]> {
    const lists = await Promise.all([this.#cluster.getServers(), this.#cluster.getAgents()]);
    return lists.flatMap((list) => groupByNode(requireKnown(list)).get(node) ?? []);
  }

  getLocalRegion(named: string | undefined): Promise<string> {
    return this.#catalog.regions.getLocalName(named);
  }

  listRegions(): Promise<RegionNames> {
    return this.#catalog.regions.listNames();
  }

  async listMembers(): Promise<readonly string[]> {
    const members = requireKnown(await this.#cluster.getServers());
    return members.filter(({ isReachable }) => isReachable).map(({ address }) => address);
  }

  getNameServers(): readonly string[] {
    return [this.#listenHost];
  }

  /** Resolves to whether the cluster has confirmed the names. */
  async #refreshIndex(): Promise<boolean> {
    const { names, isCurrent } = await this.#catalog.readServiceNames();
    this.#nameTable = toNameTable(names);
    return isCurrent;
  }
}

function requireKnown(pool: readonly PoolMember[] | undefined): readonly PoolMember[] {
  if (pool === undefined) throw new RollcallError('UNAVAILABLE', 'no member has responded yet');
  return pool;
}
