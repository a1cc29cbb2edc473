/**
 * Consul's catalog and health endpoints. A request with an `index` is a blocking query: it waits
 * until the requested data has changed since that index. Each response reflects all changes up to
 * the revision in its own index header.
 */
import type { CatalogState, ServiceState } from '../../catalog/catalog-reader.js';
import { extractHost, formatHostPort } from '../../lib/net/address.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../http-common/compat-api.js';
import { withConsistency } from './consistency.js';
import { DATACENTER } from './json-entries.js';
import {
  checksBody,
  type Endpoint,
  nodesBody,
  serviceBody,
  servicesBody,
} from './list-responses.js';
import { parseFilter, parseWaitOptions, toPrincipal } from './query-options.js';

/** Consul's server RPC port. Clients only display it and never connect to it. */
const SERVER_PORT = 8300;

export const JSON_TYPE = { 'content-type': 'application/json' };

export function jsonResponse(value: unknown): CompatResponse {
  return { headers: JSON_TYPE, body: `${JSON.stringify(value)}\n` };
}

function indexedResponse(
  body: Buffer,
  { lastChangeRevision }: { readonly lastChangeRevision: number },
): CompatResponse {
  return { headers: { ...JSON_TYPE, 'x-consul-index': String(lastChangeRevision) }, body };
}

async function readService(
  request: CompatRequest,
  { catalogCache }: CompatDeps,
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
  { catalogCache }: CompatDeps,
): Promise<CatalogState> {
  const [principal, wait] = [toPrincipal(request), parseWaitOptions(request.query, Math.random())];
  if (wait === undefined) return catalogCache.readAll(principal);
  return request.longPoll((signal) =>
    catalogCache.waitForAnyChange(principal, { ...wait, signal }),
  );
}

function createInstancesHandler(endpoint: Endpoint): CompatRoute['handle'] {
  return async (request, deps) => {
    const filter = parseFilter(request.query);
    const serviceState = await readService(request, deps);
    return indexedResponse(
      await serviceBody(serviceState, { ...filter, endpoint }, deps.time),
      serviceState,
    );
  };
}

async function listServices(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const catalog = await readCatalog(request, deps);
  return indexedResponse(await servicesBody(catalog, deps.time), catalog);
}

async function listChecks(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const catalog = await readCatalog(request, deps);
  return indexedResponse(await checksBody(catalog, request.pathParams.state!, deps.time), catalog);
}

async function listNodes(request: CompatRequest, deps: CompatDeps): Promise<CompatResponse> {
  const catalog = await readCatalog(request, deps);
  return indexedResponse(await nodesBody(catalog, deps.time), catalog);
}

/** Returns the leader's address, or an empty string while there is no leader. */
function getLeader(_: CompatRequest, { service }: CompatDeps): CompatResponse {
  const { leader: name } = service.status();
  const leaderMember = service.members().find(({ status }) => status.name === name);
  return jsonResponse(
    leaderMember === undefined
      ? ''
      : formatHostPort(extractHost(leaderMember.status.peerAddress), SERVER_PORT),
  );
}

function getAgentSelf(_: CompatRequest, { service }: CompatDeps): CompatResponse {
  const { name, clientAddress } = service.status().self;
  const address = extractHost(clientAddress);
  return jsonResponse({
    Config: { Datacenter: DATACENTER, NodeName: name, Server: true, Version: '1.7.3' },
    Member: { Name: name, Addr: address, Tags: { role: 'consul', dc: DATACENTER } },
    Meta: {},
  });
}

export const CATALOG_ROUTES: readonly CompatRoute[] = [
  { verb: 'GET', path: '/v1/agent/self', handle: getAgentSelf },
  { verb: 'GET', path: '/v1/catalog/nodes', handle: withConsistency(listNodes) },
  {
    verb: 'GET',
    path: '/v1/catalog/service/:name',
    handle: withConsistency(createInstancesHandler('catalog')),
  },
  { verb: 'GET', path: '/v1/catalog/services', handle: withConsistency(listServices) },
  {
    verb: 'GET',
    path: '/v1/health/service/:name',
    handle: withConsistency(createInstancesHandler('health')),
  },
  { verb: 'GET', path: '/v1/health/state/:state', handle: withConsistency(listChecks) },
  // The datacenter list and leader status endpoints are public, because Consul requires no token
  // for them and clients send none.
  {
    verb: 'GET',
    path: '/v1/catalog/datacenters',
    isPublic: true,
    handle: () => jsonResponse([DATACENTER]),
  },
  { verb: 'GET', path: '/v1/status/leader', isPublic: true, handle: getLeader },
];
