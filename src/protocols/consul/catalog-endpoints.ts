/**
 * Consul's catalog and health endpoints. A request with an `index` is a blocking query: it waits
 * until the requested data has changed since that index. Each response reflects all changes up to
 * the revision in its own index header.
 */
import type { Principal } from '../../api/member-fanout.js';
import type { CatalogReader, CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import type { Time } from '../../lib/environment.js';
import { extractHost, formatHostPort } from '../../lib/net/address.js';
import { DATACENTER } from '../consul-common/metadata.js';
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
import {
  parseInstanceSelection,
  parseSelection,
  parseWaitOptions,
  toPrincipal,
} from './query-options.js';

/** Consul's server RPC port. Clients only display it and never connect to it. */
const SERVER_PORT = 8300;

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
  /** Returns the leader's address, or undefined while there is no leader. */
  getLeader(deps: Deps): Promise<string | undefined>;
  getPeers(deps: Deps): Promise<readonly string[]>;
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

type Handler<Deps = CatalogDeps> = CompatRoute<Deps>['handle'];

/**
 * Creates the handler of a list endpoint. The query is parsed first, so that an invalid one fails
 * without waiting for a change.
 */
function createListHandler<State extends ServiceState | CatalogState, Query>(
  parse: (request: CompatRequest) => Query,
  read: (request: CompatRequest, deps: CatalogDeps) => Promise<State>,
  encode: (state: State, query: Query, time: Time) => Promise<Buffer>,
): Handler {
  return async (request, deps) => {
    const query = parse(request);
    const state = await read(request, deps);
    const { lastChangeRevision, staleMs } = state;
    const headers = { 'x-consul-index': String(lastChangeRevision), ...JSON_TYPE };
    if (staleMs !== undefined)
      Object.assign(headers, toLeaderHeaders({ isKnown: false, ageMs: staleMs }));
    return { headers, body: await encode(state, query, deps.time) };
  };
}

function createInstancesHandler(endpoint: Endpoint, selectors: FieldType): Handler {
  return createListHandler(
    ({ query }) => ({ endpoint, ...parseInstanceSelection(query, selectors) }),
    readService,
    serviceBody,
  );
}

function parseNodeQuery({ query, pathParams }: CompatRequest, selectors: FieldType) {
  rejectFilter(query, ['node-meta']);
  return { ...parseSelection(query, selectors), node: pathParams.node! };
}

function createNodeHandler(format: 'map' | 'list'): Handler {
  return createListHandler(
    (request) => ({ ...parseNodeQuery(request, SERVICE_SELECTORS), format }),
    readCatalog,
    nodeBody,
  );
}

const LIST_HANDLERS: Readonly<Record<string, Handler>> = {
  '/v1/catalog/node/:node': createNodeHandler('map'),
  '/v1/catalog/node-services/:node': createNodeHandler('list'),
  '/v1/catalog/nodes': createListHandler(
    ({ query }) => parseSelection(query, NODE_SELECTORS),
    readCatalog,
    nodesBody,
  ),
  '/v1/catalog/service/:name': createInstancesHandler('catalog', CATALOG_ENTRY_SELECTORS),
  '/v1/catalog/services': createListHandler(
    ({ query }) => parseSelection(query, CATALOG_ENTRY_SELECTORS),
    readCatalog,
    servicesBody,
  ),
  '/v1/health/checks/:name': createListHandler(
    ({ query }) => parseSelection(query, CHECK_SELECTORS),
    readService,
    serviceChecksBody,
  ),
  '/v1/health/node/:node': createListHandler(
    (request) => ({ ...parseNodeQuery(request, CHECK_SELECTORS), state: 'any' }),
    readCatalog,
    checksBody,
  ),
  '/v1/health/service/:name': createInstancesHandler('health', HEALTH_ENTRY_SELECTORS),
  '/v1/health/state/:state': createListHandler(
    ({ query, pathParams }) => ({
      ...parseSelection(query, CHECK_SELECTORS),
      state: pathParams.state!,
    }),
    readCatalog,
    checksBody,
  ),
};

function toServerAddress(peerAddress: string): string {
  return formatHostPort(extractHost(peerAddress), SERVER_PORT);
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
  const getLeader = async (deps: Deps) => {
    const address = await cluster.getLeader(deps);
    return address === undefined ? '' : toServerAddress(address);
  };
  const getPeers = async (deps: Deps) => (await cluster.getPeers(deps)).map(toServerAddress);
  return [
    ...Object.entries(LIST_HANDLERS).map(([path, handle]) => ({
      verb: 'GET' as const,
      path,
      handle: cluster.withConsistency(handle),
    })),
    // The datacenter list and leader status endpoints are public, because Consul requires no token
    // for them and clients send none. The list of members needs a role, as in the native API.
    { ...createStatusRoute('/v1/catalog/datacenters', () => [DATACENTER]), isPublic: true },
    { ...createStatusRoute('/v1/status/leader', getLeader), isPublic: true },
    createStatusRoute('/v1/status/peers', getPeers),
  ];
}
