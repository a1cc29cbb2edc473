/**
 * Consul's /v1/catalog/register and /v1/catalog/deregister, which register services on a named node
 * without an agent. Nobody runs their checks: a check has the status that was last written.
 */
import * as v from 'valibot';
import { truncateOutput } from '../../health/check-output.js';
import { invalidArgument, RollcallError } from '../../model/errors.js';
import type { CheckSpec } from '../../model/health-check.js';
import {
  type ConsulServiceData,
  DATACENTER,
  getConsulServiceData,
} from '../consul-common/metadata.js';
import type { CompatDeps, CompatRequest, CompatRoute } from '../http-common/compat-api.js';
import { Agent } from './agent.js';
import { jsonResponse } from './catalog-endpoints.js';
import { COMMON_CHECK_FIELDS, toCheckSpec, toDistinctChecks } from './check-parser.js';
import { parseService, SERVICE_FIELDS, TENANCY_FIELDS } from './registration-parser.js';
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
import { createNodeCheckError } from './unsupported.js';

const DATACENTER_FIELD = v.optional(
  v.picklist(['', DATACENTER], `must be ${DATACENTER}, the only datacenter`),
);
const NODE_FIELDS = { ...TENANCY_FIELDS, Node: TEXT, Address: TEXT, Datacenter: DATACENTER_FIELD };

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
      Datacenter: DATACENTER_FIELD,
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
  if (check.ServiceID === '') throw createNodeCheckError(CheckID);
  const spec = toCheckSpec({ ...check, CheckID }, 'custom', { ttlMs: 0, deregisterAfterMs: 0 });
  return { ...spec, output: truncateOutput(check.Output) };
}

/** Returns the checks of the request, and the ID of the one service that it concerns. */
function parseChecks({ Node, Service, Check, Checks }: Registration) {
  const entries = Check === undefined || isZero(Check) ? Checks : [...Checks, Check];
  const checks = toDistinctChecks(entries.map((check) => parseCheck(check, Node)));
  const serviceId = Service ? Service.ID || Service.Service : entries[0]?.ServiceID;
  if (serviceId === undefined)
    throw invalidArgument('Service is required, because Rollcall stores no node without a service');
  const stray = entries.find(({ ServiceID }) => ServiceID !== serviceId);
  if (stray !== undefined)
    throw invalidArgument(
      `ServiceID must be "${serviceId}", not "${stray.ServiceID}": send one request for each service`,
    );
  return { serviceId, checks };
}

async function register(request: CompatRequest, deps: CompatDeps) {
  const body = parseBody(REGISTRATION, await request.text());
  const { Service, Check, Checks } = body;
  const agent = getNodeAgent({ name: body.Node, address: body.Address }, request, deps);
  for (const part of [body, Service, Check, ...Checks]) if (part) agent.requireNamespace(part);
  const { serviceId, checks } = parseChecks(body);
  if (Service !== undefined) {
    const node = await resolveNode(body, agent);
    const machine = { ...agent.machine, address: node.address };
    const service = parseService({ ...Service, Name: Service.Service }, machine, node);
    // Any client can name any node, so only the token shows who owns the service.
    await agent.requireOwnServiceId(serviceId);
    await agent.register(service, checks, false);
    return jsonResponse(true);
  }
  const instance = await agent.findService(serviceId);
  if (instance === undefined)
    throw new RollcallError(
      'NO_INSTANCE',
      `Missing service registration "${serviceId}" on node "${body.Node}"`,
    );
  for (const check of checks) await agent.putCheck(instance, check);
  return jsonResponse(true);
}

async function deregister(request: CompatRequest, deps: CompatDeps) {
  const body = parseBody(DEREGISTRATION, await request.text());
  const { Node, Address, ServiceID, CheckID } = body;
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
  for (const instance of instances)
    if (ServiceID === '' || getConsulServiceData(instance)?.id === ServiceID)
      await agent.deregister(instance);
  return jsonResponse(true);
}

export const CATALOG_WRITE_ROUTES: readonly CompatRoute[] = [
  { verb: 'PUT', path: '/v1/catalog/register', handle: register },
  { verb: 'PUT', path: '/v1/catalog/deregister', handle: deregister },
];
