/**
 * Consul's catalog and health endpoints. A request with an `index` is a blocking query: it waits
 * until the requested data has changed since that index. Each response reflects all changes up to
 * the revision in its own index header.
 */
import type { Principal } from '../../api/member-fanout.js';
import type { CatalogReader, CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import { UNSET_SETTINGS } from '../../catalog/service-view.js';
import type { Time } from '../../lib/environment.js';
import { RollcallError } from '../../model/errors.js';
import { DATACENTER, SERVER_SERVICE } from '../consul-common/metadata.js';
import type { CompatRequest, CompatResponse, CompatRoute } from '../http-common/compat-api.js';
import { toLeaderHeaders } from './consistency.js';
import { rejectFilter } from './filter/filter.js';
import {
  CATALOG_ENTRY_SELECTORS,
  CHECK_SELECTORS,
  type FieldType,
  HEALTH_ENTRY_SELECTORS,
  NODE_SELECTORS,
  SERVICE_SELECTORS,
} from './filter/selectors.js';
import {
  checksBody,
  type Endpoint,
  nodeBody,
  nodesBody,
  serviceBody,
  serviceChecksBody,
  servicesBody,
} from './list-responses.js';
import { type PoolMember, toServerAddress, withPool } from './pool.js';
import {
  parseInstanceSelection,
  parseSelection,
  parseWaitOptions,
  toPrincipal,
} from './query-options.js';

export interface CatalogDeps {
  readonly time: Time;
  readonly catalogCache: CatalogReader<Principal> & {
    resolveServiceName(name: string, principal: Principal): Promise<string>;
  };
}

/** The parts of the routes that differ between a member and an agent. */
export interface ClusterAccess<Deps> {
  /** Wraps a handler so that it applies `?consistent` and sets the leader headers. */
  withConsistency(handle: Handler<Deps>): Handler<Deps>;
  /** Returns the leader's host, or undefined while there is no leader. */
  getLeader(deps: Deps): Promise<string | undefined>;
  /** Without a leader, this and `listAgents` return the last known list. */
  listServers(deps: Deps): Promise<readonly PoolMember[]>;
  listAgents(request: CompatRequest, deps: Deps): Promise<readonly PoolMember[]>;
  /** Returns the client's machine if `node` names the responding member, which acts as its agent. */
  findMachine?(node: string, request: CompatRequest, deps: Deps): string | undefined;
}

export const JSON_TYPE = { 'content-type': 'application/json' };

export function jsonResponse(value: unknown): CompatResponse {
  return { headers: JSON_TYPE, body: `${JSON.stringify(value)}\n` };
}

async function readService(
  request: CompatRequest,
  { catalogCache }: CatalogDeps,
): Promise<ServiceState> {
  const [principal, wait] = [toPrincipal(request), parseWaitOptions(request.query, Math.random())];
  const name = await catalogCache.resolveServiceName(request.pathParams.name!, principal);
  if (wait === undefined) return catalogCache.read(name, principal);
  return request.longPoll((signal) =>
    catalogCache.waitForChange(name, principal, { ...wait, signal }),
  );
}

async function readCatalog(
  request: CompatRequest,
  { catalogCache }: CatalogDeps,
): Promise<CatalogState> {
  const [principal, wait] = [toPrincipal(request), parseWaitOptions(request.query, Math.random())];
  if (wait === undefined) return catalogCache.readAll(principal);
  return request.longPoll((signal) =>
    catalogCache.waitForAnyChange(principal, { ...wait, signal }),
  );
}

type Handler<Deps> = CompatRoute<Deps>['handle'];

/**
 * Creates the handler of a list endpoint. The query is parsed first, so that an invalid one fails
 * without waiting for a change.
 */
function createListHandler<
  Deps extends CatalogDeps,
  State extends ServiceState | CatalogState,
  Query,
>(
  parse: (request: CompatRequest, deps: Deps) => Query,
  read: (request: CompatRequest, deps: Deps) => Promise<State>,
  encode: (state: State, query: Query, time: Time) => Promise<Buffer>,
): Handler<Deps> {
  return async (request, deps) => {
    const query = parse(request, deps);
    const state = await read(request, deps);
    const { lastChangeRevision, staleMs } = state;
    const headers = { 'x-consul-index': String(lastChangeRevision), ...JSON_TYPE };
    if (staleMs !== undefined)
      Object.assign(headers, toLeaderHeaders({ isKnown: false, ageMs: staleMs }));
    return { headers, body: await encode(state, query, deps.time) };
  };
}

/** Returns the readers that add the cluster's members, or also its agents, to the catalog. */
function createReaders<Deps extends CatalogDeps>(cluster: ClusterAccess<Deps>) {
  const readServices = async (request: CompatRequest, deps: Deps) =>
    withPool(await readCatalog(request, deps), await cluster.listServers(deps));
  const readNodes = async (request: CompatRequest, deps: Deps) =>
    withPool(await readCatalog(request, deps), await listPool(cluster, request, deps));
  const readInstances = async (request: CompatRequest, deps: Deps) => {
    if (request.pathParams.name!.toLowerCase() !== SERVER_SERVICE)
      return readService(request, deps);
    // Clients read each service that they can list, so this one needs no permission of its own.
    const catalog = withPool(await readCatalog(request, deps), await requireServers(cluster, deps));
    return {
      ...catalog,
      instances: catalog.services.get(SERVER_SERVICE)!,
      settings: UNSET_SETTINGS,
    };
  };
  return { readServices, readNodes, readInstances };
}

/** An agent that has started during an outage knows no member, which does not mean there is none. */
async function requireServers<Deps>(cluster: ClusterAccess<Deps>, deps: Deps) {
  const servers = await cluster.listServers(deps);
  if (servers.length > 0) return servers;
  throw new RollcallError('UNAVAILABLE', 'No known Consul servers: retry when a member responds');
}

export async function listPool<Deps>(
  cluster: ClusterAccess<Deps>,
  request: CompatRequest,
  deps: Deps,
): Promise<PoolMember[]> {
  return (await Promise.all([cluster.listServers(deps), cluster.listAgents(request, deps)])).flat();
}

function createListHandlers<Deps extends CatalogDeps>(
  cluster: ClusterAccess<Deps>,
): Readonly<Record<string, Handler<Deps>>> {
  const { readServices, readNodes, readInstances } = createReaders(cluster);
  const select = (selectors: FieldType) => (request: CompatRequest) =>
    parseSelection(request.query, selectors);
  const selectNode =
    <const Fields>(selectors: FieldType, fields: Fields) =>
    (request: CompatRequest, deps: Deps) => {
      rejectFilter(request.query, ['node-meta']);
      const node = request.pathParams.node!;
      const machine = cluster.findMachine?.(node, request, deps);
      return { ...parseSelection(request.query, selectors), node, machine, ...fields };
    };
  const createNodeHandler = (format: 'map' | 'list') =>
    createListHandler(selectNode(SERVICE_SELECTORS, { format }), readNodes, nodeBody);
  const createInstancesHandler = (endpoint: Endpoint, selectors: FieldType) =>
    createListHandler(
      ({ query }) => ({ endpoint, ...parseInstanceSelection(query, selectors) }),
      readInstances,
      serviceBody,
    );
  return {
    '/v1/catalog/node/:node': createNodeHandler('map'),
    '/v1/catalog/node-services/:node': createNodeHandler('list'),
    '/v1/catalog/nodes': createListHandler(select(NODE_SELECTORS), readNodes, nodesBody),
    '/v1/catalog/service/:name': createInstancesHandler('catalog', CATALOG_ENTRY_SELECTORS),
    '/v1/catalog/services': createListHandler(
      select(CATALOG_ENTRY_SELECTORS),
      readServices,
      servicesBody,
    ),
    '/v1/health/checks/:name': createListHandler(
      select(CHECK_SELECTORS),
      readInstances,
      serviceChecksBody,
    ),
    '/v1/health/node/:node': createListHandler(
      selectNode(CHECK_SELECTORS, { state: 'any' }),
      readNodes,
      checksBody,
    ),
    '/v1/health/service/:name': createInstancesHandler('health', HEALTH_ENTRY_SELECTORS),
    '/v1/health/state/:state': createListHandler(
      ({ query, pathParams }) => ({
        ...parseSelection(query, CHECK_SELECTORS),
        state: pathParams.state!,
      }),
      readNodes,
      checksBody,
    ),
  };
}

function createStatusRoute<Deps>(path: string, read: (deps: Deps) => unknown): CompatRoute<Deps> {
  const handle: Handler<Deps> = async ({ query }, deps) => {
    rejectFilter(query);
    return jsonResponse(await read(deps));
  };
  return { verb: 'GET', path, handle };
}

export function createCatalogRoutes<Deps extends CatalogDeps>(
  cluster: ClusterAccess<Deps>,
): readonly CompatRoute<Deps>[] {
  const getLeader = async (deps: Deps) => toServerAddress(await cluster.getLeader(deps));
  const getPeers = async (deps: Deps) =>
    (await requireServers(cluster, deps)).map(({ address }) => toServerAddress(address));
  return [
    ...Object.entries(createListHandlers(cluster)).map(([path, handle]) => ({
      verb: 'GET' as const,
      path,
      handle: cluster.withConsistency(handle),
    })),
    // The datacenter list and leader status endpoints are public, because Consul requires no token
    // for them and clients send none. The list of members needs a role, as in the native API.
    { ...createStatusRoute('/v1/catalog/datacenters', () => [DATACENTER]), isPublic: true },
    { ...createStatusRoute('/v1/status/leader', getLeader), isPublic: true },
    createStatusRoute('/v1/status/peers', getPeers),
    // Health checks use this route to see that an agent responds.
    { verb: 'GET', path: '/', handle: () => ({ body: 'Consul Agent' }), isPublic: true },
  ];
}
