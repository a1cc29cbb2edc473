/**
 * Consul registration fields that have no equivalent in the catalog. They are stored in one
 * reserved tag, so that any member can return them as they were sent. Consul service IDs are unique
 * only per machine, so the catalog ID includes the machine's address.
 */
import {
  type FieldChecks,
  hasFields,
  isString,
  optional,
  parseReservedTag,
} from '../../catalog/reserved-tags.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import { FIELD_DEFAULTS, type Instance } from '../../model/instance.js';
import { CONSUL_PROBES_MAX } from './limits.js';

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
  const tags = metadata.tags.map((tag) => [tagName(tag), tag.slice(tagName(tag).length + 1)]);
  return { ...Object.fromEntries(tags), ...meta, [CONSUL_METADATA_TAG]: JSON.stringify(metadata) };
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
