/** Converts an instance of the catalog to Eureka's `InstanceInfo`. Pure. */

import { parseIp } from '../../common/lib/net/address.js';
import { FIELD_DEFAULTS, type Instance, TLS_PROTOCOLS } from '../../common/model/instance.js';
import {
  DEFAULT_LEASE_SECONDS,
  type EurekaMetadata,
  type EurekaPort,
  getEurekaMetadata,
  INT_MAX,
  type OPAQUE_FIELDS,
  type Status,
} from './metadata.js';
import { toEurekaStatus } from './status.js';

/**
 * The Eureka metadata key that marks an instance as suspect: it timed out but may still be alive.
 */
const SUSPECT_KEY = 'rollcall.suspect';
const DEFAULT_RENEWAL_SECONDS = 30;
/** The ports that Eureka reports for an instance that does not have them. */
const UNSET_PORT: EurekaPort = { number: 7001, isEnabled: false };
const UNSET_SECURE_PORT: EurekaPort = { number: 7002, isEnabled: false };

/** The Java classes of `dataCenterInfo`. Clients reject the whole list if the class is missing. */
const DEFAULT_DATA_CENTER_CLASS = 'com.netflix.appinfo.InstanceInfo$DefaultDataCenterInfo';
const AMAZON_DATA_CENTER_CLASS = 'com.netflix.appinfo.AmazonInfo';

export type VipField = 'vipAddress' | 'secureVipAddress';

/** An instance in Eureka's terms, shared by the JSON and XML encoders. */
export interface EurekaInstanceInfo {
  /** The scalar fields, which are the same in JSON and XML. Undefined ones are omitted. */
  readonly fields: Readonly<Record<string, string | number | undefined>>;
  readonly overriddenStatus: Status;
  readonly ports: Readonly<Record<'port' | 'securePort', EurekaPort>>;
  readonly dataCenter: {
    readonly className: string;
    readonly name: string;
    readonly metadata?: Readonly<Record<string, string>>;
  };
  readonly leaseInfo: Readonly<Record<string, number>>;
  readonly metadata: Readonly<Record<string, string>>;
}

/**
 * Rounds a number up and clamps it to the range from 0 to `max`. Java Eureka clients reject the
 * whole instance list if one number does not fit its `int` or `long` field.
 */
function toInteger(value: number, max = Number.MAX_SAFE_INTEGER): number {
  return Math.min(Math.max(Math.ceil(value), 0), max);
}

/** Returns a VIP address. It defaults to the service's name, by which Spring looks instances up. */
export function getVipAddress(instance: Instance, field: VipField): string {
  return getEurekaMetadata(instance.extension)[field] ?? instance.service;
}

export function toInstanceInfo(
  instance: Instance,
  actionType: 'ADDED' | 'DELETED',
): EurekaInstanceInfo {
  const { service, id, address, url } = instance;
  const registeredAt = toInteger(instance.registeredAt);
  const stored = getEurekaMetadata(instance.extension);
  const {
    durationInSecs = DEFAULT_LEASE_SECONDS,
    renewalIntervalInSecs = DEFAULT_RENEWAL_SECONDS,
  } = stored;
  // The fields are copied by name, because object spread is slow and this runs for every instance.
  return {
    fields: {
      instanceId: id,
      hostName: stored.hostName ?? address,
      app: service.toUpperCase(),
      // Armeria rejects the whole list if this is a host name, but accepts its absence.
      ipAddr: [stored.ipAddr ?? '', address].find((host) => parseIp(host) !== undefined),
      status: toEurekaStatus(instance),
      countryId: toInteger(stored.countryId ?? 1, INT_MAX),
      appGroupName: stored.appGroupName,
      asgName: stored.asgName,
      sid: stored.sid,
      homePageUrl: stored.hostName === undefined ? `${url}/` : stored.homePageUrl,
      statusPageUrl: stored.statusPageUrl,
      healthCheckUrl: stored.healthCheckUrl,
      secureHealthCheckUrl: stored.secureHealthCheckUrl,
      vipAddress: getVipAddress(instance, 'vipAddress'),
      secureVipAddress: getVipAddress(instance, 'secureVipAddress'),
      isCoordinatingDiscoveryServer: 'false',
      actionType,
      lastUpdatedTimestamp: `${registeredAt}`,
      lastDirtyTimestamp: `${toInteger(stored.dirtyAt ?? registeredAt)}`,
    } satisfies Record<(typeof OPAQUE_FIELDS)[number], unknown> & EurekaInstanceInfo['fields'],
    overriddenStatus: stored.overriddenStatus ?? 'UNKNOWN',
    ports: toPorts(instance, stored),
    dataCenter: toDataCenter(stored),
    leaseInfo: {
      renewalIntervalInSecs: toInteger(renewalIntervalInSecs, INT_MAX),
      durationInSecs: toInteger(durationInSecs, INT_MAX),
      registrationTimestamp: registeredAt,
      lastRenewalTimestamp: registeredAt,
      evictionTimestamp: 0,
      serviceUpTimestamp: registeredAt,
    },
    metadata: toMetadata(instance, stored),
  };
}

/** Returns the ports as they were registered. An instance from another protocol has one port. */
function toPorts({ port: number, protocol }: Instance, stored: EurekaMetadata) {
  const isSecure = TLS_PROTOCOLS.has(protocol);
  const port = { number, isEnabled: !isSecure };
  return {
    port: stored.port ?? (isSecure && stored.securePort !== undefined ? UNSET_PORT : port),
    securePort: stored.securePort ?? (isSecure ? { number, isEnabled: true } : UNSET_SECURE_PORT),
  };
}

function toDataCenter({ dataCenter: name = 'MyOwn', amazon = {} }: EurekaMetadata) {
  return name === 'Amazon'
    ? { className: AMAZON_DATA_CENTER_CLASS, name, metadata: amazon }
    : { className: DEFAULT_DATA_CENTER_CLASS, name };
}

function toMetadata({ tags, zone, weight, suspect }: Instance, stored: EurekaMetadata) {
  // Java clients read "@class" as the name of a class to load.
  const visible = Object.entries(tags).filter(([key]) => !key.startsWith('@'));
  const hasOwnWeight = stored.hostName === undefined && weight !== FIELD_DEFAULTS.weight;
  const weightText = hasOwnWeight ? `${weight}` : stored.weight;
  return {
    ...Object.fromEntries(visible),
    ...(zone !== '' && { zone }),
    ...(weightText !== undefined && { weight: weightText }),
    ...(suspect && { [SUSPECT_KEY]: 'true' }),
  };
}
