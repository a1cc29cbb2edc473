/**
 * Finds the zone of a DNS name, and the region that it names, if any. Pure.
 *
 * ```
 * web.service.consul    web.service.dc1.consul    _web._tcp.consul    0a000001.addr.dc1.consul
 * web.query.consul      h1.node.consul            web.west.region.ZONE
 * ```
 */

export interface ZoneNames {
  /** The lowercase name of the configured zone. */
  readonly zone: string;
  /** If true, the zone `consul` is served as well. */
  readonly servesConsul: boolean;
}

export interface LocatedName {
  readonly zone: string;
  /** The label in the position of a region. It is not validated. */
  readonly region?: string | undefined;
  /** The input of `parseName`. Undefined if the zone has no name of this form. */
  readonly relativeName: string | undefined;
  /** Set if `relativeName` is the name of one of Consul's nodes instead. */
  readonly isNode?: true;
}

export const CONSUL_ZONE = 'consul';
/** Every service is also a prepared query, because its ordinary lookup fails over. */
const LABELED_NAME = /^(?:(.*)\.)?(service|query|node)$/;
const REGIONAL_NAME = /^(.+)\.([^.]+)\.region$/;
const REGIONAL_PARENT = /^(?:[^.]+\.)?region$/;
/** The names that need no `service` label: SRV names (RFC 2782), address names, and the apex. */
const UNLABELED_NAME = /^(?:_.*\._[^.]+|_tcp|_udp|(?:[^.]+\.)?addr|)$/;

/** Returns undefined if the lowercase name is in no zone. */
export function locateName(
  name: string,
  { zone, servesConsul }: ZoneNames,
): LocatedName | undefined {
  const nativeName = removeSuffix(name, zone);
  if (nativeName !== undefined) {
    const [, relativeName = nativeName, region] = REGIONAL_NAME.exec(nativeName) ?? [];
    return { zone, relativeName, region };
  }
  const consulName = servesConsul ? removeSuffix(name, CONSUL_ZONE) : undefined;
  if (consulName === undefined) return undefined;
  const localName = parseConsulName(consulName);
  if (localName.relativeName !== undefined) return localName;
  const region = consulName.split('.').at(-1)!;
  return { ...parseConsulName(removeSuffix(consulName, region)!), region };
}

function parseConsulName(name: string): LocatedName {
  const zone = CONSUL_ZONE;
  const [, relativeName = '', label] = LABELED_NAME.exec(name) ?? [];
  if (label === undefined)
    return { zone, relativeName: UNLABELED_NAME.test(name) ? name : undefined };
  return label === 'node' && relativeName !== ''
    ? { zone, relativeName, isNode: true }
    : { zone, relativeName };
}

/** Returns whether names in regions lie below this one. NXDOMAIN would deny them all (RFC 8020). */
export function isParentOfRegions({ zone, relativeName = '' }: LocatedName): boolean {
  return zone !== CONSUL_ZONE && REGIONAL_PARENT.test(relativeName);
}

/** Returns the labels before `suffix`, or undefined if the name does not end with it. */
function removeSuffix(name: string, suffix: string): string | undefined {
  if (name === suffix) return '';
  return name.endsWith(`.${suffix}`) ? name.slice(0, -suffix.length - 1) : undefined;
}
