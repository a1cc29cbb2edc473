/**
 * Encodes an instance as the JSON stored in its catalog node: the fields of Curator's x-discovery
 * ServiceInstance plus Rollcall's own fields. Decoding is tolerant (it accepts Curator's JSON and
 * unknown fields) and never throws: data that is not an instance yields `undefined`.
 */

import { formatHostPort, PORT_MAX } from '../lib/net/address.js';
import { validateHostName } from '../model/hosts.js';
import { asRevision } from '../model/id-types.js';
import {
  FIELD_DEFAULTS,
  hasPort,
  INSTANCE_STATES,
  type Instance,
  type InstanceSpec,
  type InstanceState,
  type RegistrationFields,
  TLS_PROTOCOLS,
} from '../model/instance.js';
import { isClientExtension } from '../model/instance-extension.js';
import { computeStatus, type SuspectMarker } from '../model/instance-status.js';
import { NODE_DATA_BYTES_MAX } from '../model/limits.js';
import { extractNamespaceRoot, toClientName, toClientPath } from '../model/namespace.js';
import type { TreeNode } from '../model/node.js';
import { childPath, isWithin, lastPathSegment, parentPath, ROOT } from '../model/path.js';
import { endsWithCopyId, getCopyRegion } from '../model/regions.js';
import { readPayload } from './curator-payload.js';
import { validateInstanceUrl } from './instance-address.js';
import { joinFields, splitFields } from './json-fields.js';
import { asString, type JsonObject, parseObject, parseRecord } from './untrusted-json.js';

export const SERVICES_ROOT = '/services';
/** The path of every event is classified several times, and these patterns allocate nothing. */
const SERVICE_PATH = new RegExp(`^${SERVICES_ROOT}/[^/]*$`);
const INSTANCE_PATH = new RegExp(`^${SERVICES_ROOT}/[^/]*/[^/]*$`);

/**
 * Maximum weight: the range of the API's `uint32`. A larger weight written directly to a node could
 * overflow the sum of a service's weights.
 */
export const WEIGHT_MAX = 2 ** 32 - 1;

const UTF8_ENCODER = new TextEncoder();
const UTF8_DECODER = new TextDecoder();

/** The instance data in a node. Registering again rewrites it, which clears the marker. */
type StoredInstanceSpec = InstanceSpec & Readonly<Markers>;

interface Markers {
  marker?: SuspectMarker;
  /** Set if it is from a backup and has timed out without registering again. */
  isUnreclaimed?: true;
}

/**
 * Returns the path of a service's node. If the service name has a namespace prefix, the path starts
 * with that namespace's root (`model/namespace.ts`).
 */
export function servicePath(service: string): string {
  const root = extractNamespaceRoot(service);
  return root === ROOT
    ? childPath(SERVICES_ROOT, service)
    : `${root}${SERVICES_ROOT}/${toClientName(service)}`;
}

/** Returns whether the path is the `/services` node of any namespace. */
export function isServicesRoot(path: string | undefined): boolean {
  return path !== undefined && toClientPath(path) === SERVICES_ROOT;
}

/** Returns whether the path is `/services` or one of its descendants, in any namespace. */
export function isInServicesTree(path: string): boolean {
  return isWithin(toClientPath(path), SERVICES_ROOT);
}

/** Returns whether the path is that of a local instance, whether or not one exists there. */
export function isInstancePath(path: string): boolean {
  return isInstanceOrCopyPath(path) && !endsWithCopyId(path);
}

/** Returns whether the path is that of a copy from another region. */
export function isCopyPath(path: string): boolean {
  return endsWithCopyId(path) && isInstanceOrCopyPath(path);
}

/** Returns whether the path has the form `/services/<service>/<id>`. */
export function isInstanceOrCopyPath(path: string): boolean {
  return INSTANCE_PATH.test(toClientPath(path));
}

/** Returns whether the path has the form `/services/<service>`. */
export function isServicePath(path: string): boolean {
  return SERVICE_PATH.test(toClientPath(path));
}

/** Returns whether the path is a namespace root, `/services` or a service node. */
export function isAncestorOfInstances(path: string): boolean {
  const parent = parentPath(path);
  return parent === undefined || isServicesRoot(path) || isServicesRoot(parent);
}

export function instancePath(service: string, id: string): string {
  // Unlike concatenation, `join` returns a flat string, which V8 hashes and compares faster.
  return [servicePath(service), id].join('/');
}

/** The fields that a copy does not take from its original's data, because its spec decides them. */
const SPEC_FIELDS: ReadonlySet<string> = new Set([
  ...Object.keys(FIELD_DEFAULTS),
  'name',
  'id',
  'registrationTimeUTC',
  'enabled',
  'suspect',
  'unreclaimed',
]);

/**
 * Encodes an instance as Curator-compatible JSON. It has a `payload` only if `spec.curatorFields`
 * has one, because Curator fails on payload types that it does not know.
 */
export function encodeInstance(spec: InstanceSpec): Uint8Array {
  const text = formatSpec(spec);
  if (!spec.curatorFields) return UTF8_ENCODER.encode(text);
  const fields = splitFields(text);
  for (const [name, value] of splitFields(spec.curatorFields))
    if (!SPEC_FIELDS.has(name)) fields.set(name, value);
  // An instance that serves only TLS has no `port`. Otherwise the spec decides it.
  const port = String(spec.port);
  if (fields.get('port') !== 'null' || fields.get('sslPort') !== port) fields.set('port', port);
  return UTF8_ENCODER.encode(joinFields(fields));
}

/**
 * Returns the `curatorFields` for a copy of an instance: what its node's `data`, from which it was
 * decoded, has beyond the encoding of its spec. Returns undefined if there is nothing.
 */
export function readCuratorFields(spec: InstanceSpec, data: Uint8Array): string | undefined {
  const [derivedText, text] = [formatSpec(spec), UTF8_DECODER.decode(data)];
  if (text === derivedText) return undefined;
  const derived = splitFields(derivedText);
  const fields = [...splitFields(text)].filter(
    ([name, value]) => !SPEC_FIELDS.has(name) && value !== derived.get(name),
  );
  return fields.length === 0 ? undefined : joinFields(fields);
}

function formatSpec(spec: InstanceSpec): string {
  const json: JsonObject & Readonly<Record<keyof RegistrationFields, unknown>> = {
    name: spec.service,
    id: spec.id,
    address: spec.address,
    port: spec.port,
    sslPort: TLS_PROTOCOLS.has(spec.protocol) ? spec.port : null,
    registrationTimeUTC: spec.registeredAt,
    serviceType: 'DYNAMIC',
    uriSpec: { parts: [{ value: instanceUrl(spec), variable: false }] },
    enabled: spec.state === 'UP' && hasPort(spec),
    ports: spec.ports,
    protocol: spec.protocol,
    basePath: spec.basePath,
    weight: spec.weight,
    zone: spec.zone,
    host: spec.host || undefined,
    tags: spec.tags,
    state: spec.state,
  };
  return JSON.stringify(json);
}

/**
 * Returns the instance JSON marked as a suspect: its session or a check of it timed out, or, without
 * a `source`, it was restored from a backup. Returns undefined if the data is not an instance, or
 * would exceed the node size limit.
 */
export function markAsSuspect(
  data: Uint8Array,
  source?: 'session' | 'probe',
): Uint8Array | undefined {
  const json = parseObject(data);
  if (json === undefined || readHostPort(json) === undefined) return undefined;
  // Set `enabled` to false, because Curator clients read only that field. Also store `state`
  // explicitly, because it could otherwise be derived from the changed `enabled`.
  const markerFields =
    source === undefined
      ? { suspect: true }
      : { state: parseState(json.state, json.enabled), enabled: false, suspect: source };
  const fields = splitFields(UTF8_DECODER.decode(data));
  for (const [name, value] of Object.entries(markerFields)) fields.set(name, JSON.stringify(value));
  const markedData = UTF8_ENCODER.encode(joinFields(fields));
  return markedData.length > NODE_DATA_BYTES_MAX ? undefined : markedData;
}

/** Returns whether the data has Rollcall's own fields, which ZooKeeper clients do not write. */
export function hasRollcallFields(data: Uint8Array): boolean {
  return parseObject(data)?.basePath !== undefined;
}

/** Returns whether the data is that of an instance that was restored from a backup. */
export function isRestored(data: Uint8Array): boolean {
  return parseObject(data)?.suspect === true;
}

/**
 * Returns the data with which a restored instance becomes a timed-out suspect. It keeps the reason
 * `restored`, so that callers with a newer list than the backup's can still ignore it.
 */
export function markAsUnreclaimed(data: Uint8Array): Uint8Array {
  if (!isRestored(data)) return data;
  const fields = splitFields(UTF8_DECODER.decode(data));
  fields.delete('suspect');
  fields.set('unreclaimed', 'true');
  return UTF8_ENCODER.encode(joinFields(fields));
}

/** Undoes `markAsSuspect` for a restored instance. */
export function unmarkRestored(data: Uint8Array): Uint8Array {
  if (!isRestored(data)) return data;
  const fields = splitFields(UTF8_DECODER.decode(data));
  fields.delete('suspect');
  return UTF8_ENCODER.encode(joinFields(fields));
}

/**
 * Decodes the instance stored in a node and applies any operator override. The service name and id
 * come from the node's path.
 */
export function decodeInstance(node: TreeNode): Instance | undefined {
  const parent = parentPath(node.path);
  const spec =
    parent === undefined
      ? undefined
      : decodeSpec(lastPathSegment(parent), lastPathSegment(node.path), node.data);
  return spec && buildInstance(spec, node);
}

type InstanceStat = Pick<
  TreeNode['stat'],
  'sequence' | 'modifyRevision' | 'createRevision' | 'ordinal' | 'incarnation'
>;

/** Builds a catalog instance from its registration data and its node's stat, override and extension. */
export function buildInstance(
  spec: StoredInstanceSpec,
  {
    stat,
    override,
    extension,
  }: Pick<TreeNode, 'override' | 'extension'> & { readonly stat: InstanceStat },
): Instance {
  // Copy the fields by name. Spreading an object with this many fields is thirty times slower, and
  // every catalog reader runs this for every instance.
  const { service, id, address, port, ports, protocol, basePath } = spec;
  const { weight, zone, host, tags, registeredAt } = spec;
  const health = extension?.health;
  const region = getCopyRegion(id);
  const { state, reasons, suspect } = computeStatus({
    reportedState: spec.state,
    hasPort: hasPort(spec),
    hasValidAddress: validateInstanceUrl(spec) === undefined,
    isCopy: region !== undefined,
    marker: spec.marker,
    isUnreclaimed: spec.isUnreclaimed === true,
    override,
    health,
  });
  const instance: { -readonly [Name in keyof Instance]: Instance[Name] } = {
    service,
    id,
    address,
    port,
    ports,
    protocol,
    basePath,
    weight,
    zone,
    host,
    tags,
    registeredAt,
    state,
    sequence: stat.sequence,
    revision: asRevision(
      Math.max(stat.modifyRevision, override?.revision ?? 0, health?.revision ?? 0),
    ),
    createRevision: stat.createRevision,
    ordinal: stat.ordinal,
    incarnation: stat.incarnation,
    url: instanceUrl(spec),
    overridden: override !== undefined,
  };
  if (region !== undefined) instance.region = region;
  if (reasons) instance.reasons = reasons;
  if (suspect) instance.suspect = suspect;
  if (override) instance.override = override;
  if (health?.checks.length) instance.checks = health.checks;
  if (health?.maintenance.length) instance.maintenance = health.maintenance;
  if (health?.annotations) instance.annotations = health.annotations;
  if (extension && !isClientExtension(extension)) {
    instance.extension = extension;
    instance.nodeRevision = stat.modifyRevision;
  }
  return instance;
}

const MAY_NEED_ROUTING = /"(?:(?:weight|port)"\s*:\s*["-]?0|suspect"\s*:\s*true)/;

/** A text search that rules out `needsRouting` far more cheaply than decoding. */
export function mayNeedRouting({ data, extension }: Pick<TreeNode, 'data' | 'extension'>): boolean {
  if (extension?.health.annotations?.failover !== undefined) return true;
  return MAY_NEED_ROUTING.test(UTF8_DECODER.decode(data));
}

/** Decodes only the address and port of an instance. */
export function decodeHostPort(
  data: Uint8Array,
): Pick<InstanceSpec, 'address' | 'port'> | undefined {
  const json = parseObject(data);
  return json && readHostPort(json);
}

/** The fields that decide which host an instance belongs to. */
export type InstanceLocation = Pick<InstanceSpec, 'host' | 'address'>;

/** Decodes only the host, address and port. Returns undefined if the data is not an instance. */
export function decodeLocation(
  data: Uint8Array,
): (InstanceLocation & Pick<InstanceSpec, 'port'>) | undefined {
  const json = parseObject(data);
  const hostPort = json && readHostPort(json);
  return hostPort && { host: parseHostName(json!.host), ...hostPort };
}

function parseHostName(value: unknown): string {
  return typeof value === 'string' && validateHostName(value) === undefined ? value : '';
}

function readHostPort(json: JsonObject): Pick<InstanceSpec, 'address' | 'port'> | undefined {
  const address = asString(json.address) ?? '';
  const port = parsePort(json.port) ?? parsePort(json.sslPort);
  return address === '' || port === undefined ? undefined : { address, port };
}

/**
 * Reduces instance data to its address and port. Returns empty data if the input is not an
 * instance.
 */
export function reduceToHostPort(data: Uint8Array): Uint8Array {
  const hostPort = decodeHostPort(data);
  return UTF8_ENCODER.encode(hostPort === undefined ? '' : JSON.stringify(hostPort));
}

/**
 * Formats an instance's URL as protocol://address:port/basePath, with an IPv6 address in brackets.
 */
export function instanceUrl(
  spec: Pick<InstanceSpec, 'protocol' | 'address' | 'port' | 'basePath'>,
): string {
  const slash = spec.basePath === '' || spec.basePath.startsWith('/') ? '' : '/';
  return `${spec.protocol}://${formatHostPort(spec.address, spec.port)}${slash}${spec.basePath}`;
}

/**
 * Decodes the registration data stored in an instance node. Rollcall's own fields take precedence
 * over those of a payload. Returns undefined if the data is not an instance.
 */
export function decodeSpec(
  service: string,
  id: string,
  data: Uint8Array,
): StoredInstanceSpec | undefined {
  const json = parseObject(data);
  const hostPort = json && readHostPort(json);
  if (json === undefined || hostPort === undefined) return undefined;
  const { address, port } = hostPort;
  const protocol = parsePort(json.port) === undefined ? 'https' : FIELD_DEFAULTS.protocol;
  const payload = readPayload(json.payload);
  const tags = parseTags(json.tags);
  // A Curator client has port 0 only by mistake: it has registered before it listens.
  const state = parseState(json.state, port > 0 && json.enabled);
  const spec: InstanceSpec & Markers = {
    service,
    id,
    address,
    port,
    ports: parsePorts(json.ports),
    protocol: asString(json.protocol) ?? payload?.protocol ?? protocol,
    basePath: asString(json.basePath) ?? '',
    weight: parseCount(json.weight ?? payload?.weight, FIELD_DEFAULTS.weight, WEIGHT_MAX),
    zone: asString(json.zone) ?? payload?.zone ?? '',
    host: parseHostName(json.host),
    tags: payload === undefined ? tags : { ...payload.tags, ...tags },
    state: state === 'UP' && payload?.isOutOfService ? 'DOWN' : state,
    registeredAt: parseCount(json.registrationTimeUTC, 0),
  };
  if (json.suspect === true) spec.marker = 'restored';
  else if (json.suspect === 'session' || json.suspect === 'probe') spec.marker = json.suspect;
  if (json.unreclaimed === true) spec.isUnreclaimed = true;
  return spec;
}

function parseCount(value: unknown, fallback: number, max = Number.MAX_VALUE): number {
  return typeof value === 'number' && value >= 0 && value <= max ? value : fallback;
}

function parsePort(value: unknown): number | undefined {
  if (typeof value !== 'number' || !Number.isInteger(value)) return undefined;
  return value >= 0 && value <= PORT_MAX ? value : undefined;
}

function parsePorts(value: unknown): Readonly<Record<string, number>> {
  return parseRecord(value, parsePort);
}

function parseTags(value: unknown): Readonly<Record<string, string>> {
  return parseRecord(value, asString);
}

/**
 * Parses the instance state. Curator sets only `enabled`, so a disabled instance without a state is
 * DOWN.
 */
function parseState(state: unknown, enabled: unknown): InstanceState {
  if (INSTANCE_STATES.includes(state as InstanceState)) return state as InstanceState;
  return enabled === false ? 'DOWN' : 'UP';
}
