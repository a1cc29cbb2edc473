/**
 * Consul's /v1/catalog/register and /v1/catalog/deregister, which register nodes and their services
 * without an agent. Nobody runs their checks: a check has the status that was last written.
 */
import * as v from 'valibot';
import { instancePath, servicePath } from '../../common/codec/instance.js';
import { truncateOutput } from '../../common/health/check-output.js';
import {
  ignoreErrorCodes,
  invalidArgument,
  isRollcallError,
  RollcallError,
} from '../../common/model/errors.js';
import type { CheckSpec } from '../../common/model/health-check.js';
import { HOSTS_SERVICE, isHostEntry } from '../../common/model/host-checks.js';
import { toCatalogId } from '../../common/model/instance-extension.js';
import { qualifyPath, resolveNamespaceRoot } from '../../common/model/namespace.js';
import { isRejection } from '../../common/model/registration-errors.js';
import { expectQueryResult } from '../api/operation.js';
import { type ConsulServiceData, getConsulServiceData } from '../consul-common/metadata.js';
import type { CompatDeps, CompatRequest, CompatRoute } from '../http-common/compat-api.js';
import { Agent } from './agent.js';
import { jsonResponse } from './catalog-endpoints.js';
import { COMMON_CHECK_FIELDS, toCheckSpec, toDistinctChecks } from './check-parser.js';
import { toPrincipal } from './query-options.js';
import {
  type ParsedService,
  parseService,
  SERVICE_FIELDS,
  TENANCY_FIELDS,
  toHostEntry,
} from './registration-parser.js';
import {
  dictionary,
  FLAG,
  fields,
  integer,
  isZero,
  list,
  OBJECT,
  parseBody,
  STRING,
  TEXT,
  unsupported,
} from './request-body.js';

const NODE_FIELDS = { ...TENANCY_FIELDS, Node: TEXT, Address: TEXT, Datacenter: TEXT };

/** Fields that Consul computes. Clients send them back when they update what they have read. */
const INDEX_FIELDS = { CreateIndex: integer(), ModifyIndex: integer() };

const CHECK = fields({
  ...COMMON_CHECK_FIELDS,
  ...TENANCY_FIELDS,
  ...INDEX_FIELDS,
  Node: TEXT,
  Output: TEXT,
  ServiceID: TEXT,
  ServiceName: TEXT,
  ServiceTags: list(STRING),
  Type: TEXT,
  Definition: unsupported(OBJECT, 'register a check that members run with /v1/agent'),
});

const REGISTRATION = fields({
  ...NODE_FIELDS,
  ID: TEXT,
  NodeMeta: dictionary(STRING),
  TaggedAddresses: dictionary(STRING),
  SkipNodeUpdate: FLAG,
  Service: v.optional(
    fields({
      ...SERVICE_FIELDS,
      ...INDEX_FIELDS,
      Service: TEXT,
      ContentHash: TEXT,
      Datacenter: TEXT,
    }),
  ),
  Check: v.optional(CHECK),
  Checks: list(CHECK),
});

const DEREGISTRATION = fields({ ...NODE_FIELDS, ServiceID: TEXT, CheckID: TEXT });

type Registration = v.InferOutput<typeof REGISTRATION>;
type Node = NonNullable<ConsulServiceData['node']>;

/**
 * The prefix keeps a node apart from the machines of the agent API, whatever its name. As in Consul,
 * the name ignores case.
 */
export function getNodeAgent(
  { name, address }: Pick<Node, 'name' | 'address'>,
  request: CompatRequest,
  deps: CompatDeps,
): Agent {
  if (name === '') throw invalidArgument('Must provide node: set Node');
  return new Agent(
    { host: `node:${name.toLowerCase()}`, address, isIdentified: true },
    request,
    deps,
  );
}

async function resolveNode(body: Registration, agent: Agent): Promise<Node> {
  // Any client can name any node, so another token's address for it could divert the traffic.
  const [sibling] = body.SkipNodeUpdate ? await agent.listOwn() : [];
  const storedNode = sibling && getConsulServiceData(sibling)?.node;
  if (storedNode !== undefined) return storedNode;
  if (body.Address === '') throw invalidArgument('Must provide address: set Address');
  return {
    name: body.Node,
    address: body.Address,
    ...(body.ID !== '' && { id: body.ID }),
    ...(Object.keys(body.NodeMeta).length > 0 && { meta: body.NodeMeta }),
    ...(Object.keys(body.TaggedAddresses).length > 0 && { taggedAddresses: body.TaggedAddresses }),
  };
}

function parseCheck(check: v.InferOutput<typeof CHECK>, nodeName: string): CheckSpec {
  const CheckID = check.CheckID || check.Name;
  if (CheckID === '') throw invalidArgument('a check needs a CheckID or a Name');
  if (check.Node !== '' && check.Node !== nodeName)
    throw invalidArgument(`Node of check "${CheckID}" must be "${nodeName}", not "${check.Node}"`);
  const spec = toCheckSpec({ ...check, CheckID }, 'custom', { ttlMs: 0, deregisterAfterMs: 0 });
  return { ...spec, output: truncateOutput(check.Output) };
}

/** Returns the checks of the node, and the ID and the checks of the request's service, if any. */
function parseChecks({ Node, Service, Check, Checks }: Registration) {
  const all = Check === undefined || isZero(Check) ? Checks : [...Checks, Check];
  const parse = (list: typeof all) =>
    toDistinctChecks(list.map((check) => parseCheck(check, Node)));
  const entries = all.filter(({ ServiceID }) => ServiceID !== '');
  const nodeChecks = parse(all.filter(({ ServiceID }) => ServiceID === ''));
  const serviceId = Service ? Service.ID || Service.Service : entries[0]?.ServiceID;
  const stray = entries.find(({ ServiceID }) => ServiceID !== serviceId);
  if (stray !== undefined)
    throw invalidArgument(
      `ServiceID must be "${serviceId}", not "${stray.ServiceID}": send one request for each service`,
    );
  return { serviceId, checks: parse(entries), nodeChecks };
}

function checkDatacenter(name: string | undefined, { service }: CompatDeps): void {
  const { localName } = service.regions;
  if (name && name !== localName)
    throw invalidArgument(
      `Datacenter must be "${localName}", not "${name}": send the request to a member of that datacenter`,
    );
}

async function register(request: CompatRequest, deps: CompatDeps) {
  const body = parseBody(REGISTRATION, await request.text());
  const { Service, Check, Checks } = body;
  for (const part of [body, Service]) checkDatacenter(part?.Datacenter, deps);
  const agent = getNodeAgent({ name: body.Node, address: body.Address }, request, deps);
  for (const part of [body, Service, Check, ...Checks]) if (part) agent.requireNamespace(part);
  const { serviceId, checks, nodeChecks } = parseChecks(body);
  const instance = Service || !serviceId ? undefined : await requireService(agent, serviceId, body);
  if (instance === undefined || nodeChecks.length > 0) {
    const node = await resolveNode(body, agent);
    const machine = { ...agent.machine, address: node.address };
    const service = Service && parseService({ ...Service, Name: Service.Service }, machine, node);
    // Any client can name any node, so only the token shows who owns the service.
    if (service) await agent.requireOwnServiceId(service.serviceId);
    if (service) await rejectAgentService(service, body.Node, request, deps);
    // These come first, so that a service on a failing node never receives traffic.
    for (const check of nodeChecks) await agent.putNodeCheck(check, node);
    if (service) await agent.register(service, checks, false);
    if (serviceId === undefined) await storeNode(agent, node);
    else if (mayStoreNodes(request, deps)) await storeNode(agent, node).catch(ignoreRefusal);
  }
  if (instance !== undefined) for (const check of checks) await agent.putCheck(instance, check);
  return jsonResponse(true);
}

/**
 * Throws if the node's agent has registered the service ID. Consul would update that service, but
 * here the request would add a duplicate without checks, and leave the original's tags unchanged.
 */
async function rejectAgentService(
  { serviceId, spec }: ParsedService,
  nodeName: string,
  request: CompatRequest,
  deps: CompatDeps,
): Promise<void> {
  const path = instancePath(spec.service, toCatalogId(serviceId, nodeName));
  const response = await deps
    .withClient(toPrincipal(request), (client) => client.read({ type: 'get', path }, 'session'))
    .catch(ignoreErrorCodes('DENIED', 'NO_NODE'));
  if (response && expectQueryResult(response, 'node').node !== undefined)
    throw invalidArgument(
      `service ID "${serviceId}" was registered by the agent of "${nodeName}", and catalog/register cannot change it, even with EnableTagOverride: register it again on that machine, or move a role with \`rollcall promote\``,
    );
}

async function requireService(agent: Agent, serviceId: string, { Node }: Registration) {
  const instance = await agent.findService(serviceId);
  if (instance !== undefined) return instance;
  throw new RollcallError(
    'NO_INSTANCE',
    `Missing service registration "${serviceId}" on node "${Node}"`,
  );
}

/** Stores the node by itself, so that it is listed also without services. */
async function storeNode(agent: Agent, node: Node): Promise<void> {
  const entry = toHostEntry('', { ...agent.machine, address: node.address }, node);
  await agent.requireOwnServiceId(entry.serviceId);
  await agent.register(entry, [], true);
}

function mayStoreNodes(request: CompatRequest, { service }: CompatDeps): boolean {
  const path = qualifyPath(resolveNamespaceRoot(toPrincipal(request)), servicePath(HOSTS_SERVICE));
  return service.access.allows(request.identities, 'register', path);
}

/** A registered service lists its node anyway, so it does not fail if the node cannot be stored. */
function ignoreRefusal(error: unknown): void {
  if (!isRollcallError(error) || !isRejection(error)) throw error;
}

async function deregister(request: CompatRequest, deps: CompatDeps) {
  const body = parseBody(DEREGISTRATION, await request.text());
  const { Node, Address, ServiceID, CheckID } = body;
  checkDatacenter(body.Datacenter, deps);
  const agent = getNodeAgent({ name: Node, address: Address }, request, deps);
  agent.requireNamespace(body);
  await agent.waitForBarrier();
  const instances = await agent.list();
  const machine = new Agent({ host: Node, address: Node, isIdentified: true }, request, deps);
  if (instances.length === 0 && (await machine.list()).length > 0)
    throw new RollcallError(
      'DENIED',
      `the services of node "${Node}" were registered with /v1/agent: deregister them from that machine, or with \`rollcall deregister\``,
    );
  if (ServiceID === '' && CheckID !== '') {
    const instance = await agent.findCheck(CheckID);
    if (instance !== undefined) await agent.removeCheck(instance, CheckID);
    return jsonResponse(true);
  }
  // The node's checks go last, so that its services do not pass in between. Entries of another token
  // stay, because a client that may only read them must still be able to remove its services.
  const services = instances.filter((instance) => !isHostEntry(instance));
  const entries = (services.length > 0 ? await agent.listOwn() : instances).filter(isHostEntry);
  for (const instance of [...services, ...entries])
    if (ServiceID === '' || getConsulServiceData(instance)?.id === ServiceID)
      await agent.deregister(instance);
  return jsonResponse(true);
}

export const CATALOG_WRITE_ROUTES: readonly CompatRoute[] = [
  { verb: 'PUT', path: '/v1/catalog/register', handle: register },
  { verb: 'PUT', path: '/v1/catalog/deregister', handle: deregister },
];
