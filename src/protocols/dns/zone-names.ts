/**
 * Finds the zone of a DNS name. Consul's zone has several forms of a name, in which the datacenter
 * is optional. Pure.
 *
 * ```
 * web.service.consul    web.service.dc1.consul    _web._tcp.consul    0a000001.addr.dc1.consul
 * ```
 */

export interface ZoneNames {
  /** The lowercase name of the configured zone. */
  readonly zone: string;
  /** Consul's only datacenter. If set, the zone `consul` is served as well. */
  readonly consulDatacenter?: string | undefined;
}

export interface LocatedName {
  readonly zone: string;
  /** The domain that contains the address names which SRV records use as targets. */
  readonly addressDomain: string;
  /** The input of `parseName`. Undefined if the zone has no name of this form. */
  readonly relativeName: string | undefined;
}

export const CONSUL_ZONE = 'consul';
const SERVICE_LABEL = 'service';
/** The names that need no `service` label: SRV names (RFC 2782), address names, and the apex. */
const UNLABELED_NAME = /^(?:_.*\._[^.]+|_tcp|_udp|(?:[^.]+\.)?addr|)$/;

/** Returns undefined if the lowercase name is in no zone. */
export function locateName(
  name: string,
  { zone, consulDatacenter }: ZoneNames,
): LocatedName | 'unknownDatacenter' | undefined {
  const relativeName = removeSuffix(name, zone);
  if (relativeName !== undefined) return { zone, addressDomain: zone, relativeName };
  const consulName = removeSuffix(name, CONSUL_ZONE);
  if (consulDatacenter === undefined || consulName === undefined) return undefined;
  return locateConsulName(consulName, consulDatacenter);
}

function locateConsulName(name: string, datacenter: string): LocatedName | 'unknownDatacenter' {
  const domains = { zone: CONSUL_ZONE, addressDomain: `${datacenter}.${CONSUL_ZONE}` };
  const localName = removeSuffix(name, datacenter) ?? name;
  const relativeName = removeSuffix(localName, SERVICE_LABEL);
  if (relativeName !== undefined) return { ...domains, relativeName };
  if (UNLABELED_NAME.test(localName)) return { ...domains, relativeName: localName };
  if (name.split('.').at(-2) === SERVICE_LABEL) return 'unknownDatacenter';
  return { ...domains, relativeName: undefined };
}

/** Returns the labels before `suffix`, or undefined if the name does not end with it. */
function removeSuffix(name: string, suffix: string): string | undefined {
  if (name === suffix) return '';
  return name.endsWith(`.${suffix}`) ? name.slice(0, -suffix.length - 1) : undefined;
}
