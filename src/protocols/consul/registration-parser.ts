/** Converts the service registrations of Consul's agent and catalog APIs to managed instances. */
import { createHash } from 'node:crypto';
import * as v from 'valibot';
import { applySpecDefaults, validateSpec } from '../../common/catalog/registration-spec.js';
import { isWildcard, PORT_MAX } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import type { CheckSpec } from '../../common/model/health-check.js';
import { HOSTS_SERVICE } from '../../common/model/host-checks.js';
import type { ManagedRegistration } from '../api/managed-instances.js';
import {
  type ConsulServiceData,
  encodeConsulServiceData,
  fromConsulPorts,
  fromConsulWeight,
  isSecure,
  toInstanceTags,
} from '../consul-common/metadata.js';
import {
  CHECK_FIELDS,
  type CheckFields,
  type ProbeContext,
  parseCheck,
  toDistinctChecks,
} from './check-parser.js';
import { findHost, type Machine, toInstanceId } from './machines.js';
import {
  dictionary,
  FLAG,
  fields,
  integer,
  isZero,
  list,
  OBJECT,
  STRING,
  TEXT,
  unsupported,
} from './request-body.js';

/** The largest weight, as in Consul. It must fit into an SRV record. */
const WEIGHT_MAX = 65_535;
const NO_MESH = 'there is no service mesh, so register a plain service';

/** The fields of Consul Enterprise that select where an object lives. */
export const TENANCY_FIELDS = {
  Namespace: TEXT,
  Partition: v.optional(v.picklist(['', 'default'], 'must be "default": use a namespace instead')),
};

const NAMED_PORTS = v.pipe(
  v.array(fields({ Name: TEXT, Port: integer(PORT_MAX), Default: FLAG }), 'must be an array'),
  v.everyItem(
    ({ Name, Port }) => Name.trim() !== '' && Port > 0,
    'must each have a Name and a Port',
  ),
  v.check(
    (ports) => new Set(ports.map(({ Name }) => Name)).size === ports.length,
    'must have distinct names',
  ),
  v.check(
    (ports) => ports.length === 0 || ports.filter(({ Default }) => Default).length === 1,
    'must have exactly one Default',
  ),
);

/** The fields that a service has in both APIs. */
export const SERVICE_FIELDS = {
  ...TENANCY_FIELDS,
  ID: TEXT,
  Address: TEXT,
  Port: integer(PORT_MAX),
  Ports: v.optional(NAMED_PORTS, []),
  Tags: list(STRING),
  Meta: dictionary(STRING),
  TaggedAddresses: dictionary(fields({ Address: TEXT, Port: integer(PORT_MAX) })),
  Weights: v.optional(fields({ Passing: integer(WEIGHT_MAX), Warning: integer(WEIGHT_MAX) })),
  EnableTagOverride: FLAG,
  Kind: unsupported(STRING, NO_MESH),
  Proxy: unsupported(OBJECT, NO_MESH),
  // An empty `SidecarService` is not a zero value: it asks for a sidecar with the defaults.
  Connect: unsupported(
    fields({
      Native: FLAG,
      SidecarService: v.optional(v.never(`is not supported by Rollcall: ${NO_MESH}`)),
    }),
    NO_MESH,
  ),
  SocketPath: unsupported(STRING, 'register a Port'),
  Locality: unsupported(OBJECT, 'set "zone" in Meta'),
};

export const AGENT_SERVICE = fields({
  ...SERVICE_FIELDS,
  Name: TEXT,
  Check: v.optional(fields(CHECK_FIELDS)),
  Checks: list(fields(CHECK_FIELDS)),
});

type AgentService = v.InferOutput<typeof AGENT_SERVICE>;

/** A registration without its checks. */
export interface ParsedService extends Pick<ManagedRegistration, 'spec' | 'protocolData'> {
  /** The ID in Consul's API. `spec.id` is the catalog ID. */
  readonly serviceId: string;
}

type ServiceFields = Omit<AgentService, 'Check' | 'Checks'>;
type Node = ConsulServiceData['node'];

export function parseService(service: ServiceFields, machine: Machine, node?: Node): ParsedService {
  if (
    service.Name === HOSTS_SERVICE ||
    (service.ID || service.Name).startsWith(`${HOSTS_SERVICE}:`)
  )
    throw invalidArgument(
      `the service "${HOSTS_SERVICE}" and IDs that start with "${HOSTS_SERVICE}:" are reserved for nodes: choose another`,
    );
  return toParsedService(service, machine, node);
}

/**
 * Returns the entry of `_hosts` that holds one check of a node or, for an empty `checkId`, the node
 * itself. The ID has a hash, because a check ID can be longer than an instance ID.
 */
export function toHostEntry(checkId: string, machine: Machine, node?: Node): ParsedService {
  const name =
    checkId === '' ? 'node' : createHash('sha256').update(checkId).digest('hex').slice(0, 16);
  const service = v.parse(AGENT_SERVICE, { Name: HOSTS_SERVICE, ID: `${HOSTS_SERVICE}:${name}` });
  return toParsedService(service, machine, node);
}

/** A node's check is never deregistered for being critical, since its services would pass again. */
export function toNodeCheck<Check extends CheckSpec>(check: Check): Check {
  return { ...check, definition: { ...check.definition, deregisterAfterMs: 0 } };
}

function toParsedService(service: ServiceFields, machine: Machine, node: Node): ParsedService {
  const { Name, Port, Tags, Meta, Weights, TaggedAddresses } = service;
  if (Name === '') throw invalidArgument('Missing service name');
  if (isWildcard(service.Address))
    throw invalidArgument(`Invalid service address: clients cannot connect to ${service.Address}`);
  if (Weights?.Passing === 0)
    throw invalidArgument('Invalid Weights: Passing must be greater than 0');
  const { port, ports, defaultPort } = fromConsulPorts(Port, service.Ports);
  if (Port !== 0 && Port !== port)
    throw invalidArgument(`Cannot set both Port and Ports: remove Port ${Port}`);
  const serviceId = service.ID || Name;
  const address = service.Address || machine.address;
  const tags = toInstanceTags(Tags, Meta);
  const spec = applySpecDefaults({
    service: Name,
    id: toInstanceId({ serviceId, address }, machine),
    address,
    port,
    ports,
    protocol: isSecure(tags) ? 'https' : undefined,
    zone: Meta.zone,
    host: node?.name ?? findHost(address, machine),
    weight: Weights && fromConsulWeight(Weights.Passing),
    tags,
  });
  const isDetectedLater = machine.isLocal && address === '';
  const validationError = validateSpec(
    isDetectedLater ? { ...spec, address: 'localhost' } : spec,
    true,
  );
  if (validationError !== undefined) throw invalidArgument(validationError);
  const protocolData = encodeConsulServiceData({
    id: serviceId,
    tags: Tags,
    meta: Object.keys(Meta),
    defaultPort,
    ...(Weights && { weights: { Passing: Weights.Passing, Warning: Weights.Warning } }),
    ...(Object.keys(TaggedAddresses).length > 0 && { taggedAddresses: TaggedAddresses }),
    ...(service.EnableTagOverride && { enableTagOverride: true }),
    ...(service.Address === '' && { usesNodeAddress: true }),
    ...(node && { node }),
  });
  return { serviceId, spec, protocolData };
}

/** Converts the checks of a registration, with Consul's default IDs and names. */
export function parseServiceChecks(
  service: AgentService,
  context: ProbeContext,
): readonly CheckSpec[] {
  return toDistinctChecks(listServiceChecks(service).map((check) => parseCheck(check, context)));
}

/** Returns the checks of a registration, each with its `CheckID` and `Name` set. */
export function listServiceChecks<Check extends CheckFields>(service: {
  readonly ID: string;
  readonly Name: string;
  readonly Check?: Check | undefined;
  readonly Checks: readonly Check[];
}): Check[] {
  const { ID, Name, Check, Checks } = service;
  const checks = Check === undefined || isZero(Check) ? Checks : [Check, ...Checks];
  return checks.map((check, i) => ({
    ...check,
    CheckID: check.CheckID || toDefaultCheckId(ID || Name, i, checks.length),
    Name: check.Name || `Service '${Name}' check`,
  }));
}

export function toDefaultCheckId(serviceId: string, index: number, count: number): string {
  return `service:${serviceId}${count > 1 ? `:${index + 1}` : ''}`;
}
