/**
 * Converts the body of a Eureka registration to a catalog registration. A field that cannot be
 * honored is rejected by name. Pure.
 */

import { validateSpec } from '../../common/catalog/registration-spec.js';
import { validateAddress } from '../../common/codec/instance-address.js';
import { isLoopback, PORT_MAX, parseIp } from '../../common/lib/net/address.js';
import { invalidArgument } from '../../common/model/errors.js';
import { FIELD_DEFAULTS } from '../../common/model/instance.js';
import { SESSION_TIMEOUT_MS_MAX, SESSION_TIMEOUT_MS_MIN } from '../../common/model/limits.js';
import type { TtlSpec } from '../api/ttl-registration.js';
import {
  DATA_CENTERS,
  DEFAULT_LEASE_SECONDS,
  type EurekaMetadata,
  type EurekaPort,
  getEurekaMetadata,
  INT_MAX,
  OPAQUE_FIELDS,
  withEurekaMetadata,
} from './metadata.js';
import {
  type EurekaBody,
  readBoolean,
  readInteger,
  readNumber,
  readObject,
  readString,
  readStringMap,
} from './request-body.js';
import { parseStatus, withStatus } from './status.js';

/** Parses a registration. `app` comes from the URL path. */
export function parseRegistration(app: string, body: EurekaBody) {
  const appInBody = readString(body, 'app') || app;
  if (appInBody.toLowerCase() !== app.toLowerCase())
    throw invalidArgument(`"app" must be "${app}", as in the path, not "${appInBody}"`);
  const [hostName, ipAddr] = [readString(body, 'hostName'), readString(body, 'ipAddr')];
  const dataCenter = parseDataCenter(body);
  const id =
    readString(body, 'instanceId') || dataCenter.amazon?.['instance-id'] || hostName || ipAddr;
  if (id === '') throw invalidArgument('"instanceId" or "hostName" is required');
  const { ports, ...endpoint } = parsePorts(body);
  const { weight, ...labels } = parseMetadata(body);
  const lease = parseLease(body);
  const leaseMs = Math.round((lease.durationInSecs ?? DEFAULT_LEASE_SECONDS) * 1_000);
  const registration = {
    service: app.toLowerCase(),
    id,
    address: chooseAddress(hostName, ipAddr),
    ...endpoint,
    ...labels,
    ...(weight !== undefined && { weight: Number(weight) }),
    // The members renew the session of a longer lease (`long-leases.ts`).
    ttlMs: Math.min(leaseMs, SESSION_TIMEOUT_MS_MAX),
  };
  const fields: EurekaMetadata = {
    ...parseOpaqueFields(body),
    ...ports,
    ...dataCenter,
    ...lease,
    hostName: hostName || ipAddr,
    ipAddr: ipAddr || undefined,
    weight,
    countryId: readInteger(body, 'countryId', INT_MAX),
    dirtyAt: readInteger(body, 'lastDirtyTimestamp', Number.MAX_SAFE_INTEGER) || undefined,
    overriddenStatus: parseOverriddenStatus(body),
  };
  const status = parseStatus(readString(body, 'status') || 'UP', 'status');
  return withStatus(withEurekaMetadata(registration, fields), status);
}

/**
 * Chooses the address for callers that use other protocols. The IP address wins, because `hostName`
 * is often a container's own name or the application's. A loopback address does not: many machines
 * resolve their own name to one.
 */
function chooseAddress(hostName: string, ipAddr: string): string {
  const isRoutable =
    parseIp(ipAddr) !== undefined && !isLoopback(ipAddr) && validateAddress(ipAddr) === undefined;
  return isRoutable ? ipAddr : hostName || ipAddr;
}

function parseOpaqueFields(body: EurekaBody): EurekaMetadata {
  const fields: EurekaMetadata = Object.fromEntries(
    OPAQUE_FIELDS.map((name) => [name, readString(body, name) || undefined]),
  );
  // Java clients send the `sid` "na" if they have none.
  return fields.sid === 'na' ? { ...fields, sid: undefined } : fields;
}

/** The catalog gets the secure port only if it alone is enabled. */
function parsePorts(body: EurekaBody) {
  const port = parsePort(body, 'port', true);
  const securePort = parsePort(body, 'securePort', port === undefined);
  // The plain port wins, because flask-eureka-client enables a secure port on an HTTP server too.
  const isSecure = securePort?.isEnabled === true && !(port?.isEnabled && port.number > 0);
  const number = (isSecure ? securePort : port)?.number ?? 0;
  if (number === 0) {
    const name = isSecure ? 'securePort' : 'port';
    throw invalidArgument(`"${name}" is required and must be from 1 to ${PORT_MAX}`);
  }
  return { port: number, protocol: isSecure ? 'https' : 'http', ports: { port, securePort } };
}

/**
 * Parses a port: { "$": 8080, "@enabled": "true" } in JSON, or the `enabled` attribute in XML. Some
 * clients send only the number.
 */
function parsePort(
  body: EurekaBody,
  name: string,
  isEnabledByDefault: boolean,
): EurekaPort | undefined {
  const fields = typeof body[name] === 'object' ? readObject(body, name) : { $: body[name] };
  const number = readInteger(fields, '$', PORT_MAX, name);
  const isEnabled = readBoolean(fields, '@enabled', `${name}.@enabled`) ?? isEnabledByDefault;
  return number === undefined ? undefined : { number, isEnabled };
}

/**
 * Converts Eureka metadata to the zone, the weight and the tags. Some clients use "weight" for
 * other purposes, so a value that is not a valid weight remains a tag, as does an empty zone.
 */
function parseMetadata(body: EurekaBody) {
  const metadata = readStringMap(body, 'metadata');
  const { zone = '' } = metadata;
  const weight = /^\d{1,9}$/.test(metadata.weight ?? '') ? metadata.weight : undefined;
  const isTag = (key: string) => !((key === 'zone' && zone) || (key === 'weight' && weight));
  const tags = Object.fromEntries(Object.entries(metadata).filter(([key]) => isTag(key)));
  return { zone, weight, tags };
}

/** Returns the registration with these keys of its metadata added or replaced. */
export function mergeMetadata(spec: TtlSpec, changes: Readonly<Record<string, string>>): TtlSpec {
  const stored = getEurekaMetadata(spec).weight;
  const metadata = {
    ...spec.tags,
    ...(spec.zone !== '' && { zone: spec.zone }),
    ...(stored !== undefined && { weight: stored }),
    ...changes,
  };
  const { weight, ...labels } = parseMetadata({ metadata });
  const newWeight = weight === stored ? spec.weight : Number(weight ?? FIELD_DEFAULTS.weight);
  const merged = withEurekaMetadata({ ...spec, ...labels, weight: newWeight }, { weight });
  const validationError = validateSpec(merged);
  if (validationError !== undefined) throw invalidArgument(validationError);
  return merged;
}

function parseLease(body: EurekaBody) {
  const lease = readObject(body, 'leaseInfo');
  const readSeconds = (name: string, min: number) => {
    const label = `leaseInfo.${name}`;
    const seconds = readNumber(lease, name, label) ?? 0;
    // As in Eureka, a value that is not positive selects the default.
    if (seconds <= 0) return undefined;
    if (seconds >= min && seconds <= INT_MAX) return seconds;
    throw invalidArgument(`"${label}" must be from ${min} to ${INT_MAX}, not ${seconds}`);
  };
  return {
    durationInSecs: readSeconds('durationInSecs', SESSION_TIMEOUT_MS_MIN / 1_000),
    renewalIntervalInSecs: readSeconds('renewalIntervalInSecs', 0),
  };
}

function parseDataCenter(body: EurekaBody): Pick<EurekaMetadata, 'dataCenter' | 'amazon'> {
  const info = readObject(body, 'dataCenterInfo');
  const name = readString(info, 'name', 'dataCenterInfo.name') || 'MyOwn';
  const dataCenter = DATA_CENTERS.find((known) => known.toLowerCase() === name.toLowerCase());
  if (dataCenter === undefined)
    throw invalidArgument(
      `"dataCenterInfo.name" must be one of ${DATA_CENTERS.join(', ')}, not "${name}"`,
    );
  if (dataCenter === 'MyOwn') return {};
  if (dataCenter !== 'Amazon') return { dataCenter };
  return { dataCenter, amazon: readStringMap(info, 'metadata', 'dataCenterInfo.metadata') };
}

/** UNKNOWN means no override. XML and some JSON clients spell the field in lower case. */
function parseOverriddenStatus(body: EurekaBody) {
  const name = body.overriddenStatus == null ? 'overriddenstatus' : 'overriddenStatus';
  const status = parseStatus(readString(body, name) || 'UNKNOWN', name);
  return status === 'UNKNOWN' ? undefined : status;
}
