/**
 * Converts instances to and from Eureka's format. Fields that have no equivalent in the catalog are
 * stored in one reserved tag, so that other clients receive them as they were sent.
 */

import {
  type FieldChecks,
  isString,
  optional,
  parseReservedTag,
  validateTagNames,
  withoutReservedTags,
} from '../../catalog/reserved-tags.js';
import { receivesTraffic } from '../../catalog/routing.js';
import { isLoopback, parseIp } from '../../lib/net/address.js';
import { invalidArgument } from '../../model/errors.js';
import type { Instance, InstanceState } from '../../model/instance.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../../model/limits.js';
import { type EurekaBody, readNumber, readString } from './request-body.js';

/** The reserved tag that holds `EurekaMetadata` as JSON. It is hidden from Eureka clients. */
export const EUREKA_METADATA_TAG = 'eureka';
/**
 * The Eureka metadata key that marks an instance as suspect: it timed out but may still be alive.
 */
const SUSPECT_KEY = 'rollcall.suspect';
const INT_MAX = 2 ** 31 - 1;
/** The lease duration for a client that does not specify one. */
const DEFAULT_LEASE_SECONDS = 90;
const DEFAULT_RENEWAL_SECONDS = 30;

export type Status = 'UP' | 'STARTING' | 'DOWN' | 'OUT_OF_SERVICE';

const STATUS_BY_STATE: Readonly<Record<InstanceState, Status>> = {
  UP: 'UP',
  STARTING: 'STARTING',
  DOWN: 'DOWN',
  DRAINING: 'OUT_OF_SERVICE',
};

const STATE_BY_STATUS: Readonly<Record<string, InstanceState>> = {
  UP: 'UP',
  STARTING: 'STARTING',
  UNKNOWN: 'STARTING',
  DOWN: 'DOWN',
  OUT_OF_SERVICE: 'DRAINING',
};

/**
 * Returns the Eureka status of an instance returned by `effectiveInstances`. It is UP only if the
 * instance receives traffic.
 */
export function toEurekaStatus(instance: Pick<Instance, 'state' | 'weight'>): Status {
  const status = STATUS_BY_STATE[instance.state];
  return status === 'UP' && !receivesTraffic(instance) ? 'OUT_OF_SERVICE' : status;
}

export function parseEurekaStatus(status: string): InstanceState {
  const name = status.toUpperCase();
  const state = Object.hasOwn(STATE_BY_STATUS, name) ? STATE_BY_STATUS[name] : undefined;
  if (state === undefined)
    throw invalidArgument(
      `status must be one of ${Object.keys(STATE_BY_STATUS).join(', ')}, not "${status}"`,
    );
  return state;
}

/** Eureka registration fields that have no equivalent in the catalog. */
interface EurekaMetadata {
  readonly hostName?: string;
  readonly ipAddr?: string;
  readonly homePageUrl?: string;
  readonly statusPageUrl?: string;
  readonly healthCheckUrl?: string;
  readonly durationInSecs?: number;
  readonly renewalIntervalInSecs?: number;
  /**
   * Eureka's `lastDirtyTimestamp`: when the instance last changed, in Unix milliseconds by the
   * client's clock.
   */
  readonly dirtyAt?: number;
}

const METADATA_FIELDS: FieldChecks<EurekaMetadata> = {
  hostName: optional(isString),
  ipAddr: optional(isString),
  homePageUrl: optional(isString),
  statusPageUrl: optional(isString),
  healthCheckUrl: optional(isString),
  durationInSecs: optional(Number.isFinite),
  renewalIntervalInSecs: optional(Number.isFinite),
  dirtyAt: optional(Number.isFinite),
};

function getEurekaMetadata({ tags }: Pick<Instance, 'tags'>): EurekaMetadata {
  return parseReservedTag<EurekaMetadata>(tags[EUREKA_METADATA_TAG], METADATA_FIELDS) ?? {};
}

/**
 * Rounds a number up and clamps it to the range from 0 to `max`. Java Eureka clients reject the
 * whole instance list if one number does not fit its `int` or `long` field.
 */
function toInteger(value: number, max = Number.MAX_SAFE_INTEGER): number {
  return Math.min(Math.max(Math.ceil(value), 0), max);
}

/**
 * An instance in Eureka's terms, shared by the JSON and XML encoders. Fields are scalars, except
 * for the maps of named values.
 */
export interface EurekaInstanceInfo {
  readonly app: string;
  readonly service: string;
  readonly id: string;
  readonly hostName: string;
  readonly ipAddr: string;
  readonly status: Status;
  readonly port: number;
  readonly isSecure: boolean;
  readonly metadata: Readonly<Record<string, string>>;
  readonly urls: Readonly<Record<string, string>>;
  readonly renewal: Readonly<Record<string, number>>;
  readonly updatedAt: number;
  readonly dirtyAt: number;
}

export function toInstanceInfo(instance: Instance): EurekaInstanceInfo {
  const { service, id, address, port, protocol, zone, weight, suspect } = instance;
  const registeredAt = toInteger(instance.registeredAt);
  const tags = Object.entries(withoutReservedTags(instance.tags));
  const eurekaFields = getEurekaMetadata(instance);
  const {
    durationInSecs = DEFAULT_LEASE_SECONDS,
    renewalIntervalInSecs = DEFAULT_RENEWAL_SECONDS,
  } = eurekaFields;
  const { homePageUrl, statusPageUrl, healthCheckUrl } = eurekaFields;
  const urls = { homePageUrl: homePageUrl ?? `${instance.url}/`, statusPageUrl, healthCheckUrl };
  return {
    app: service.toUpperCase(),
    service,
    id,
    port,
    isSecure: protocol === 'https',
    hostName: eurekaFields.hostName ?? address,
    ipAddr: eurekaFields.ipAddr ?? address,
    status: toEurekaStatus(instance),
    metadata: {
      // Drop tags that start with "@", because Java clients would treat "@class" as the name of a
      // class to load.
      ...Object.fromEntries(tags.filter(([name]) => !name.startsWith('@'))),
      ...(zone !== '' && { zone }),
      ...(weight !== 100 && { weight: `${weight}` }),
      ...(suspect && { [SUSPECT_KEY]: 'true' }),
    },
    urls: Object.fromEntries(
      Object.entries(urls).filter((entry): entry is [string, string] => entry[1] !== undefined),
    ),
    renewal: {
      renewalIntervalInSecs: toInteger(renewalIntervalInSecs, INT_MAX),
      durationInSecs: toInteger(durationInSecs, INT_MAX),
      registrationTimestamp: registeredAt,
      lastRenewalTimestamp: registeredAt,
      evictionTimestamp: 0,
      serviceUpTimestamp: registeredAt,
    },
    updatedAt: registeredAt,
    dirtyAt: toInteger(eurekaFields.dirtyAt ?? registeredAt),
  };
}

/**
 * Returns whether the stored registration is older than the client's own instance data, by
 * comparing their `lastDirtyTimestamp` values.
 */
export function isOutdated(instance: Instance, dirtyAt: number): boolean {
  return dirtyAt > (getEurekaMetadata(instance).dirtyAt ?? Number.POSITIVE_INFINITY);
}

/** Converts a Eureka registration body to a catalog registration. `app` comes from the URL path. */
export function parseRegistration(app: string, body: EurekaBody) {
  const [hostName, ipAddr] = [readString(body, 'hostName'), readString(body, 'ipAddr')];
  const id = readString(body, 'instanceId') || hostName || ipAddr;
  if (id === '') throw invalidArgument('"instanceId" or "hostName" is required');
  const securePort = parsePort(body.securePort);
  const plainPort = parsePort(body.port);
  const isSecure = securePort.isEnabled && !plainPort.isEnabled;
  const { port } = isSecure ? securePort : plainPort;
  if (port === 0) throw invalidArgument('"port" is required and must be from 1 to 65535');
  const { zone = '', ...metadata } = parseMetadataTags(body.metadata);
  const { weight, tags } = extractWeight(metadata);
  const eurekaFields = extractEurekaMetadata(body, { hostName, ipAddr });
  return {
    service: app.toLowerCase(),
    id,
    port,
    zone,
    address: chooseAddress(hostName, ipAddr),
    protocol: isSecure ? 'https' : 'http',
    ...(weight !== undefined && { weight }),
    state: parseEurekaStatus(readString(body, 'status') || 'UP'),
    tags: { ...tags, [EUREKA_METADATA_TAG]: JSON.stringify(eurekaFields) },
    ttlMs: toSessionTtlMs(eurekaFields.durationInSecs ?? DEFAULT_LEASE_SECONDS),
  };
}

/**
 * Clamps the lease duration to the allowed session timeouts. Rejecting the registration instead
 * would leave the client unregistered.
 */
function toSessionTtlMs(seconds: number): number {
  const requestedMs = Math.round(seconds * 1_000);
  return Math.min(Math.max(requestedMs, SESSION_TIMEOUT_MS_MIN), SESSION_TIMEOUT_MS_MAX);
}

/**
 * Extracts the weight from the metadata. Some clients use "weight" for other purposes, so a value
 * that is not a valid weight remains a tag.
 */
function extractWeight(metadata: Readonly<Record<string, string>>) {
  const { weight = '', ...tags } = metadata;
  return /^\d{1,9}$/.test(weight) ? { weight: Number(weight), tags } : { tags: metadata };
}

/**
 * Chooses the instance's address. Prefers the IP address, because other machines often cannot
 * resolve a container's own host name, but uses a fully qualified name if there is one.
 */
function chooseAddress(hostName: string, ipAddr: string): string {
  const isRoutable = parseIp(ipAddr) !== undefined && !isLoopback(ipAddr);
  return hostName.includes('.') || !isRoutable ? hostName || ipAddr : ipAddr;
}

function extractEurekaMetadata(
  body: EurekaBody,
  addresses: Pick<EurekaMetadata, 'hostName' | 'ipAddr'>,
): EurekaMetadata {
  const leaseInfo = (body.leaseInfo ?? {}) as EurekaBody;
  const urlFields = ['homePageUrl', 'statusPageUrl', 'healthCheckUrl'] as const;
  const fields = {
    ...addresses,
    ...Object.fromEntries(urlFields.map((name) => [name, readString(body, name)])),
    durationInSecs: readNumber(leaseInfo, 'durationInSecs'),
    renewalIntervalInSecs: readNumber(leaseInfo, 'renewalIntervalInSecs'),
    dirtyAt: readNumber(body, 'lastDirtyTimestamp'),
  };
  return Object.fromEntries(
    Object.entries(fields).filter(([, value]) => value !== '' && value !== 0),
  );
}

/**
 * Parses a port: { "$": 8080, "@enabled": "true" } in JSON, or the `enabled` attribute in XML. Some
 * clients send only the number.
 */
function parsePort(value: unknown): { readonly port: number; readonly isEnabled: boolean } {
  if (typeof value !== 'object' || value === null)
    return { port: Number(value ?? 0), isEnabled: value != null };
  const { $: port, '@enabled': isEnabled = 'true' } = value as EurekaBody;
  return { port: Number(port ?? 0), isEnabled: String(isEnabled) === 'true' };
}

/**
 * Converts Eureka metadata to tags. Drops "@" keys, in which clients send class names, and nested
 * objects, since Eureka supports only strings.
 */
function parseMetadataTags(metadata: unknown): Record<string, string> {
  if (typeof metadata !== 'object' || metadata === null) return {};
  const validationError = validateTagNames(Object.keys(metadata));
  if (validationError !== undefined) throw invalidArgument(`metadata: ${validationError}`);
  const entries = Object.entries(metadata).filter(
    ([name, value]) => !name.startsWith('@') && typeof value !== 'object',
  );
  return Object.fromEntries(entries.map(([name, value]) => [name, String(value)]));
}
