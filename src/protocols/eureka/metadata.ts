/**
 * Eureka's fields that have no equivalent in the catalog. They are stored in one reserved tag, so
 * that other Eureka clients receive them as they were sent.
 */
import {
  type FieldChecks,
  hasFields,
  isString,
  optional,
  parseReservedTag,
} from '../../catalog/reserved-tags.js';
import { memoizeWeak } from '../../lib/collections/group-by.js';
import { isPort } from '../../lib/net/address.js';
import type { InstanceSpec } from '../../model/instance.js';

/** The reserved tag that holds `EurekaMetadata` as JSON. It is hidden from Eureka clients. */
export const EUREKA_METADATA_TAG = 'eureka';
/** The largest value of a Java `int`. */
export const INT_MAX = 2 ** 31 - 1;
/** The lease duration for a client that does not specify one. */
export const DEFAULT_LEASE_SECONDS = 90;

export const STATUSES = ['UP', 'STARTING', 'UNKNOWN', 'DOWN', 'OUT_OF_SERVICE'] as const;
export type Status = (typeof STATUSES)[number];

export const DATA_CENTERS = ['MyOwn', 'Amazon', 'Netflix'] as const;

/** String fields that are stored and returned without being interpreted. */
export const OPAQUE_FIELDS = [
  'appGroupName',
  'asgName',
  'sid',
  'homePageUrl',
  'statusPageUrl',
  'healthCheckUrl',
  'secureHealthCheckUrl',
  'vipAddress',
  'secureVipAddress',
] as const;
type OpaqueField = (typeof OPAQUE_FIELDS)[number];

export interface EurekaPort {
  readonly number: number;
  readonly isEnabled: boolean;
}

export interface EurekaMetadata extends Readonly<Partial<Record<OpaqueField, string | undefined>>> {
  /** Set exactly if the instance was registered through the Eureka API. */
  readonly hostName?: string | undefined;
  readonly ipAddr?: string | undefined;
  readonly port?: EurekaPort | undefined;
  readonly securePort?: EurekaPort | undefined;
  readonly countryId?: number | undefined;
  readonly dataCenter?: (typeof DATA_CENTERS)[number] | undefined;
  /** The metadata of an Amazon data center. */
  readonly amazon?: Readonly<Record<string, string>> | undefined;
  /** The text of the metadata key "weight", if it became the instance's weight. */
  readonly weight?: string | undefined;
  readonly durationInSecs?: number | undefined;
  readonly renewalIntervalInSecs?: number | undefined;
  /**
   * Eureka's `lastDirtyTimestamp`: when the instance last changed, in Unix milliseconds by the
   * client's clock.
   */
  readonly dirtyAt?: number | undefined;
  readonly overriddenStatus?: Status | undefined;
  /** Distinguishes UNKNOWN from STARTING, which have the same state in the catalog. */
  readonly isStatusUnknown?: true | undefined;
  /** Until when the members renew a long lease, in Unix milliseconds (`long-leases.ts`). */
  readonly renewUntil?: number | undefined;
}

const PORT_FIELDS: FieldChecks<EurekaPort> = {
  number: (value) => value === 0 || (typeof value === 'number' && isPort(value)),
  isEnabled: (value) => typeof value === 'boolean',
};

function isOneOf(values: readonly unknown[]): (value: unknown) => boolean {
  return (value) => values.includes(value);
}

function isStringMap(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  return Object.entries(value).every(([key, text]) => !key.startsWith('@') && isString(text));
}

const OPAQUE_FIELD_CHECKS = Object.fromEntries(
  OPAQUE_FIELDS.map((name) => [name, optional(isString)]),
) as FieldChecks<Record<OpaqueField, string>>;

const METADATA_FIELDS: FieldChecks<EurekaMetadata> = {
  ...OPAQUE_FIELD_CHECKS,
  hostName: optional(isString),
  ipAddr: optional(isString),
  port: optional((value) => hasFields(value, PORT_FIELDS)),
  securePort: optional((value) => hasFields(value, PORT_FIELDS)),
  countryId: optional(Number.isFinite),
  dataCenter: optional(isOneOf(DATA_CENTERS)),
  amazon: optional(isStringMap),
  weight: optional(isString),
  durationInSecs: optional(Number.isFinite),
  renewalIntervalInSecs: optional(Number.isFinite),
  dirtyAt: optional(Number.isFinite),
  overriddenStatus: optional(isOneOf(STATUSES)),
  isStatusUnknown: optional(isOneOf([true])),
  renewUntil: optional(Number.isFinite),
};

type Tags = InstanceSpec['tags'];

const parseTags = memoizeWeak(
  (tags: Tags): EurekaMetadata =>
    parseReservedTag<EurekaMetadata>(tags[EUREKA_METADATA_TAG], METADATA_FIELDS) ?? {},
);

export function getEurekaMetadata({ tags }: { readonly tags: Tags }): EurekaMetadata {
  return tags[EUREKA_METADATA_TAG] === undefined ? {} : parseTags(tags);
}

/**
 * Returns a copy of `spec` with some fields changed. A field that is set to undefined is removed.
 * The fields are sorted, so that equal data is stored as equal bytes and causes no write.
 */
export function withEurekaMetadata<Spec extends { readonly tags: Tags }>(
  spec: Spec,
  changes: EurekaMetadata,
): Spec {
  const fields = Object.entries({ ...getEurekaMetadata(spec), ...changes });
  const text = JSON.stringify(Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1))));
  return { ...spec, tags: { ...spec.tags, [EUREKA_METADATA_TAG]: text } };
}
