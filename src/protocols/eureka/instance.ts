/**
 * Converts instances to and from Eureka's format. Fields that have no equivalent in the catalog are
 * stored in one reserved tag, so that other clients receive them as they were sent.
 */

import {
  type FieldChecks,
  isString,
  optional,
  parseReservedTag,
  reservedNameProblem,
  withoutReservedTags,
} from '../../catalog/reserved-tags.js';
import { receivesTraffic } from '../../catalog/routing.js';
import { isLoopback, parseIp } from '../../lib/net/address.js';
import { invalid } from '../../model/errors.js';
import type { Instance, InstanceState } from '../../model/instance.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../../model/limits.js';
import { numberOf, type Said, textOf } from './request-body.js';

/** The reserved tag that holds `EurekaMetadata` as JSON. It is hidden from Eureka clients. */
export const OWN_TAG = 'eureka';
/** The metadata key that marks a suspect. */
const SUSPECT_KEY = 'rollcall.suspect';
const INT_MAX = 2 ** 31 - 1;
/** The lease duration for a client that does not specify one. */
const DURATION_SECONDS = 90;
const RENEWAL_SECONDS = 30;

export type Status = 'UP' | 'STARTING' | 'DOWN' | 'OUT_OF_SERVICE';

const STATUS: Readonly<Record<InstanceState, Status>> = {
  UP: 'UP',
  STARTING: 'STARTING',
  DOWN: 'DOWN',
  DRAINING: 'OUT_OF_SERVICE',
};

const STATE: Readonly<Record<string, InstanceState>> = {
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
export function statusOf(instance: Pick<Instance, 'state' | 'weight'>): Status {
  const status = STATUS[instance.state];
  return status === 'UP' && !receivesTraffic(instance) ? 'OUT_OF_SERVICE' : status;
}

export function stateOf(status: string): InstanceState {
  const name = status.toUpperCase();
  const state = Object.hasOwn(STATE, name) ? STATE[name] : undefined;
  if (state === undefined)
    throw invalid(`status must be one of ${Object.keys(STATE).join(', ')}, not "${status}"`);
  return state;
}

/** Eureka registration fields that have no equivalent in the catalog. */
interface Kept {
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

const KEPT_FIELDS: FieldChecks<Kept> = {
  hostName: optional(isString),
  ipAddr: optional(isString),
  homePageUrl: optional(isString),
  statusPageUrl: optional(isString),
  healthCheckUrl: optional(isString),
  durationInSecs: optional(Number.isFinite),
  renewalIntervalInSecs: optional(Number.isFinite),
  dirtyAt: optional(Number.isFinite),
};

function keptIn({ tags }: Pick<Instance, 'tags'>): Kept {
  return parseReservedTag<Kept>(tags[OWN_TAG], KEPT_FIELDS) ?? {};
}

/** Java clients fail on the whole list if one number does not fit its `int` or `long` field. */
function toInteger(value: number, max = Number.MAX_SAFE_INTEGER): number {
  return Math.min(Math.max(Math.ceil(value), 0), max);
}

/**
 * An instance in Eureka's terms, shared by the JSON and XML encoders. Fields are scalars, except
 * for the maps of named values.
 */
export interface Described {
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

export function describe(instance: Instance): Described {
  const { service, id, address, port, protocol, zone, weight, suspect } = instance;
  const registeredAt = toInteger(instance.registeredAt);
  const tags = Object.entries(withoutReservedTags(instance.tags));
  const kept = keptIn(instance);
  const { durationInSecs = DURATION_SECONDS, renewalIntervalInSecs = RENEWAL_SECONDS } = kept;
  const { homePageUrl, statusPageUrl, healthCheckUrl } = kept;
  const urls = { homePageUrl: homePageUrl ?? `${instance.url}/`, statusPageUrl, healthCheckUrl };
  return {
    app: service.toUpperCase(),
    service,
    id,
    port,
    isSecure: protocol === 'https',
    hostName: kept.hostName ?? address,
    ipAddr: kept.ipAddr ?? address,
    status: statusOf(instance),
    metadata: {
      // Java clients read "@class" as the name of a class to load.
      ...Object.fromEntries(tags.filter(([name]) => !name.startsWith('@'))),
      ...(zone !== '' && { zone }),
      ...(weight !== 100 && { weight: `${weight}` }),
      ...(suspect && { [SUSPECT_KEY]: 'true' }),
    },
    urls: Object.fromEntries(
      Object.entries(urls).filter((said): said is [string, string] => said[1] !== undefined),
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
    dirtyAt: toInteger(kept.dirtyAt ?? registeredAt),
  };
}

/** Returns whether the client's data has changed since the registration that is in the catalog. */
export function isOutdated(instance: Instance, dirtyAt: number): boolean {
  return dirtyAt > (keptIn(instance).dirtyAt ?? Number.POSITIVE_INFINITY);
}

/** Converts a Eureka registration body to a catalog registration. `app` comes from the URL path. */
export function registrationIn(app: string, said: Said) {
  const [hostName, ipAddr] = [textOf(said, 'hostName'), textOf(said, 'ipAddr')];
  const id = textOf(said, 'instanceId') || hostName || ipAddr;
  if (id === '') throw invalid('"instanceId" or "hostName" is required');
  const secure = portIn(said.securePort);
  const plain = portIn(said.port);
  const isSecure = secure.isOn && !plain.isOn;
  const { port } = isSecure ? secure : plain;
  if (port === 0) throw invalid('"port" is required and must be from 1 to 65535');
  const { zone = '', ...metadata } = tagsIn(said.metadata);
  const { weight, tags } = weightIn(metadata);
  const kept = keptFrom(said, { hostName, ipAddr });
  return {
    service: app.toLowerCase(),
    id,
    port,
    zone,
    address: addressOf(hostName, ipAddr),
    protocol: isSecure ? 'https' : 'http',
    ...(weight !== undefined && { weight }),
    state: stateOf(textOf(said, 'status') || 'UP'),
    tags: { ...tags, [OWN_TAG]: JSON.stringify(kept) },
    ttlMs: ttlMsFor(kept.durationInSecs ?? DURATION_SECONDS),
  };
}

/**
 * Clamps the lease duration to the allowed session timeouts. Rejecting the registration instead
 * would leave the client unregistered.
 */
function ttlMsFor(seconds: number): number {
  const wantedMs = Math.round(seconds * 1_000);
  return Math.min(Math.max(wantedMs, SESSION_TIMEOUT_MS_MIN), SESSION_TIMEOUT_MS_MAX);
}

/**
 * Extracts the weight from the metadata. Some clients use "weight" for other purposes, so a value
 * that is not a valid weight remains a tag.
 */
function weightIn(metadata: Readonly<Record<string, string>>) {
  const { weight = '', ...tags } = metadata;
  return /^\d{1,9}$/.test(weight) ? { weight: Number(weight), tags } : { tags: metadata };
}

/**
 * Chooses the instance's address. Prefers the IP address, because other machines often cannot
 * resolve a container's own host name, but uses a fully qualified name if there is one.
 */
function addressOf(hostName: string, ipAddr: string): string {
  const isCallable = parseIp(ipAddr) !== undefined && !isLoopback(ipAddr);
  return hostName.includes('.') || !isCallable ? hostName || ipAddr : ipAddr;
}

function keptFrom(said: Said, places: Pick<Kept, 'hostName' | 'ipAddr'>): Kept {
  const renewal = (said.leaseInfo ?? {}) as Said;
  const texts = ['homePageUrl', 'statusPageUrl', 'healthCheckUrl'] as const;
  const all = {
    ...places,
    ...Object.fromEntries(texts.map((name) => [name, textOf(said, name)])),
    durationInSecs: numberOf(renewal, 'durationInSecs'),
    renewalIntervalInSecs: numberOf(renewal, 'renewalIntervalInSecs'),
    dirtyAt: numberOf(said, 'lastDirtyTimestamp'),
  };
  return Object.fromEntries(Object.entries(all).filter(([, value]) => value !== '' && value !== 0));
}

/**
 * Parses a port: { "$": 8080, "@enabled": "true" } in JSON, or the `enabled` attribute in XML. Some
 * clients send only the number.
 */
function portIn(said: unknown): { readonly port: number; readonly isOn: boolean } {
  if (typeof said !== 'object' || said === null)
    return { port: Number(said ?? 0), isOn: said != null };
  const { $: port, '@enabled': isOn = 'true' } = said as Said;
  return { port: Number(port ?? 0), isOn: String(isOn) === 'true' };
}

/**
 * Converts Eureka metadata to tags. Drops "@" keys, in which clients send class names, and nested
 * objects, since Eureka supports only strings.
 */
function tagsIn(metadata: unknown): Record<string, string> {
  if (typeof metadata !== 'object' || metadata === null) return {};
  const problem = reservedNameProblem(Object.keys(metadata));
  if (problem !== undefined) throw invalid(`metadata: ${problem}`);
  const said = Object.entries(metadata).filter(
    ([name, value]) => !name.startsWith('@') && typeof value !== 'object',
  );
  return Object.fromEntries(said.map(([name, value]) => [name, String(value)]));
}
