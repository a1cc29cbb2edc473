/**
 * The members and agents of the cluster, which are Consul's gossip pool. They are not in the catalog,
 * so a response adds them: members as the service `consul`, and agents as nodes.
 */
import type { CatalogState } from '../../common/catalog/catalog-reader.js';
import { applySpecDefaults } from '../../common/catalog/registration-spec.js';
import { buildInstance } from '../../common/codec/instance.js';
import { LruCache } from '../../common/lib/collections/lru-cache.js';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { extractHost, formatHostPort, parseHostPort } from '../../common/lib/net/address.js';
import { EMPTY_EXTENSION } from '../../common/model/extension-changes.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import type { Host } from '../../common/model/hosts.js';
import { asRevision } from '../../common/model/id-types.js';
import type { MemberStatus } from '../../common/model/peer-messages.js';
import { CONSUL_CACHED_POOLS_MAX } from './limits.js';
import { encodeConsulServiceData, SERVER_PORT, SERVER_SERVICE } from './metadata.js';
import type { ListedInstance } from './nodes.js';

export interface PoolMember {
  readonly name: string;
  readonly address: string;
  readonly port: number;
  readonly isServer: boolean;
  readonly isReachable: boolean;
}

type Services = CatalogState['services'];

const FIRST = asRevision(1);
const STAT = {
  sequence: 0,
  ordinal: 0,
  createRevision: FIRST,
  modifyRevision: FIRST,
  incarnation: FIRST,
};
const EXTENSION = {
  ...EMPTY_EXTENSION,
  protocolData: encodeConsulServiceData({ id: SERVER_SERVICE, tags: [], meta: [] }),
};

/** Returns a member's entry in `status/leader` and `status/peers`, or an empty string for none. */
export function toServerAddress(host: string | undefined): string {
  return host === undefined ? '' : formatHostPort(host, SERVER_PORT);
}

/** The client address of a member is unknown until it has been in contact. */
export function toPoolServer(
  { name, clientAddress, peerAddress }: MemberStatus,
  isReachable: boolean,
): PoolMember {
  const port = parseHostPort(peerAddress)?.port ?? 0;
  return {
    name,
    address: extractHost(clientAddress || peerAddress),
    port,
    isServer: true,
    isReachable,
  };
}

export function toPoolAgents(hosts: readonly Pick<Host, 'name' | 'agents'>[]): PoolMember[] {
  return hosts.flatMap(({ name, agents }) => {
    const agent = agents.find(({ isUp }) => isUp) ?? agents.at(-1);
    if (agent === undefined) return [];
    return { name, address: agent.address, port: 0, isServer: false, isReachable: agent.isUp };
  });
}

export function toPoolInstance({
  name,
  address,
  isServer,
  isReachable,
}: PoolMember): ListedInstance {
  const [service, port] = isServer ? [SERVER_SERVICE, SERVER_PORT] : [HOSTS_SERVICE, 0];
  const state = isReachable ? 'UP' : 'DOWN';
  const spec = applySpecDefaults({ service, id: name, host: name, address, port, state });
  return { ...buildInstance(spec, { stat: STAT, extension: EXTENSION }), isPoolMember: true };
}

/** Response bodies are cached by the identity of the map, so equal pools must share one. */
const getCache = memoizeWeak(
  (_: Services) => new LruCache<string, Services>(CONSUL_CACHED_POOLS_MAX),
);

/** Returns the catalog with the members added as its first service. */
export function withServers(catalog: CatalogState, pool: readonly PoolMember[]): CatalogState {
  const [cache, key] = [getCache(catalog.services), JSON.stringify(pool)];
  const cached = cache.peek(key);
  if (cached !== undefined) return { ...catalog, services: cached };
  const servers = pool.map(toPoolInstance).concat(catalog.services.get(SERVER_SERVICE) ?? []);
  const services = new Map<string, readonly ListedInstance[]>([[SERVER_SERVICE, servers]]);
  catalog.services.forEach((instances, name) => {
    if (name !== SERVER_SERVICE) services.set(name, instances);
  });
  cache.set(key, services);
  return { ...catalog, services };
}
