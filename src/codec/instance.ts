/**
 * An instance as the JSON that a node of the catalog holds: the field set of Curator's x-discovery
 * ServiceInstance with our own fields beside them. Reading is tolerant (Curator's own JSON, unknown
 * fields) and total: what is no instance gives `undefined`.
 */

import { formatHostPort, PORT_MAX } from '../lib/net/address.js';
import { asRevision } from '../model/ids.js';
import type { Instance, InstanceSpec, InstanceState, StatedFields } from '../model/instance.js';
import { FIELD_DEFAULTS, INSTANCE_STATES, TLS_PROTOCOLS } from '../model/instance.js';
import { NODE_DATA_BYTES_MAX } from '../model/limits.js';
import { rootAbove, shownName, shownPath } from '../model/namespace.js';
import type { TreeNode } from '../model/node.js';
import { childPath, isWithin, nameOf, parentPath, ROOT } from '../model/path.js';
import { placeProblem } from './instance-address.js';
import { type JsonObject, parseObject, recordOf, textOf } from './json.js';

export const SERVICES_ROOT = '/services';

/** The API's `uint32`. A larger weight in a raw node could overflow the sum of a service's weights. */
const WEIGHT_MAX = 2 ** 32 - 1;

const UTF8_ENCODER = new TextEncoder();
const UTF8_DECODER = new TextDecoder();

/** What a node says of an instance. A claim says it anew, and so takes the suspicion away. */
type Said = InstanceSpec & Pick<Instance, 'suspect' | 'restored'>;

/** Full where the name is (`model/namespace.ts`). */
export function servicePath(service: string): string {
  const root = rootAbove(service);
  return root === ROOT
    ? childPath(SERVICES_ROOT, service)
    : `${root}${SERVICES_ROOT}/${shownName(service)}`;
}

/** The services of all namespaces are below such nodes. */
export function isServicesRoot(path: string | undefined): boolean {
  return path !== undefined && shownPath(path) === SERVICES_ROOT;
}

/** That node itself counts too. */
export function isBelowServices(path: string): boolean {
  return isWithin(shownPath(path), SERVICES_ROOT);
}

/** Where instances are, whether one is there or not. */
export function isInstancePath(path: string): boolean {
  const service = parentPath(path);
  return service !== undefined && isServicesRoot(parentPath(service));
}

/** A service, or what all of them are below. */
export function isAboveInstances(path: string): boolean {
  const above = parentPath(path);
  return above === undefined || isServicesRoot(path) || isServicesRoot(above);
}

export function instancePath(service: string, id: string): string {
  return childPath(servicePath(service), id);
}

/** No `payload`: Curator's reader would fail on a type it does not know. */
export function encodeInstance(spec: InstanceSpec): Uint8Array {
  const json: JsonObject & Readonly<Record<keyof StatedFields, unknown>> = {
    name: spec.service,
    id: spec.id,
    address: spec.address,
    port: spec.port,
    sslPort: TLS_PROTOCOLS.has(spec.protocol) ? spec.port : null,
    registrationTimeUTC: spec.registeredAt,
    serviceType: 'DYNAMIC',
    uriSpec: { parts: [{ value: instanceUrl(spec), variable: false }] },
    enabled: spec.state === 'UP',
    ports: spec.ports,
    protocol: spec.protocol,
    basePath: spec.basePath,
    weight: spec.weight,
    zone: spec.zone,
    tags: spec.tags,
    state: spec.state,
  };
  return UTF8_ENCODER.encode(JSON.stringify(json));
}

/** How the JSON of an instance changes. The default marks it as restored from a backup. */
export type SuspectMark =
  /** It is a listed suspect, because this timed out. */
  | { readonly source: 'session' | 'probe' }
  /**
   * A probe timed out, and the suspect is not served. `timedOut` is added to the JSON, so that a
   * later failed probe changes the node and thereby ends the suspect.
   */
  | { readonly state: 'DOWN' };

/** Returns undefined if the data holds no instance, or would grow beyond the size of a node. */
export function suspectData(data: Uint8Array, mark?: SuspectMark): Uint8Array | undefined {
  if (decodePlace(data) === undefined) return undefined;
  const json = parseObject(data)!;
  // Curator reads only `enabled`, so the state that followed from it is written out.
  const disabled = { state: stateOf(json.state, json.enabled), enabled: false };
  const added =
    mark === undefined
      ? { suspect: true }
      : {
          ...disabled,
          ...('source' in mark ? { suspect: mark.source } : { ...mark, timedOut: true }),
        };
  const marked = UTF8_ENCODER.encode(JSON.stringify({ ...json, ...added }));
  return marked.length > NODE_DATA_BYTES_MAX ? undefined : marked;
}

/** The instance that a node holds, with the operator's override applied. Its path names service and id. */
export function decodeInstance(node: TreeNode): Instance | undefined {
  const parent = parentPath(node.path);
  const spec =
    parent === undefined ? undefined : decodeSpec(nameOf(parent), nameOf(node.path), node.data);
  return spec && instanceAt(spec, node);
}

type InstanceStat = Pick<
  TreeNode['stat'],
  'sequence' | 'modifyRevision' | 'createRevision' | 'ordinal' | 'incarnation'
>;

/** What a server says of itself, as it stands on the roll where its node is. */
export function instanceAt(
  spec: Said,
  { stat, override }: Pick<TreeNode, 'override'> & { readonly stat: InstanceStat },
): Instance {
  // By name: copied as a whole, an object with so many fields takes thirty times as long, and each reader of the roll pays for each instance.
  const { service, id, address, port, ports, protocol, basePath } = spec;
  const { weight, zone, tags, registeredAt, suspect, restored } = spec;
  const instance: Instance = {
    service,
    id,
    address,
    port,
    ports,
    protocol,
    basePath,
    weight,
    zone,
    tags,
    registeredAt,
    state: override === undefined ? stateOnRoll(spec) : 'DRAINING',
    sequence: stat.sequence,
    revision: asRevision(Math.max(stat.modifyRevision, override?.revision ?? 0)),
    createRevision: stat.createRevision,
    ordinal: stat.ordinal,
    incarnation: stat.incarnation,
    url: instanceUrl(spec),
    overridden: override !== undefined,
  };
  if (suspect === undefined && override === undefined) return instance;
  const marks = { ...(suspect && { suspect }), ...(restored && { restored }) };
  return { ...instance, ...marks, ...(override && { override }) };
}

/** Others write nodes of the catalog too, as Curator does: whoever nobody can call is not to be picked. */
function stateOnRoll(spec: InstanceSpec): InstanceState {
  return spec.port > 0 && placeProblem(spec) === undefined ? spec.state : 'DOWN';
}

const ZERO_WEIGHT_OR_RESTORED = /"(?:weight"\s*:\s*-?0|suspect"\s*:\s*true)/;

/** False if the data holds neither weight 0 nor a restored instance. Far cheaper than decoding. */
export function mayNeedRouting(data: Uint8Array): boolean {
  return ZERO_WEIGHT_OR_RESTORED.test(UTF8_DECODER.decode(data));
}

/** Where an instance is, without reading the rest of it. */
export function decodePlace(data: Uint8Array): Pick<InstanceSpec, 'address' | 'port'> | undefined {
  const json = parseObject(data);
  const address = textOf(json?.address) ?? '';
  const port = portOf(json?.port) ?? portOf(json?.sslPort);
  return address === '' || port === undefined ? undefined : { address, port };
}

/** Of an instance, only where it is; of anything else nothing. */
export function placeData(data: Uint8Array): Uint8Array {
  const place = decodePlace(data);
  return UTF8_ENCODER.encode(place === undefined ? '' : JSON.stringify(place));
}

/** protocol://address:port/basePath, an IPv6 literal in brackets. */
export function instanceUrl(
  spec: Pick<InstanceSpec, 'protocol' | 'address' | 'port' | 'basePath'>,
): string {
  const slash = spec.basePath === '' || spec.basePath.startsWith('/') ? '' : '/';
  return `${spec.protocol}://${formatHostPort(spec.address, spec.port)}${slash}${spec.basePath}`;
}

/** What a node of that name says of its server; undefined: it holds no instance. */
export function decodeSpec(service: string, id: string, data: Uint8Array): Said | undefined {
  const json = parseObject(data);
  if (json === undefined) return undefined;
  const address = textOf(json.address) ?? '';
  const sslPort = portOf(json.sslPort);
  const port = portOf(json.port) ?? sslPort;
  if (address === '' || port === undefined) return undefined;
  const protocol = portOf(json.port) === undefined ? 'https' : FIELD_DEFAULTS.protocol;
  return {
    service,
    id,
    address,
    port,
    ports: portsOf(json.ports),
    protocol: textOf(json.protocol) ?? protocol,
    basePath: textOf(json.basePath) ?? '',
    weight: countOr(json.weight, FIELD_DEFAULTS.weight, WEIGHT_MAX),
    zone: textOf(json.zone) ?? '',
    tags: tagsOf(json.tags),
    state: stateOf(json.state, json.enabled),
    registeredAt: countOr(json.registrationTimeUTC, 0),
    ...(json.suspect === true && { suspect: true, restored: true }),
    ...((json.suspect === 'session' || json.suspect === 'probe') && { suspect: true }),
  };
}

function countOr(value: unknown, otherwise: number, max = Number.MAX_VALUE): number {
  return typeof value === 'number' && value >= 0 && value <= max ? value : otherwise;
}

function portOf(value: unknown): number | undefined {
  if (typeof value !== 'number' || !Number.isInteger(value)) return undefined;
  return value >= 0 && value <= PORT_MAX ? value : undefined;
}

function portsOf(value: unknown): Readonly<Record<string, number>> {
  return recordOf(value, portOf);
}

function tagsOf(value: unknown): Readonly<Record<string, string>> {
  return recordOf(value, textOf);
}

/** Curator knows only `enabled`: what it took out of service is DOWN. */
function stateOf(state: unknown, enabled: unknown): InstanceState {
  const known = INSTANCE_STATES.find((name) => name === state);
  return known ?? (enabled === false ? 'DOWN' : 'UP');
}
