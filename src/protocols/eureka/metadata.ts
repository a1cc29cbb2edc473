/**
 * Eureka's fields that have no equivalent in the catalog. They are stored as protocol data, so that
 * other Eureka clients receive them as they were sent. A mirror writes such data too, so it is
 * validated when read.
 */
import * as v from 'valibot';
import { memoizeWeak } from '../../common/lib/collections/memoize.js';
import { PORT_MAX } from '../../common/lib/net/address.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';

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

const PORT = v.object({
  number: v.pipe(v.number(), v.integer(), v.minValue(0), v.maxValue(PORT_MAX)),
  isEnabled: v.boolean(),
});

export type EurekaPort = v.InferOutput<typeof PORT>;

const FINITE_NUMBER = v.pipe(v.number(), v.finite());

/** Java clients read a key such as "@class" as the name of a class to load. */
function isStringMap(value: unknown): boolean {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return false;
  return Object.entries(value).every(
    ([key, text]) => !key.startsWith('@') && typeof text === 'string',
  );
}

const METADATA = v.partial(
  v.object({
    ...v.entriesFromList(OPAQUE_FIELDS, v.string()),
    /** Set exactly if the instance was registered through the Eureka API. */
    hostName: v.string(),
    ipAddr: v.string(),
    port: PORT,
    securePort: PORT,
    countryId: FINITE_NUMBER,
    dataCenter: v.picklist(DATA_CENTERS),
    /** The metadata of an Amazon data center. */
    amazon: v.custom<Readonly<Record<string, string>>>(isStringMap),
    /** The text of the metadata key "weight", if it became the instance's weight. */
    weight: v.string(),
    durationInSecs: FINITE_NUMBER,
    renewalIntervalInSecs: FINITE_NUMBER,
    /**
     * Eureka's `lastDirtyTimestamp`: when the instance last changed, in Unix milliseconds by the
     * client's clock.
     */
    dirtyAt: FINITE_NUMBER,
    overriddenStatus: v.picklist(STATUSES),
    /** Distinguishes UNKNOWN from STARTING, which have the same state in the catalog. */
    isStatusUnknown: v.literal(true),
    /** Until when the members renew a long lease, in Unix milliseconds (`long-leases.ts`). */
    renewUntil: FINITE_NUMBER,
  }),
);

export type EurekaMetadata = Readonly<v.InferOutput<typeof METADATA>>;

/** A registration, or the extension of an instance. */
export interface HasProtocolData {
  readonly protocolData?: ProtocolData;
}

const parseMetadata = memoizeWeak(({ json }: ProtocolData): EurekaMetadata => {
  try {
    return v.parse(METADATA, JSON.parse(json));
  } catch {
    return {};
  }
});

/** Returns no fields if the data belongs to another protocol or is malformed. */
export function getEurekaMetadata({ protocolData }: HasProtocolData = {}): EurekaMetadata {
  return protocolData?.protocol === 'eureka' ? parseMetadata(protocolData) : {};
}

/**
 * Returns a copy of `spec` with some fields changed. A field that is set to undefined is removed.
 * The fields are sorted, so that equal data is stored as equal bytes and causes no write.
 */
export function withEurekaMetadata<Spec extends object>(
  spec: Spec & HasProtocolData,
  changes: EurekaMetadata,
): Spec & Required<HasProtocolData> {
  const fields = Object.entries({ ...getEurekaMetadata(spec), ...changes });
  const json = JSON.stringify(Object.fromEntries(fields.sort(([a], [b]) => (a < b ? -1 : 1))));
  return { ...spec, protocolData: { protocol: 'eureka', json } };
}
