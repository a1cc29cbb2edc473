/** Selects the instances for a DNS response and computes their weights. Has no side effects. */
import { withoutFailover } from '../../common/catalog/region-view.js';
import { isSuperseded, selectByRole } from '../../common/catalog/roles.js';
import { effectiveEndpoints, type WeightFormat } from '../../common/catalog/routing.js';
import { type IpAddress, parseIp } from '../../common/lib/net/address.js';
import { type Instance, isHealthy } from '../../common/model/instance.js';
import { PRIMARY_ROLE } from '../../common/model/primary.js';
import type { VersionPolicy } from '../../common/model/split.js';
import { getConsulServiceData } from '../consul-common/metadata.js';
import { findNodeAddress } from '../consul-common/nodes.js';

export type Endpoint = Pick<Instance, 'address' | 'port' | 'weight'>;

export interface Target {
  /** An IP address, or a host name that the client resolves itself. */
  readonly host: IpAddress | string;
  readonly port: number;
  /**
   * The SRV record weight. It is multiplied by 256, because HAProxy divides SRV weights by 256 to
   * get its own server weights (1 to 256).
   */
  readonly weight: number;
}

const WEIGHT_STEP = 256;
const WEIGHT_MAX = 255;
/** Matches a host name that fits into a DNS record, with an optional final dot. */
const HOST_NAME = /^(?=.{1,253}$)[\w-]{1,63}(?:\.[\w-]{1,63})*\.?$/;

/** The weight format for A and AAAA records, which carry no weights. */
export const UNWEIGHTED: WeightFormat = { maxWeight: 'none' };

interface SelectionOptions extends WeightFormat {
  readonly versions?: VersionPolicy | undefined;
  /** True under `.consul`, where "primary" is a tag unless `rollcall promote` has recorded one. */
  readonly isConsulName?: boolean | undefined;
}

/**
 * Returns the endpoints that a name resolves to, with effective weights, in registration order.
 * `selector` is the label before the service name: empty, "first", "primary" or a tag.
 */
export function selectEndpoints(
  instances: readonly Instance[],
  selector: string,
  { versions, isConsulName, ...format }: SelectionOptions = {},
): readonly Instance[] {
  const selected = filterBySelector(instances, selector, { versions, isConsulName });
  return effectiveEndpoints(selected, versions, format);
}

/** Returns whether the selector stands for one instance, and so never fails over to another region. */
export function isSingleWriter(selector: string): boolean {
  return selector === PRIMARY_ROLE || selector === 'first';
}

/**
 * Returns the instances that match the selector label of a DNS name. "primary" selects by role, as
 * the SDK does. "first" selects one healthy instance, never one that has timed out, because clients
 * rely on that single instance. If it is also a tag, it selects all healthy instances with the tag.
 */
function filterBySelector(
  listed: readonly Instance[],
  selector: string,
  { versions, isConsulName }: SelectionOptions,
): readonly Instance[] {
  const instances = isSingleWriter(selector) ? withoutFailover(listed) : listed;
  if (selector === '') return instances;
  if (selector === PRIMARY_ROLE && !isConsulName) return selectByRole(instances, PRIMARY_ROLE);
  const tagged = instances.filter((instance) => hasTag(instance, selector));
  if (selector === PRIMARY_ROLE) return tagged.filter((instance) => !isSuperseded(instance));
  if (selector !== 'first') return tagged;
  if (tagged.length > 0) return tagged.filter(isHealthy);
  return effectiveEndpoints(instances, versions, UNWEIGHTED).filter(isHealthy).slice(0, 1);
}

/**
 * Returns whether the selector matches a tag: "canary" for a tag without a value, "version-8" or
 * "version=8" for a tag with one, and "replica" for a role. Consul's tags are a list, so they can
 * also have several values for one name.
 */
function hasTag(instance: Instance, selector: string): boolean {
  if (getConsulServiceData(instance)?.tags.some((tag) => tag.toLowerCase() === selector))
    return true;
  return Object.entries(instance.tags).some(([name, value]) => {
    const texts = value === '' ? [name] : [`${name}=${value}`, `${name}-${value}`];
    if (name === 'role') texts.push(value);
    return texts.some((text) => text.toLowerCase() === selector);
  });
}

/** Scales the effective weights of endpoints to those of at most `countMax` SRV records. */
export function toSrvTargets(
  instances: readonly Endpoint[],
  countMax = instances.length,
): readonly Target[] {
  const highestWeight = instances.reduce((max, { weight }) => Math.max(max, weight), 0);
  const scale = WEIGHT_STEP * (highestWeight > WEIGHT_MAX ? WEIGHT_MAX / highestWeight : 1);
  const targets: Target[] = [];
  for (const { address, port, weight } of instances) {
    if (targets.length >= countMax) break;
    const host = parseIp(address) ?? parseHostName(address);
    if (host !== undefined)
      targets.push({ host, port, weight: Math.max(1, Math.round(weight * scale)) });
  }
  return targets;
}

/** Returns the name without a final dot, or undefined if a DNS record cannot hold it. */
function parseHostName(address: string): string | undefined {
  return HOST_NAME.exec(address)?.[0].replace(/\.$/, '');
}

/**
 * Returns the distinct host names of the endpoints in lowercase, or none if an endpoint has an IP
 * address: a name with a CNAME record cannot have other records (RFC 1034).
 */
export function listAliasTargets(endpoints: readonly Pick<Endpoint, 'address'>[]): string[] {
  if (hasIpAddress(endpoints)) return [];
  return [
    ...new Set(endpoints.flatMap(({ address }) => parseHostName(address.toLowerCase()) ?? [])),
  ];
}

/**
 * In a list of host names, replaces the queried name with the address of the instance's node, as
 * Consul does. A server may advertise the name of its own service, which cannot be its own alias.
 */
export function replaceOwnName(instances: readonly Instance[], name: string): readonly Endpoint[] {
  if (hasIpAddress(instances)) return instances;
  return instances.map((instance) =>
    parseHostName(instance.address.toLowerCase()) === name
      ? { ...instance, address: findNodeAddress(instance) ?? '' }
      : instance,
  );
}

function hasIpAddress(endpoints: readonly Pick<Endpoint, 'address'>[]): boolean {
  return endpoints.some(({ address }) => parseIp(address) !== undefined);
}

/**
 * Returns the first `countMax` IP addresses that pass the test. It omits host names, and duplicates,
 * since several instances may run on one machine.
 */
export function listAddresses(
  endpoints: readonly Pick<Endpoint, 'address'>[],
  countMax = endpoints.length,
  test: (address: IpAddress) => boolean = () => true,
): readonly IpAddress[] {
  const addresses = new Map<number | string, IpAddress>();
  for (const endpoint of endpoints) {
    if (addresses.size >= countMax) break;
    const address = parseIp(endpoint.address);
    if (address !== undefined && test(address)) addresses.set(toAddressKey(address), address);
  }
  return [...addresses.values()];
}

/** The key of an IPv4 address is an integer, which is much cheaper than text. */
function toAddressKey(address: IpAddress): number | string {
  return address.length === 4 ? address.reduce((key, byte) => (key << 8) | byte) : address.join();
}
