/**
 * What a name below the zone stands for. Pure: which services there are is told by the caller.
 *
 * ```
 * web                  the instances of web          _web._tcp         the same, with ports and weights
 * canary.web           those with the tag canary     _web._canary      the same
 * primary.db, first.db the one that is active        _db._primary      the same
 * 0a000001.addr        10.0.0.1, for ever            ns.addr           the members
 * ```
 */
import type { IpAddress } from '../../lib/net/address.js';

/** Services by what they are called here. */
export interface Directory {
  /** As it is written on the roll. Small and capital letters are the same here, and so are "-" and "_". */
  find(name: string): string | undefined;
  /** Some service is called so from a dot on. */
  endsSome(name: string): boolean;
}

export type Meaning =
  /** It is there, and says nothing by itself. */
  | { readonly type: 'place' }
  | { readonly type: 'members' }
  | { readonly type: 'address'; readonly address: IpAddress }
  | { readonly type: 'terms'; readonly service: string }
  /** `choice`: a tag, "first" or a role; empty: all of them. */
  | { readonly type: 'service'; readonly service: string; readonly choice: string };

const PLACE = { type: 'place' } as const;
const ADDRESSES = 'addr';
const HEX_ADDRESS = /^(?:[0-9a-f]{8}|[0-9a-f]{32})$/;
/** By which gRPC asks how calls are to be spread. */
const TERMS = '_grpc_config.';
const PROTOCOLS: readonly string[] = ['_tcp', '_udp'];

/** `name`: in small letters, without the zone; empty for the zone itself. Undefined: there is no such name. */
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

/** Services and tags may have dots: the longest service that there is counts. */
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

/** Whoever asks for it is told the address, whoever stands there by then. */
export function nameOfAddress(address: IpAddress, zone: string): string {
  return `${Buffer.from(address).toString('hex')}.${ADDRESSES}.${zone}`;
}
