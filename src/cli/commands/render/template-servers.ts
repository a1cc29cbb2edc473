/** Selects the instances that a section of a template lists, and gives them their fields. Pure. */

import { withoutFailover } from '../../../common/catalog/region-view.js';
import { selectByRole } from '../../../common/catalog/roles.js';
import { effectiveEndpoints, isRoutable } from '../../../common/catalog/routing.js';
import {
  describeMismatch,
  formatServiceUrl,
  getUrlParts,
  inferAssumption,
  matchesAssumption,
  type UrlAssumption,
  type UrlParts,
} from '../../../common/catalog/url-parts.js';
import { validateInstanceUrl } from '../../../common/codec/instance-address.js';
import { formatHostPort, parseIp } from '../../../common/lib/net/address.js';
import type { Instance } from '../../../common/model/instance.js';
import { PRIMARY_ROLE } from '../../../common/model/primary.js';
import type { VersionPolicy } from '../../../common/model/split.js';
import type { Resolutions } from './host-resolver.js';

/** The service sections of a template that have the same name. */
export interface Section {
  /** The service, or the URL at which the proxy calls it. */
  readonly name: string;
  readonly service: string;
  /** Set if the name is a URL. */
  readonly declared: UrlParts | undefined;
  /** The fields that the sections use. */
  readonly fields: Set<string>;
}

export interface TemplateServer {
  readonly id: string;
  /**
   * A number that is unique within the service, usable as a server name in any configuration
   * format.
   */
  readonly sequence: number;
  readonly address: string;
  /** The address, with a host name resolved. */
  readonly ip: string;
  readonly port: number;
  /** HOST:PORT, with brackets around an IPv6 address. */
  readonly hostPort: string;
  /** Like `hostPort`, with a host name resolved. */
  readonly ipPort: string;
  readonly url: string;
  readonly protocol: string;
  readonly tls: boolean;
  readonly basePath: string;
  /** Load balancing weight, scaled to the range 1 to `WEIGHT_MAX`. */
  readonly weight: number;
  readonly zone: string;
  readonly state: string;
  /** Whether the instance has timed out and is served only as a last resort. */
  readonly suspect: boolean;
  /** Whether the instance has the primary role, which the tag alone does not give. */
  readonly primary: boolean;
  readonly tags: Readonly<Record<string, string>>;
  readonly ports: Readonly<Record<string, number>>;
}

/** The highest weight that HAProxy accepts. */
const WEIGHT_MAX = 256;

const HOST_NAME = /^[\w-]+(\.[\w-]+)*\.?$/;

/** Returns whether the address is a valid host name, as opposed to an IP address. */
export function isHostName(address: string): boolean {
  return HOST_NAME.test(address) && parseIp(address) === undefined;
}

/** Returns the servers of a section, and a warning for each fact that the file will lack. */
export function listServers(
  section: Section,
  {
    instances,
    versions,
  }: { readonly instances: readonly Instance[]; readonly versions?: VersionPolicy | undefined },
  resolutions?: Resolutions,
): { readonly servers: readonly TemplateServer[]; readonly warnings: readonly string[] } {
  const { name, service, declared } = section;
  const warnings: string[] = [];
  const select = (list: readonly Instance[], validate: (it: Instance) => string | undefined) =>
    list.filter((instance) => {
      const reason = validate(instance);
      if (reason !== undefined) warnings.push(`${service}/${instance.id} is skipped: ${reason}`);
      return reason === undefined;
    });
  const valid = select(instances, (instance) => validateServer(instance, resolutions));
  const unread = findUnreadParts(section);
  const assumption = declared ?? inferAssumption(valid, versions, unread);
  const listed = select(valid, (instance) =>
    matchesAssumption(instance, assumption)
      ? undefined
      : `it ${describeMismatch(instance, assumption)}, so it needs a section {{#service ${formatServiceUrl(service, getUrlParts(instance))}}}`,
  );
  const servers = toTemplateServers(listed, versions, resolutions);
  if (instances.length === 0)
    warnings.push(`${service} has no registered instances: files are written without it`);
  else if (servers.length === 0)
    warnings.push(
      `no instance of ${name} ${valid.some(isRoutable) ? 'is left' : 'is UP'}: files are written without it`,
    );
  else if (declared === undefined && !matchesAssumption(servers[0]!, unread))
    warnings.push(
      `every server of ${service} ${describeMismatch(servers[0]!, unread)}, which the template does not render: configure the proxy for that, and name the section {{#service ${formatServiceUrl(service, getUrlParts(servers[0]!))}}}`,
    );
  return { servers, warnings };
}

/**
 * Returns the parts of the URL that a section does not render, with their plain values. They belong
 * to the main port, so they do not matter to a section without it.
 */
function findUnreadParts({ fields }: Section): UrlAssumption {
  const uses = (...names: string[]) => names.some((name) => fields.has(name));
  if (uses('url') || !uses('port', 'hostPort', 'ipPort')) return {};
  return {
    ...(!uses('protocol', 'tls') && { isSecure: false }),
    ...(!uses('basePath') && { basePath: '' }),
  };
}

/**
 * Returns why an instance cannot be rendered, or undefined if it can. A proxy rejects its whole
 * configuration file if one server is invalid.
 */
function validateServer(instance: Instance, resolutions?: Resolutions): string | undefined {
  const { address, port } = instance;
  if (!HOST_NAME.test(address) && parseIp(address) === undefined)
    return `"${address}" is not a valid host name`;
  if (port === 0) return 'it has no port';
  const resolution = resolutions?.get(address);
  if (resolution !== undefined && resolution.ip === undefined)
    return `cannot resolve "${address}" (${resolution.error})`;
  return validateInstanceUrl(instance);
}

/**
 * Returns the endpoints of a service in join order. Empty if no instance may receive traffic.
 * Invalid instances are omitted before routing, so that the others receive their traffic. A host
 * name that is not in `resolutions` stays as it is.
 */
export function toTemplateServers(
  instances: readonly Instance[],
  versions?: VersionPolicy,
  resolutions?: Resolutions,
): TemplateServer[] {
  const getIp = ({ address }: Instance) => resolutions?.get(address)?.ip ?? address;
  const valid = instances.filter((instance) => validateServer(instance, resolutions) === undefined);
  const endpoints = mergeByAddress(effectiveEndpoints(valid, versions), getIp);
  const maxWeight = endpoints.reduce((largest, { weight }) => Math.max(largest, weight), 0);
  const scale = maxWeight > WEIGHT_MAX ? WEIGHT_MAX / maxWeight : 1;
  const [primary] = selectByRole(withoutFailover(instances), PRIMARY_ROLE);
  return withUniqueSequences(endpoints).map((endpoint) =>
    toTemplateServer(endpoint, {
      ip: getIp(endpoint),
      weight: Math.max(1, Math.round(endpoint.weight * scale)),
      primary: endpoint.id === primary?.id,
    }),
  );
}

/**
 * Merges instances with the same URL, such as workers that share a port, into one
 * server with their total weight.
 */
function mergeByAddress(
  instances: readonly Instance[],
  getIp: (instance: Instance) => string,
): Instance[] {
  const byAddress = new Map<string, Instance>();
  for (const instance of instances) {
    const url = formatServiceUrl(
      formatHostPort(getIp(instance), instance.port),
      getUrlParts(instance),
    );
    const existingServer = byAddress.get(url);
    const representative =
      existingServer === undefined || (existingServer.suspect && !instance.suspect)
        ? instance
        : existingServer;
    byAddress.set(url, {
      ...representative,
      weight: (existingServer?.weight ?? 0) + instance.weight,
    });
  }
  return [...byAddress.values()];
}

/**
 * Replaces repeated sequence numbers, because HAProxy rejects two servers of the same name. A
 * restored cluster assigns numbers that instances from before the restore still have.
 */
function withUniqueSequences(instances: readonly Instance[]): Instance[] {
  let highest = instances.reduce((largest, { sequence }) => Math.max(largest, sequence), 0);
  const used = new Set<number>();
  return instances.map((instance) => {
    if (used.has(instance.sequence)) return { ...instance, sequence: ++highest };
    used.add(instance.sequence);
    return instance;
  });
}

function toTemplateServer(
  instance: Instance,
  { ip, weight, primary }: Pick<TemplateServer, 'ip' | 'weight' | 'primary'>,
): TemplateServer {
  const { id, sequence, address, port, url, protocol, basePath, zone, state } = instance;
  return {
    id,
    sequence,
    address,
    ip,
    port,
    hostPort: formatHostPort(address, port),
    ipPort: formatHostPort(ip, port),
    url,
    protocol,
    tls: getUrlParts(instance).isSecure,
    basePath,
    weight,
    zone,
    state,
    suspect: instance.suspect === true,
    primary,
    tags: instance.tags,
    ports: instance.ports,
  };
}
