/**
 * The fields of Consul's services and checks that have no equivalent in the catalog. They are
 * stored as protocol data, so that any member can return them as they were sent. A mirror writes
 * such data too, so it is validated when read, and it says nothing about who owns an instance.
 */
import * as v from 'valibot';
import {
  type FieldChecks,
  hasFields,
  isString,
  optional,
  parseReservedTag,
} from '../../catalog/reserved-tags.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import { FIELD_DEFAULTS, type Instance } from '../../model/instance.js';
import type { ProtocolData } from '../../model/instance-extension.js';
import { CONSUL_PROBES_MAX } from './limits.js';

/** Like `v.record`, but keeps keys such as "constructor". */
const recordOf = <Value>(schema: v.GenericSchema<Value>) =>
  v.custom<Readonly<Record<string, Value>>>(
    (input) =>
      typeof input === 'object' &&
      input !== null &&
      !Array.isArray(input) &&
      Object.values(input).every((value) => v.is(schema, value)),
  );

const SERVICE_DATA = v.object({
  /** The Consul service ID, which is unique only per machine. */
  id: v.string(),
  tags: v.pipe(v.array(v.string()), v.readonly()),
  /** Names of the catalog tags that were sent as `Meta`. */
  meta: v.pipe(v.array(v.string()), v.readonly()),
  /** Absent if the registration had none, which means 1 and 1. */
  weights: v.optional(v.object({ Passing: v.number(), Warning: v.number() })),
  taggedAddresses: v.optional(recordOf(v.object({ Address: v.string(), Port: v.number() }))),
  enableTagOverride: v.optional(v.boolean()),
  /** Set if the registration had no `Address`, so the instance has the address of its node. */
  usesNodeAddress: v.optional(v.boolean()),
  /** The node as given to /v1/catalog/register. Absent for a registration with the agent API. */
  node: v.optional(
    v.object({
      name: v.string(),
      address: v.string(),
      id: v.optional(v.string()),
      meta: v.optional(recordOf(v.string())),
      taggedAddresses: v.optional(recordOf(v.string())),
    }),
  ),
});

export type ConsulServiceData = v.InferOutput<typeof SERVICE_DATA>;

const CHECK_DATA = v.object({ name: v.string(), notes: v.string() });

/** The descriptive fields of a Consul check. Its `CheckID` is the id of the check itself. */
export type ConsulCheckData = v.InferOutput<typeof CHECK_DATA>;

function parseData<Data>(schema: v.GenericSchema<Data>, json: string): Data | undefined {
  try {
    return v.parse(schema, JSON.parse(json));
  } catch {
    return undefined;
  }
}

const parseServiceData = memoizeWeak(({ json }: ProtocolData) => ({
  data: parseData(SERVICE_DATA, json),
}));

/** Returns undefined if the instance has no Consul data, or if the data is malformed. */
export function getConsulServiceData({
  extension,
}: Pick<Instance, 'extension'>): ConsulServiceData | undefined {
  const protocolData = extension?.protocolData;
  return protocolData?.protocol === 'consul' ? parseServiceData(protocolData).data : undefined;
}

export function encodeConsulServiceData(data: ConsulServiceData): ProtocolData {
  return { protocol: 'consul', json: JSON.stringify(data) };
}

/** Returns undefined if the check was not defined through Consul's API. */
export function getConsulCheckData(
  { extension }: Pick<Instance, 'extension'>,
  checkId: string,
): ConsulCheckData | undefined {
  const definition = extension?.definitions.get(checkId);
  return definition && parseData(CHECK_DATA, definition.protocolData);
}

/** Encodes the value of `CheckDefinition.protocolData`. */
export function encodeConsulCheckData(data: ConsulCheckData): string {
  return JSON.stringify(data);
}

/**
 * Converts Consul's tags and `Meta` to catalog tags. For other clients, "version=2" becomes a tag
 * with a value. `Meta` wins over a tag of the same name.
 */
export function toInstanceTags(
  tags: readonly string[],
  meta: Readonly<Record<string, string>>,
): Record<string, string> {
  const pairs = tags.map((tag) => [tagName(tag), tag.slice(tagName(tag).length + 1)]);
  return { ...Object.fromEntries(pairs), ...meta };
}

/** The reserved tag that holds `ConsulMetadata` as JSON. It is hidden from Consul clients. */
export const CONSUL_METADATA_TAG = 'consul';

export interface ConsulMetadata {
  readonly id: string;
  /**
   * The IP address that sent the registration; it plays the role of the Consul agent. Empty if the
   * instance was registered with a real Consul cluster rather than with Rollcall.
   */
  readonly from: string;
  readonly tags: readonly string[];
  /** Names of the catalog tags that were sent as `Meta`. */
  readonly meta: readonly string[];
  /** The TTL of the service's check. Absent if the service has no check. */
  readonly ttlMs?: number;
  /** Whether each TTL check passes, in registration order. Present only with two or more checks. */
  readonly passing?: readonly boolean[] | undefined;
  /** The HTTP and TCP probes that members run against the instance. */
  readonly probes?: readonly Probe[];
  /** The instance is deregistered after its probes have been failing for this long. */
  readonly goneAfterMs?: number;
  /** The reason for maintenance mode. Absent if the instance is not in maintenance. */
  readonly maintenance?: string;
}

/** An HTTP or TCP health check. Exactly one of `http` and `tcp` is set. */
export interface Probe {
  /** The URL that responds successfully while the instance is healthy. */
  readonly http?: string;
  /** The HOST:PORT that must accept a TCP connection. */
  readonly tcp?: string;
  readonly everyMs: number;
  readonly withinMs: number;
  /** Whether to skip verification of the server certificate (Consul's `TLSSkipVerify`). */
  readonly isTrusting?: boolean;
}

const isBoolean = (value: unknown) => typeof value === 'boolean';
const isDuration = (value: unknown) => Number.isFinite(value) && (value as number) > 0;
const listOf =
  (check: (item: unknown) => boolean, maxLength = Number.POSITIVE_INFINITY) =>
  (value: unknown) =>
    Array.isArray(value) && value.length <= maxLength && value.every(check);

const PROBE_FIELDS: FieldChecks<Probe> = {
  http: optional(isString),
  tcp: optional(isString),
  everyMs: isDuration,
  withinMs: isDuration,
  isTrusting: optional(isBoolean),
};

function isProbe(value: unknown): boolean {
  return hasFields<Probe>(value, PROBE_FIELDS) && (value.http ?? value.tcp) !== undefined;
}

const METADATA_FIELDS: FieldChecks<ConsulMetadata> = {
  id: isString,
  from: isString,
  tags: listOf(isString),
  meta: listOf(isString),
  ttlMs: optional(isDuration),
  passing: optional(listOf(isBoolean)),
  probes: optional(listOf(isProbe, CONSUL_PROBES_MAX)),
  goneAfterMs: optional(isDuration),
  maintenance: optional(isString),
};

const parseMetadataCached = memoizeWeak((tags: Instance['tags']) => ({
  metadata: parseReservedTag<ConsulMetadata>(tags[CONSUL_METADATA_TAG], METADATA_FIELDS),
}));

/**
 * Returns the Consul metadata stored in the instance's tags, or undefined if the instance was not
 * registered through the Consul API or the tag is malformed.
 */
export function getConsulMetadata({ tags }: Pick<Instance, 'tags'>): ConsulMetadata | undefined {
  return tags[CONSUL_METADATA_TAG] === undefined ? undefined : parseMetadataCached(tags).metadata;
}

/**
 * Serializes the HTTP and TCP checks that members run for a Consul registration, for use as
 * `TtlCaller.checks`. Returns undefined if there are none.
 */
export function delegatedChecks({ probes }: ConsulMetadata): string | undefined {
  return probes && JSON.stringify(probes);
}

/** Returns the name part of a Consul tag, such as "version" for "version=2". */
export function tagName(tag: string): string {
  return tag.split('=', 1)[0]!;
}

/**
 * Converts Consul tags and metadata to catalog tags. For non-Consul clients, "version=2" becomes a
 * tag with a value.
 */
export function toCatalogTags(
  metadata: ConsulMetadata,
  meta: Readonly<Record<string, string>>,
): Record<string, string> {
  return {
    ...toInstanceTags(metadata.tags, meta),
    [CONSUL_METADATA_TAG]: JSON.stringify(metadata),
  };
}

/**
 * Converts a Consul weight to a Rollcall weight. The default is 1 in Consul and 100 here, and both
 * must receive the same share of traffic.
 */
export function fromConsulWeight(consulWeight: number): number {
  return consulWeight * FIELD_DEFAULTS.weight;
}

/** Converts a Rollcall weight back to a Consul weight. The inverse of `fromConsulWeight`. */
export function toConsulWeight({ weight }: Pick<Instance, 'weight'>): number {
  return Math.ceil(weight / FIELD_DEFAULTS.weight);
}

/**
 * Builds the catalog ID from a Consul service ID and its source address. Slashes are escaped
 * because catalog IDs cannot contain them.
 */
export function toCatalogId(id: string, sourceAddress: string): string {
  return `${id.replaceAll('%', '%25').replaceAll('/', '%2F')}@${sourceAddress}`;
}

/** Returns a copy of the instance with the given changes applied to its Consul metadata. */
export function withConsulMetadata<Tagged extends Pick<Instance, 'tags'>>(
  instance: Tagged,
  changes: Pick<ConsulMetadata, 'passing'> & { readonly maintenance?: string | undefined },
): Tagged {
  const { maintenance, ...metadata } = { ...getConsulMetadata(instance)!, ...changes };
  const updatedMetadata = maintenance === undefined ? metadata : { ...metadata, maintenance };
  return {
    ...instance,
    tags: { ...instance.tags, [CONSUL_METADATA_TAG]: JSON.stringify(updatedMetadata) },
  };
}
