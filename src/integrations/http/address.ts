/** Where an instance's HTTP server is: pure. */

import { isRoutable } from '../../catalog/routing.js';
import type { Instance } from '../../client/index.js';
import { formatHostPort } from '../../lib/net/address.js';
import { TLS_PROTOCOLS } from '../../model/instance.js';

export interface HttpAddress {
  readonly isSecure: boolean;
  /** host:port, an IPv6 literal in brackets. */
  readonly authority: string;
  /** In front of every path: empty, or "/" and more, without one at its end. */
  readonly base: string;
}

export function httpAddressOf({ protocol, address, port, basePath }: Instance): HttpAddress {
  const base = basePath.replace(/^\/+|\/+$/g, '');
  return {
    isSecure: TLS_PROTOCOLS.has(protocol),
    authority: formatHostPort(address, port),
    base: base === '' ? '' : `/${base}`,
  };
}

export function originOf({ isSecure, authority }: HttpAddress): string {
  return `${isSecure ? 'https' : 'http'}://${authority}`;
}

/** One stay in one role: when any of it is another, sockets that were opened before are not for it any more. */
export function stayOf(instance: Instance): string {
  const { isSecure, authority } = httpAddressOf(instance);
  const { createRevision, ordinal, cluster, tags } = instance;
  return JSON.stringify([isSecure, authority, cluster, createRevision, ordinal, tags.role ?? '']);
}

/** Whether its sockets are kept for further requests. */
export function isOpenFor(instance: Instance): boolean {
  return isRoutable(instance) || instance.state === 'STARTING';
}

/**
 * Where an answer sends its caller, in the caller's own terms. An instance knows its address and its base path, its
 * caller the name of the service and the paths below that base. As a reverse proxy does: what stays below the base stays
 * with the service, anything else is named in full. `path`: as the instance was asked for it, with the base. What is no URL stands as
 * it is.
 */
export function locationFor(location: string, place: HttpAddress, path: string): string {
  const own = originOf(place);
  const target = parse(location, parse(path, own)?.href ?? own);
  const base = parse(place.base, own)!;
  if (target === undefined) return location;
  const prefix = place.base === '' ? '' : base.pathname;
  const isBelow = target.pathname === prefix || target.pathname.startsWith(`${prefix}/`);
  if (target.origin !== base.origin || !isBelow) return target.href;
  const below = target.pathname.slice(prefix.length) || '/';
  // Two slashes in front would name a host.
  return `${below.startsWith('//') ? '/.' : ''}${below}${target.search}${target.hash}`;
}

/** Names and values in turn, as they came over the wire. */
export function relocated<T extends Buffer | string>(
  raw: readonly T[],
  locate: (location: string) => string,
): T[] {
  const isLocation = (i: number) => i % 2 === 1 && /^location$/i.test(String(raw[i - 1]));
  return raw.map((value, i) => {
    if (!isLocation(i)) return value;
    const location = locate(String(value));
    return (typeof value === 'string' ? location : Buffer.from(location)) as T;
  });
}

function parse(text: string, base: string): URL | undefined {
  return URL.canParse(text, base) ? new URL(text, base) : undefined;
}
