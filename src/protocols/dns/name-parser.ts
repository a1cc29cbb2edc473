/**
 * Parses DNS names within the zone. Has no side effects: the caller supplies the index of services.
 *
 * ```
 * web                  the instances of web          _web._tcp         the same, with ports and weights
 * canary.web           those with the tag canary     _web._canary      the same
 * primary.db, first.db the active instance           _db._primary      the same
 * 0a000001.addr        always 10.0.0.1               ns.addr           the members
 * ```
 */
import type { IpAddress } from '../../common/lib/net/address.js';

/** Looks up services by their DNS names. */
export interface ServiceNameLookup {
  /**
   * Returns the service's name as spelled in the catalog. The lookup ignores case and treats "-"
   * and "_" as equal.
   */
  find(name: string): string | undefined;
  /** Returns whether some service name ends with a dot followed by `name`. */
  hasSuffix(name: string): boolean;
}

export type ParsedName =
  /** A name that exists but has no records of its own (an empty non-terminal). */
  | { readonly type: 'place' }
  | { readonly type: 'members' }
  | { readonly type: 'address'; readonly address: IpAddress }
  | { readonly type: 'terms'; readonly service: string }
  /** A service's instances. `selector` is a tag, "first" or a role; empty selects all instances. */
  | { readonly type: 'service'; readonly service: string; readonly selector: string };

const EMPTY_NON_TERMINAL = { type: 'place' } as const;
const ADDRESS_LABEL = 'addr';
const HEX_ADDRESS = /^(?:[0-9a-f]{8}|[0-9a-f]{32})$/;
/**
 * The prefix of the TXT record in which gRPC clients look up the service config (load balancing
 * policy).
 */
const GRPC_CONFIG_PREFIX = '_grpc_config.';
const PROTOCOLS: readonly string[] = ['_tcp', '_udp'];

/**
 * Parses `name`, which is lowercase and relative to the zone (empty for the zone apex). Returns
 * undefined if the name does not exist.
 */
export function parseName(name: string, index: ServiceNameLookup): ParsedName | undefined {
  if (name === '' || PROTOCOLS.includes(name)) return EMPTY_NON_TERMINAL;
  if (name.startsWith(GRPC_CONFIG_PREFIX)) {
    const service = index.find(name.slice(GRPC_CONFIG_PREFIX.length));
    return service === undefined ? undefined : { type: 'terms', service };
  }
  return (
    (name.startsWith('_') ? parseSrvName(name, index) : undefined) ??
    parseTaggedName(name, index) ??
    parseAddressName(name) ??
    (index.hasSuffix(name) ? EMPTY_NON_TERMINAL : undefined)
  );
}

function parseSrvName(name: string, index: ServiceNameLookup): ParsedName | undefined {
  const lastLabelStart = name.lastIndexOf('._');
  if (lastLabelStart < 0) return undefined;
  const service = index.find(name.slice(1, lastLabelStart));
  const isProtocol = PROTOCOLS.includes(name.slice(lastLabelStart + 1));
  const selector = isProtocol ? '' : name.slice(lastLabelStart + 2);
  return service === undefined ? undefined : { type: 'service', service, selector };
}

/** Parses TAG.SERVICE. Both parts may contain dots, so the longest existing service name wins. */
function parseTaggedName(name: string, index: ServiceNameLookup): ParsedName | undefined {
  for (let serviceNameStart = 0; ;) {
    const service = index.find(name.slice(serviceNameStart));
    if (service !== undefined)
      return {
        type: 'service',
        service,
        selector: name.slice(0, Math.max(0, serviceNameStart - 1)),
      };
    const dot = name.indexOf('.', serviceNameStart);
    if (dot < 0) return undefined;
    serviceNameStart = dot + 1;
  }
}

function parseAddressName(name: string): ParsedName | undefined {
  if (name === ADDRESS_LABEL) return EMPTY_NON_TERMINAL;
  if (name === `ns.${ADDRESS_LABEL}`) return { type: 'members' };
  const [hex = '', ...rest] = name.split('.');
  if (rest.join('.') !== ADDRESS_LABEL || !HEX_ADDRESS.test(hex)) return undefined;
  return { type: 'address', address: [...Buffer.from(hex, 'hex')] };
}

/**
 * Returns a name that encodes the address and always resolves to it, regardless of which instance
 * runs there.
 */
export function formatAddressName(address: IpAddress, zone: string): string {
  return `${Buffer.from(address).toString('hex')}.${ADDRESS_LABEL}.${zone}`;
}
