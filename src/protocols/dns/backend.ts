/** The interface between the DNS adapter and the catalog of a member or an agent. */

import type { CatalogState, InRegion, ServiceState } from '../../common/catalog/catalog-reader.js';
import type { RegionNames } from '../../common/catalog/region-lookup.js';
import type { Instance } from '../../common/model/instance.js';
import type { Polling } from '../../common/model/reader-lag.js';
import type { Principal } from '../api/member-fanout.js';
import type { PoolMember } from '../consul-common/pool.js';
import type { ParsedName } from './name-parser.js';

export type ResolvedName = ParsedName | 'absent' | 'denied';

export interface CachedService {
  /**
   * The service's current instances. The same array object is returned until they change. Undefined
   * if the cache entry is no longer valid and the service must be read again.
   */
  readonly instances: readonly Instance[] | undefined;
}

export const DNS_POLLING: Polling = { type: 'poll', protocol: 'DNS' };

export interface DnsBackend {
  /** Resolves to whether queries can be served, after a short wait if they cannot be yet. */
  waitUntilReady?(): true | Promise<boolean>;
  /**
   * Resolves a lowercase name that is relative to the zone. Rejects with a RollcallError if it is
   * unknown whether the name exists.
   */
  resolveName(name: string, principal: InRegion<Principal>): Promise<ResolvedName>;
  /** Returns the services that the client may read and whose names differ only in case. */
  listOtherSpellings(service: string, principal: Principal): readonly string[];
  readService(service: string, principal: InRegion<Principal>): Promise<ServiceState>;
  /**
   * Tracks the `instances` just returned to `principal`, so that a reply can be reused until they
   * change. Returns undefined if it cannot be reused.
   */
  cacheService?(
    service: string,
    principal: InRegion<Principal>,
    instances: readonly Instance[],
  ): CachedService | undefined;
  /** Returns the services that the client may read, to resolve a node. Rejects with DENIED if there are only others. */
  readCatalog(principal: InRegion<Principal>): Promise<CatalogState>;
  /**
   * Returns the members and agents that the client may see and whose lowercase name is `node`.
   * Rejects with a RollcallError if they are unknown.
   */
  listPool(node: string, principal: Principal): Promise<readonly PoolMember[]>;
  /** `named` is the region that the query names. An agent confirms a name that differs from it. */
  getLocalRegion(named: string | undefined): Promise<string>;
  listRegions(): Promise<RegionNames>;
  /** Returns the hosts of the reachable members. Rejects with a RollcallError if they are unknown. */
  listMembers(): Promise<readonly string[]>;
  /** Returns the hosts of the zone's name servers. */
  getNameServers(): readonly string[];
}
