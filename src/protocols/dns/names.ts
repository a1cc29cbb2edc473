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
import type { IpAddress } from '../../lib/net/address.js';

/** Looks up services by their DNS names. */
export interface Directory {
  /**
   * Returns the service's name as spelled in the catalog. The lookup ignores case and treats "-"
   * and "_" as equal.
   */
  find(name: string): string | undefined;
  /** Returns whether some service name ends with a dot followed by `name`. */
  endsSome(name: string): boolean;
}

export type Meaning =
  /** A name that exists but has no records of its own (an empty non-terminal). */
  | { readonly type: 'place' }
  | { readonly type: 'members' }
  | { readonly type: 'address'; readonly address: IpAddress }
  | { readonly type: 'terms'; readonly service: string }
  /** A service's instances. `selector` is a tag, "first" or a role; empty selects all instances. */
  | { readonly type: 'service'; readonly service: string; readonly choice: string };

const PLACE = { type: 'place' } as const;
const ADDRESSES = 'addr';
const HEX_ADDRESS = /^(?:[0-9a-f]{8}|[0-9a-f]{32})$/;
/**
 * The prefix of the TXT record in which gRPC clients look up the service config (load balancing
 * policy).
 */
const TERMS = '_grpc_config.';
const PROTOCOLS: readonly string[] = ['_tcp', '_udp'];

/**
 * Parses `name`, which is lowercase and relative to the zone (empty for the zone apex). Returns
 * undefined if the name does not exist.
 */
export function meaningOf(name: string, directory: Directory): Meaning | undefined {
  if (name === '' || PROTOCOLS.includes(name)) return PLACE;
  if (name.startsWith(TERMS)) {
    const service = directory.find(name.slice(TERMS.length));
    return service === undefined ? undefined : { type: 'terms', service };
  }
  return (
    (name.startsWith('_') ? byProtocol(name, directory) : undefined) ??
    byTag(name, directory) ??
    fixedName(name) ??
    (directory.endsSome(name) ? PLACE : undefined)
  );
}

function byProtocol(name: string, directory: Directory): Meaning | undefined {
  const last = name.lastIndexOf('._');
  if (last < 0) return undefined;
  const service = directory.find(name.slice(1, last));
  const isProtocol = PROTOCOLS.includes(name.slice(last + 1));
  const choice = isProtocol ? '' : name.slice(last + 2);
  return service === undefined ? undefined : { type: 'service', service, choice };
}

/** Parses TAG.SERVICE. Both parts may contain dots, so the longest existing service name wins. */
function byTag(name: string, directory: Directory): Meaning | undefined {
  for (let from = 0; ; ) {
    const service = directory.find(name.slice(from));
    if (service !== undefined)
      return { type: 'service', service, choice: name.slice(0, Math.max(0, from - 1)) };
    const dot = name.indexOf('.', from);
    if (dot < 0) return undefined;
    from = dot + 1;
  }
}

function fixedName(name: string): Meaning | undefined {
  if (name === ADDRESSES) return PLACE;
  if (name === `ns.${ADDRESSES}`) return { type: 'members' };
  const [hex = '', ...rest] = name.split('.');
  if (rest.join('.') !== ADDRESSES || !HEX_ADDRESS.test(hex)) return undefined;
  return { type: 'address', address: [...Buffer.from(hex, 'hex')] };
}

/**
 * Returns a name that encodes the address and always resolves to it, regardless of which instance
 * runs there.
 */
export function nameOfAddress(address: IpAddress, zone: string): string {
  return `${Buffer.from(address).toString('hex')}.${ADDRESSES}.${zone}`;
}
