/**
 * Consul's catalog and health endpoints. A request with an `index` is a blocking query: it waits
 * until the requested data has changed since that index. Each response reflects all changes up to
 * the revision in its own index header.
 */

import type {
  CatalogReader,
  CatalogState,
  CatalogWaitOptions,
  InRegion,
  ServiceState,
} from '../../common/catalog/catalog-reader.js';
import { type RegionNames, toLocalCatalog } from '../../common/catalog/region-lookup.js';
import { UNSET_SETTINGS } from '../../common/catalog/service-view.js';
import type { Time } from '../../common/lib/environment.js';
import { isRollcallError, messageWithoutCode, RollcallError } from '../../common/model/errors.js';
import { toHostKey } from '../../common/model/hosts.js';
import { validateName } from '../../common/model/path.js';
import type { Polling } from '../../common/model/reader-lag.js';
import type { Principal } from '../api/member-fanout.js';
import { SERVER_SERVICE } from '../consul-common/metadata.js';
import { type PoolMember, toServerAddress, withServers } from '../consul-common/pool.js';
import { waitForNewResponse } from '../http-common/blocking-query.js';
import type { CompatRequest, CompatResponse, CompatRoute } from '../http-common/compat-api.js';
import type { ResponseBody } from '../http-common/response-body.js';
import type { ResponseLease } from '../http-common/response-lease.js';
import { createCatalogThrottle } from './catalog-queries.js';
import { parseConsistency, toLeaderHeaders } from './consistency.js';
import { createNoPathError, parseDatacenter, requireLocalDatacenter } from './datacenter.js';
import { rejectFilter } from './filter/filter.js';
import {
  CATALOG_ENTRY_SELECTORS,
  CHECK_SELECTORS,
  type FieldType,
  HEALTH_ENTRY_SELECTORS,
  NODE_SELECTORS,
  SERVICE_SELECTORS,
} from './filter/selectors.js';
import { NAME_RECHECK_MS } from './limits.js';
import {
  type Endpoint,
  type LocalRegion,
  serviceBody,
  serviceChecksBody,
  servicesBody,
} from './list-responses.js';
import { checksBody, nodeBody, nodesBody } from './node-responses.js';
import {
  parseInstanceSelection,
  parseSelection,
  parseWaitOptions,
  toPrincipal,
} from './query-options.js';

export interface CatalogDeps {
  readonly time: Time;
  readonly catalogCache: CatalogReader<Principal> & {
    resolveServiceName(name: string, principal: InRegion<Principal>): Promise<string>;
  };
}

/** The parts of the routes that differ between a member and an agent. */
export interface ClusterAccess<Deps> {
  /** Wraps a handler so that it applies `?consistent` and sets the leader headers. */
  withConsistency(handle: Handler<Deps>): Handler<Deps>;
  /** `named` is the region that the request names. An agent confirms a name that differs from it. */
  getLocalRegion(deps: Deps, named: string | undefined): Promise<string>;
  listRegions(request: CompatRequest, deps: Deps): Promise<RegionNames>;
  /** Returns the leader's host, or undefined while there is no leader. */
  getLeader(deps: Deps): Promise<string | undefined>;
  /** Without a leader, this and `listAgents` return the last known list. */
  listServers(deps: Deps): Promise<readonly PoolMember[]>;
  /** With a `node`, it may omit the agents of other nodes. */
  listAgents(request: CompatRequest, deps: Deps, node?: string): Promise<readonly PoolMember[]>;
  /** Returns the client's machine if `node` names the responding member, which acts as its agent. */
  findMachine?(node: string, request: CompatRequest, deps: Deps): string | undefined;
}

export const JSON_TYPE = { 'content-type': 'application/json' };

export function jsonResponse(value: unknown): CompatResponse {
  return { headers: JSON_TYPE, body: `${JSON.stringify(value)}\n` };
}

function toReader(request: CompatRequest): InRegion<Principal> {
  return { ...toPrincipal(request), region: parseDatacenter(request.query) };
}

function toPolling({ headers, connection }: CompatRequest): Polling {
  return { type: 'poll', protocol: 'Consul', userAgent: headers['user-agent'], connection };
}

async function readService(
  request: CompatRequest,
  { catalogCache, time }: CatalogDeps,
  wait: CatalogWaitOptions | undefined,
): Promise<ServiceState> {
  const principal = toReader(request);
  const resolveName = () => catalogCache.resolveServiceName(request.pathParams.name!, principal);
  try {
    const name = await resolveName();
    if (wait === undefined) return await catalogCache.read(name, principal, toPolling(request));
    return await request.longPoll(async (signal) => {
      const dueMs = time.nowMs() + wait.waitMs;
      let intervalMs: number = NAME_RECHECK_MS.initial;
      // The first call does not wait, so that a service without instances is found at once.
      for (let waitMs = 0; ;) {
        const state = await catalogCache.waitForChange(name, principal, {
          ...wait,
          waitMs,
          signal,
        });
        waitMs = dueMs - time.nowMs();
        if (state.lastChangeRevision !== wait.after || waitMs <= 0 || signal.aborted) return state;
        if (state.instances.length > 0) continue;
        // The first instance may have registered under another spelling.
        const currentName = await resolveName();
        if (currentName !== name) return catalogCache.read(currentName, principal, 'stream');
        waitMs = Math.min(waitMs, intervalMs);
        intervalMs = Math.min(2 * intervalMs, NAME_RECHECK_MS.max);
      }
    });
  } catch (error) {
    throw validateName(request.pathParams.name!) ? error : toLookupError(error, principal);
  }
}

/** An unknown region, and a service that is not imported, get the error that Consul's clients know. */
function toLookupError(error: unknown, { region }: InRegion<Principal>): unknown {
  return region && isRollcallError(error, 'INVALID_ARGUMENT')
    ? createNoPathError(messageWithoutCode(error))
    : error;
}

async function readCatalog(
  request: CompatRequest,
  { catalogCache }: CatalogDeps,
  wait: CatalogWaitOptions | undefined,
): Promise<CatalogState> {
  const principal = toReader(request);
  try {
    if (wait === undefined) return await catalogCache.readAll(principal, toPolling(request));
    return await catalogCache.waitForAnyChange(principal, wait);
  } catch (error) {
    throw toLookupError(error, principal);
  }
}

type Handler<Deps> = CompatRoute<Deps>['handle'];

interface ReadOptions {
  readonly isRemote: boolean;
  /** Set for a blocking query. */
  readonly wait?: CatalogWaitOptions | undefined;
}

/** The service `consul` is read from the whole catalog, like the lists that name no service. */
function readsCatalog({ pathParams: { name } }: CompatRequest, isRemote: boolean): boolean {
  return name === undefined || (!isRemote && name.toLowerCase() === SERVER_SERVICE);
}

type ListHandler<Deps> = (
  request: CompatRequest,
  deps: Deps,
  localRegion: string,
) => Promise<CompatResponse>;

/**
 * Creates the handler of a list endpoint. The query is parsed first, so that an invalid one fails
 * without waiting for a change.
 */
function createListHandler<
  Deps extends CatalogDeps,
  State extends ServiceState | CatalogState,
  Query extends object,
>(
  parse: (request: CompatRequest, deps: Deps) => Omit<NoInfer<Query>, keyof LocalRegion>,
  read: (request: CompatRequest, deps: Deps, options: ReadOptions) => Promise<State>,
  encode: (state: State, query: Query, time: Time, lease: ResponseLease) => Promise<ResponseBody>,
): ListHandler<Deps> {
  return async (request, deps, localRegion) => {
    const query = { ...parse(request, deps), localRegion } as Query;
    const isRemote = (parseDatacenter(request.query) ?? localRegion) !== localRegion;
    const { time, catalogCache } = deps;
    const list = {
      time,
      lease: request.lease,
      read: (wait?: CatalogWaitOptions) => read(request, deps, { isRemote, wait }),
      encode: (state: State) => encode(state, query, time, request.lease),
    };
    const declareLag = (lagMs: number) =>
      catalogCache.readAll(toReader(request), { ...toPolling(request), type: 'throttled', lagMs });
    const block = (wait: CatalogWaitOptions) => {
      // Each read of a service is a long poll, which paces the queries that one change resumes.
      if (!readsCatalog(request, isRemote)) return waitForNewResponse(list, wait);
      return request.longPoll((signal) => {
        const throttle = createCatalogThrottle(time, declareLag, signal);
        return waitForNewResponse({ ...list, throttle }, { ...wait, signal });
      });
    };
    const wait = parseWaitOptions(request.query, Math.random());
    const result = wait && (await block(wait));
    const state = result?.state ?? (await list.read());
    const body = await (result?.getBody() ?? list.encode(state));
    const { lastChangeRevision, staleMs } = state;
    if (staleMs !== undefined && parseConsistency(request.query) === 'consistent')
      throw new RollcallError(
        'UNAVAILABLE',
        `the data is stale, last confirmed ${staleMs} ms ago: retry, or omit ?consistent`,
      );
    const headers = { 'x-consul-index': String(lastChangeRevision), ...JSON_TYPE };
    if (staleMs !== undefined)
      Object.assign(headers, toLeaderHeaders({ isKnown: false, ageMs: staleMs }));
    return { headers, body };
  };
}

/** Returns the readers that add the cluster's members, or also its agents, to the local catalog. */
function createReaders<Deps extends CatalogDeps>(cluster: ClusterAccess<Deps>) {
  const readServices = async (
    request: CompatRequest,
    deps: Deps,
    { isRemote, wait }: ReadOptions,
  ) =>
    withServers(
      await readCatalog(request, deps, wait),
      isRemote ? [] : await cluster.listServers(deps),
    );
  const readChecks = async (
    request: CompatRequest,
    deps: Deps,
    { isRemote, wait }: ReadOptions,
  ) => ({
    ...(await readCatalog(request, deps, wait)),
    pool: isRemote ? [] : await listPool(cluster, request, deps, request.pathParams.node),
  });
  // A failover moves the traffic of a service, but no node.
  const readNodes: typeof readChecks = async (...args) => {
    const { pool, ...catalog } = await readChecks(...args);
    return { ...toLocalCatalog(catalog), pool };
  };
  const readInstances = async (
    request: CompatRequest,
    deps: Deps,
    { isRemote, wait }: ReadOptions,
  ) => {
    if (!readsCatalog(request, isRemote)) return readService(request, deps, wait);
    // Clients read each service that they can list, so this one needs no permission of its own.
    const catalog = withServers(
      await readCatalog(request, deps, wait),
      await requireServers(cluster, deps),
    );
    return {
      ...catalog,
      instances: catalog.services.get(SERVER_SERVICE)!,
      settings: UNSET_SETTINGS,
    };
  };
  return { readServices, readChecks, readNodes, readInstances };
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
  node?: string,
): Promise<PoolMember[]> {
  const lists = await Promise.all([
    cluster.listServers(deps),
    cluster.listAgents(request, deps, node),
  ]);
  return lists
    .flat()
    .filter(({ name }) => node === undefined || toHostKey(name) === toHostKey(node));
}

function createListHandlers<Deps extends CatalogDeps>(
  cluster: ClusterAccess<Deps>,
): Readonly<Record<string, ListHandler<Deps>>> {
  const { readServices, readChecks, readNodes, readInstances } = createReaders(cluster);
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
      readChecks,
      checksBody,
    ),
  };
}

function createStatusRoute<Deps>(
  path: string,
  read: (request: CompatRequest, deps: Deps) => unknown,
): CompatRoute<Deps> {
  const handle: Handler<Deps> = async (request, deps) => {
    rejectFilter(request.query);
    return jsonResponse(await read(request, deps));
  };
  return { verb: 'GET', path, handle };
}

export function createCatalogRoutes<Deps extends CatalogDeps>(
  cluster: ClusterAccess<Deps>,
): readonly CompatRoute<Deps>[] {
  const getLocalRegion = ({ query }: CompatRequest, deps: Deps) =>
    cluster.getLocalRegion(deps, parseDatacenter(query));
  const requireLocal = async (request: CompatRequest, deps: Deps) => {
    if (request.query.get('dc'))
      requireLocalDatacenter(request.query, await getLocalRegion(request, deps));
  };
  const getLeader = async (request: CompatRequest, deps: Deps) => {
    await requireLocal(request, deps);
    return toServerAddress(await cluster.getLeader(deps));
  };
  const getPeers = async (request: CompatRequest, deps: Deps) => {
    await requireLocal(request, deps);
    return (await requireServers(cluster, deps)).map(({ address }) => toServerAddress(address));
  };
  return [
    ...Object.entries(createListHandlers(cluster)).map(([path, handle]) => ({
      verb: 'GET' as const,
      path,
      handle: cluster.withConsistency(async (request, deps) =>
        handle(request, deps, await getLocalRegion(request, deps)),
      ),
    })),
    // The datacenter list and leader status endpoints are public, because Consul requires no token
    // for them and clients send none. The list of members needs a role, as in the native API.
    { ...createStatusRoute('/v1/catalog/datacenters', cluster.listRegions), isPublic: true },
    { ...createStatusRoute('/v1/status/leader', getLeader), isPublic: true },
    createStatusRoute('/v1/status/peers', getPeers),
    // Health checks use this route to see that an agent responds.
    { verb: 'GET', path: '/', handle: () => ({ body: 'Consul Agent' }), isPublic: true },
  ];
}
