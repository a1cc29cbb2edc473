/**
 * Routing for clients that accept only distinct IP addresses. An xDS client rejects a whole service
 * if one endpoint has a host name or repeats an address, so such instances are excluded. That
 * happens before weights are computed, so that a traffic split keeps its shares. Pure.
 */
import { formatHostPort, isPort, parseIp } from '../lib/net/address.js';
import { type Instance, isHealthy } from '../model/instance.js';
import type { VersionPolicy } from '../model/split.js';
import { effectiveEndpoints, isRoutable, route } from './routing.js';
import { hasActiveVersion } from './version-policy.js';

export type Exclusion =
  | { readonly reason: 'host-name' | 'no-port' }
  | { readonly reason: 'duplicate'; readonly preferredId: string };

interface Partition {
  /** The usable UP instances, with the address and port to connect to. */
  readonly usable: readonly Instance[];
  /** The other UP instances, by ID. */
  readonly excluded: ReadonlyMap<string, Exclusion>;
}

const IPV4_BYTES = 4;

/**
 * Divides the UP instances into those that an IP-only client can use and those that it cannot.
 * `portName` selects a named port instead of the main one.
 */
export function partitionByIpAddress(
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
  portName?: string,
): Partition {
  const excluded = new Map<string, Exclusion>();
  const candidates: { readonly key: string; readonly instance: Instance }[] = [];
  const preferred = new Map<string, Instance>();
  for (const registered of instances.filter(isRoutable)) {
    const ip = parseIp(registered.address);
    const port = portName === undefined ? registered.port : registered.ports[portName];
    if (ip === undefined || port === undefined || !isPort(port)) {
      excluded.set(registered.id, { reason: ip === undefined ? 'host-name' : 'no-port' });
      continue;
    }
    const dotted = ip.join('.');
    const address = ip.length === IPV4_BYTES ? dotted : registered.address;
    const isUnchanged = address === registered.address && port === registered.port;
    const instance = isUnchanged ? registered : { ...registered, address, port };
    const key = formatHostPort(dotted, port);
    const rival = preferred.get(key);
    if (rival === undefined || rank(instance, versions) >= rank(rival, versions))
      preferred.set(key, instance);
    candidates.push({ key, instance });
  }
  const usable: Instance[] = [];
  for (const { key, instance } of candidates) {
    const { id } = preferred.get(key)!;
    if (id === instance.id) usable.push(instance);
    else excluded.set(instance.id, { reason: 'duplicate', preferredId: id });
  }
  return { usable, excluded };
}

/**
 * Ranks instances with the same address, first by their version as `route` does. Among equals the
 * newest is used, since it most likely describes the process that listens there now.
 */
function rank(instance: Instance, versions: VersionPolicy | undefined): number {
  const version = hasActiveVersion(instance, versions) ? 4 : 0;
  return version + (isHealthy(instance) ? 2 : 0) + (instance.weight > 0 ? 1 : 0);
}

interface IpRoute {
  /** The instances that receive traffic, with their effective weights. */
  readonly endpoints: readonly Instance[];
  /** True if the weights divide traffic between two versions, so that all endpoints must be used. */
  readonly isSplit: boolean;
}

export function routeByIpAddress(
  instances: readonly Instance[],
  versions: VersionPolicy | undefined,
  portName?: string,
): IpRoute {
  const { usable } = partitionByIpAddress(instances, versions, portName);
  const isSplit = route(usable, versions).sides !== undefined;
  return { endpoints: effectiveEndpoints(usable, versions), isSplit };
}
