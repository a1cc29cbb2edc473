/**
 * The read endpoints of Consul's agent API. They show the services of the client's machine as they
 * were registered, regardless of routing, and the members of the cluster.
 */
import { createHash } from 'node:crypto';
import type { RegionNames } from '../../common/catalog/region-lookup.js';
import type { Time } from '../../common/lib/environment.js';
import { RollcallError } from '../../common/model/errors.js';
import { type CheckStatus, worstStatus } from '../../common/model/health-check.js';
import { hasCriticalHostCheck, isHostEntry } from '../../common/model/host-checks.js';
import { getHostName } from '../../common/model/hosts.js';
import type { Instance } from '../../common/model/instance.js';
import { type PoolMember, toPoolServer, toServerAddress } from '../consul-common/pool.js';
import type {
  CompatDeps,
  CompatRequest,
  CompatResponse,
  CompatRoute,
} from '../http-common/compat-api.js';
import { encodeInSlices } from '../http-common/response-body.js';
import {
  type AgentEndpoint,
  type AgentEndpointDeps,
  type AgentSettings,
  getLocalAgent,
  toMemberRoute,
} from './agent.js';
import { type ClusterAccess, JSON_TYPE, jsonResponse, listPool } from './catalog-endpoints.js';
import { toAgentChecks, toNamedChecks, toNodeMaintenanceCheck } from './check-entries.js';
import { type Filter, parseBoolean, parseFilter, rejectFilter } from './filter/filter.js';
import { CHECK_SELECTORS, SERVICE_SELECTORS } from './filter/selectors.js';
import { toConsulService, toNodeId } from './json-entries.js';
import { selectLazily } from './list-responses.js';
import { createMemberCluster } from './member-cluster.js';

/** The version of Consul that the API is compared with. */
const CONSUL_VERSION = '1.7.3';
/** Serf's codes for the status of a member. */
const MEMBER_STATUS = { alive: 1, failed: 4 };
const HTTP_STATUS_BY_HEALTH = { passing: 200, warning: 429, critical: 503, maintenance: 503 };

type Handler = AgentEndpoint['handle'];

function toAgentService(instance: Instance, { localRegion, getSelfAddress }: AgentEndpointDeps) {
  const {
    CreateIndex: _,
    ModifyIndex: __,
    ...service
  } = toConsulService(instance, getSelfAddress());
  return { ...service, Datacenter: localRegion };
}

const listServices: Handler = async ({ query, lease }, agent, deps) => {
  const filter = parseFilter(query, SERVICE_SELECTORS);
  const services = (await agent.list())
    .filter((item) => !isHostEntry(item))
    .map((item) => toAgentService(item, deps));
  const body = await lease.retryWhileFull(() =>
    encodeInSlices(
      serializeMap(services, filter, ({ ID }) => ID),
      deps.time,
      lease,
    ),
  );
  return { headers: JSON_TYPE, body };
};

const listChecks: Handler = async ({ query, lease }, agent, { time }) => {
  const filter = parseFilter(query, CHECK_SELECTORS);
  const [instances, reason] = await Promise.all([agent.list(), agent.getMaintenance()]);
  const { host, address, isLocal } = agent.machine;
  const node = instances[0] ? getHostName(instances[0]) : isLocal ? host : address;
  const checks = [
    ...instances.flatMap(toAgentChecks),
    ...(reason === undefined ? [] : [toNodeMaintenanceCheck(node, reason)]),
  ];
  const body = await lease.retryWhileFull(() =>
    encodeInSlices(
      serializeMap(checks, filter, ({ CheckID }) => CheckID),
      time,
      lease,
    ),
  );
  return { headers: JSON_TYPE, body };
};

/** Serializes the entries that match the filter as one object. */
function* serializeMap<Entry extends object>(
  entries: readonly Entry[],
  filter: Filter,
  getKey: (entry: Entry) => string,
) {
  const matching = yield* selectLazily(entries, (entry) => filter.matches(entry));
  yield `${JSON.stringify(toSortedObject(matching.map((entry) => [getKey(entry), entry])))}\n`;
}

/** Go encodes a map with its keys in order. */
function toSortedObject(entries: readonly (readonly [string, unknown])[]): object {
  return Object.fromEntries(entries.toSorted(([a], [b]) => Number(a > b) - Number(a < b)));
}

const getService: Handler = async ({ pathParams, query }, agent, deps) => {
  rejectFilter(query);
  if (query.get('hash'))
    throw new RollcallError(
      'INVALID_ARGUMENT',
      '"hash" is not supported by Rollcall: use a blocking query on /v1/health/service',
    );
  const instance = await agent.findService(pathParams.id!);
  if (instance === undefined)
    throw new RollcallError('NO_NODE', `unknown service ID: ${pathParams.id}`);
  const service = toAgentService(instance, deps);
  // The Java clients of kiwiproject and Orbitz reject a response without the hash.
  const hash = createHash('sha256').update(JSON.stringify(service)).digest('hex').slice(0, 16);
  const response = jsonResponse({ ...service, ContentHash: hash });
  return { ...response, headers: { ...response.headers, 'x-consul-contenthash': hash } };
};

function aggregateStatus(instances: readonly Instance[]): CheckStatus | 'maintenance' {
  if (instances.some(({ maintenance = [] }) => maintenance.length > 0)) return 'maintenance';
  // The client may lack the permission to list the entries that hold the checks of its node.
  if (instances.some(hasCriticalHostCheck)) return 'critical';
  return worstStatus(instances.flatMap(({ checks = [] }) => checks));
}

function toHealthEntry(
  instance: Instance,
  hostEntries: readonly Instance[],
  deps: AgentEndpointDeps,
) {
  return {
    AggregatedStatus: aggregateStatus([instance, ...hostEntries]),
    Service: toAgentService(instance, deps),
    Checks: [...toAgentChecks(instance), ...hostEntries.flatMap(toNamedChecks)],
  };
}

/** The HTTP status reports the health, for load balancers that use these routes as their check. */
function healthResponse(
  { query, headers }: CompatRequest,
  instances: readonly Instance[],
  { json, notFoundText }: { readonly json: unknown; readonly notFoundText: string },
): CompatResponse {
  rejectFilter(query);
  const health = aggregateStatus(instances);
  const status = instances.length === 0 ? 404 : HTTP_STATUS_BY_HEALTH[health];
  const isText = query.get('format') === 'text' || headers.accept?.startsWith('text/plain');
  const body = instances.length === 0 ? notFoundText : health;
  const response = isText
    ? { headers: { 'content-type': 'text/plain' }, body }
    : jsonResponse(json);
  // A header cannot hold every ID, so the reason for 404 is in the body only.
  const reason = instances.length > 0 && { 'x-consul-reason': health };
  return { ...response, status, headers: { ...response.headers, ...reason } };
}

const getHealthById: Handler = async (request, agent, deps) => {
  const { id } = request.pathParams;
  const instance = await agent.findService(id!);
  const hostEntries = (await agent.list()).filter(isHostEntry);
  return healthResponse(request, instance ? [instance, ...hostEntries] : [], {
    json: instance
      ? toHealthEntry(instance, hostEntries, deps)
      : { AggregatedStatus: 'critical', Service: null, Checks: null },
    notFoundText: `ServiceId ${id} not found`,
  });
};

const getHealthByName: Handler = async (request, agent, deps) => {
  const { name } = request.pathParams;
  const all = await agent.list();
  const hostEntries = all.filter(isHostEntry);
  const instances = all.filter(({ service }) => service === name);
  return healthResponse(request, instances.length > 0 ? [...instances, ...hostEntries] : [], {
    json: instances.map((instance) => toHealthEntry(instance, hostEntries, deps)),
    notFoundText: `ServiceName ${name} Not Found`,
  });
};

/** The process that responds, and the members that it knows. */
export interface SelfStatus {
  readonly self: PoolMember;
  listMembers(): Promise<readonly PoolMember[]>;
  getLeader(): Promise<string | undefined>;
  /** Returns the names of the regions, starting with the local one. */
  listRegions(): Promise<RegionNames>;
  readonly version: string;
  readonly isLeader: boolean;
}

function toMember({ name, address, port, isServer, isReachable }: PoolMember, dc: string) {
  const role = isServer ? 'consul' : 'node';
  return {
    Name: name,
    Addr: address,
    Port: port,
    Tags: { build: `${CONSUL_VERSION}:`, dc, role, segment: '', vsn: '2' },
    Status: isReachable ? MEMBER_STATUS.alive : MEMBER_STATUS.failed,
    ProtocolMin: 1,
    ProtocolMax: 5,
    ProtocolCur: 2,
    DelegateMin: 2,
    DelegateMax: 5,
    DelegateCur: 4,
  };
}

type SelfHandler = (
  request: CompatRequest,
  status: SelfStatus,
  time: Time,
) => Promise<CompatResponse>;

const listMembers: SelfHandler = async ({ query }, status) => {
  rejectFilter(query);
  const [members, [dc]] = await Promise.all([status.listMembers(), status.listRegions()]);
  if (!parseBoolean(query.get('wan') ?? ''))
    return jsonResponse(members.map((member) => toMember(member, dc)));
  const servers = members.filter(({ isServer }) => isServer);
  return jsonResponse(
    servers.map((server) => toMember({ ...server, name: `${server.name}.${dc}` }, dc)),
  );
};

const toRevision = (version: string): string => `rollcall-${version}`;

const getSelf: SelfHandler = async (_request, status) => {
  const { self, version, isLeader } = status;
  const [members, leader, regions] = await Promise.all([
    status.listMembers(),
    status.getLeader(),
    status.listRegions(),
  ]);
  const revision = toRevision(version);
  return jsonResponse({
    Config: {
      Datacenter: regions[0],
      NodeID: toNodeId(self.name),
      NodeName: self.name,
      Revision: revision,
      Server: self.isServer,
      Version: CONSUL_VERSION,
    },
    // Nomad logs a warning every 15 s unless it finds these.
    DebugConfig: { ConnectEnabled: false, GRPCPort: -1 },
    Member: toMember(self, regions[0]),
    Stats: {
      build: { prerelease: '', revision, version: CONSUL_VERSION },
      consul: {
        known_datacenters: String(regions.length),
        leader: String(isLeader),
        leader_addr: toServerAddress(leader),
        server: String(self.isServer),
      },
      serf_lan: { members: String(members.length) },
    },
    Meta: {},
  });
};

/** go-micro uses this route to find an agent that responds. It reveals nothing about the host. */
const getHost: SelfHandler = async (_request, { self }, time) =>
  jsonResponse({
    Host: { hostname: self.name },
    CollectionTime: time.wallMs() * 1e6,
    Errors: null,
  });

const getVersion: SelfHandler = async (_request, { version }) =>
  jsonResponse({ SHA: toRevision(version), BuildDate: '', HumanVersion: CONSUL_VERSION, FIPS: '' });

/** The GET endpoints that describe the responding process, by path. */
export const SELF_HANDLERS: Readonly<Record<string, SelfHandler>> = {
  '/v1/agent/members': listMembers,
  '/v1/agent/self': getSelf,
  '/v1/agent/host': getHost,
  '/v1/agent/version': getVersion,
};

function getMemberStatus(
  cluster: ClusterAccess<CompatDeps>,
  request: CompatRequest,
  deps: CompatDeps,
): SelfStatus {
  const { self, leader } = deps.service.status();
  return {
    self: toPoolServer(self, true),
    listMembers: () => listPool(cluster, request, deps),
    getLeader: () => cluster.getLeader(deps),
    listRegions: () => cluster.listRegions(request, deps),
    version: self.version,
    isLeader: leader === self.name,
  };
}

const HANDLERS: Readonly<Record<string, Handler>> = {
  services: listServices,
  checks: listChecks,
  'service/:id{.+}': getService,
  'health/service/id/:id{.+}': getHealthById,
  'health/service/name/:name': getHealthByName,
};

export const AGENT_READ_ENDPOINTS: readonly AgentEndpoint[] = Object.entries(HANDLERS).map(
  ([path, handle]) => ({ verb: 'GET', path: `/v1/agent/${path}`, handle }),
);

export function agentReadRoutes(settings: AgentSettings): readonly CompatRoute[] {
  const cluster = createMemberCluster(settings);
  const selfRoutes = Object.entries(SELF_HANDLERS).map(
    ([path, handler]): CompatRoute => ({
      verb: 'GET',
      path,
      handle: (request, deps) => {
        // This rejects an invalid namespace or X-Forwarded-For, as the other routes do.
        getLocalAgent(request, deps, settings);
        return handler(request, getMemberStatus(cluster, request, deps), deps.time);
      },
    }),
  );
  const routes = AGENT_READ_ENDPOINTS.map((endpoint) => toMemberRoute(endpoint, settings));
  return [...routes, ...selfRoutes];
}
