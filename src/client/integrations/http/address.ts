/** Validates the target of a request, derives an instance's HTTP address, and rewrites redirects. */

import { InstanceKeys } from '../../../common/catalog/instance-keys.js';
import { getRole } from '../../../common/catalog/roles.js';
import { isRoutable } from '../../../common/catalog/routing.js';
import { getUrlParts } from '../../../common/catalog/url-parts.js';
import { memoizeWeak } from '../../../common/lib/collections/memoize.js';
import { formatHostPort } from '../../../common/lib/net/address.js';
import { invalidArgument } from '../../../common/model/errors.js';
import type { Instance } from '../../index.js';

/** The headers that a redirect to another origin drops, as in the Fetch standard and undici. */
export const CREDENTIAL_HEADERS = ['authorization', 'proxy-authorization', 'cookie'];

/** Returns the host name of an HTTP origin, or any other text unchanged. */
export function parseOriginHost(origin: string): string {
  return /^https?:\/\/([^/:]+)(?::\d+)?\/?$/i.exec(origin)?.[1] ?? origin;
}

/** Returns the service of an origin such as `http://web.rollcall`. */
export function parseServiceOrigin(origin: string): string | undefined {
  return /^https?:\/\/([^/:]+)\.rollcall(?::\d+)?\/?$/i.exec(origin)?.[1];
}

/**
 * Returns INVALID_ARGUMENT unless the host of a request's URL names the service of its view. The
 * request may carry credentials that only one of the two should receive.
 */
export function validateViewHost(service: string, host: string): Error | undefined {
  const [name, target] = [service.toLowerCase(), host.toLowerCase()];
  if (target === name || target === `${name}.rollcall`) return undefined;
  return invalidArgument(
    `cannot call ${host} with a view of ${service}: use http://${service}.rollcall without an HTTP proxy, and a separate HTTP client for other hosts`,
  );
}

export interface HttpAddress {
  readonly isSecure: boolean;
  /** The URL authority as host:port, with IPv6 addresses in brackets. */
  readonly authority: string;
  /**
   * The base path to prepend to every request: empty, or starting with "/" and without a trailing
   * slash.
   */
  readonly base: string;
}

function toHttpAddress(instance: Instance): HttpAddress {
  const { isSecure, basePath } = getUrlParts(instance);
  return { isSecure, authority: formatHostPort(instance.address, instance.port), base: basePath };
}

export const getHttpAddress = memoizeWeak(toHttpAddress);

export function getOrigin({ isSecure, authority }: HttpAddress): string {
  return `${isSecure ? 'https' : 'http'}://${authority}`;
}

/** Some servers decode slashes, or strip parameters such as ";a=b", before they resolve a path. */
const DOT_SEGMENT = /^[^?]*(?:[/\\]|%2f|%5c)(?:\.|%2e){2}(?:[/\\?#;]|%2f|%5c|$)/i;

/**
 * Prepends an instance's base path to a path that starts with "/". Dot segments are resolved first,
 * because other services may share the server under other base paths.
 */
export function prependBasePath({ base }: HttpAddress, path: string): string {
  if (!path.startsWith('/')) return path;
  if (base === '' || !DOT_SEGMENT.test(path)) return base + path;
  const plainPath = path.replace(/^[^?]*/, (it) =>
    it.replace(/%2f|%5c/gi, '/').replace(/;[^/]*/g, ''),
  );
  const { pathname, search } = new URL(`http://service${plainPath}`);
  return base + pathname + search;
}

/** Returns why a request target cannot be sent to a service: any other form could name a host. */
export function validateRequestTarget(method: string, path: string): string | undefined {
  if (path.startsWith('/') || path === '*' || method === 'CONNECT') return undefined;
  return `the path "${path}" must start with "/"`;
}

/**
 * Returns the connection pool key of an instance: its address, registration and role. If any of
 * these changes, existing sockets must not be reused.
 */
export const getPoolKey = memoizeWeak((instance: Instance): string => {
  const { isSecure, authority } = toHttpAddress(instance);
  const { id, createRevision, ordinal, cluster } = instance;
  return JSON.stringify([
    id,
    isSecure,
    authority,
    cluster,
    createRevision,
    ordinal,
    getRole(instance),
  ]);
});

/** Creates the set of the pools whose idle sockets should be kept alive for reuse. */
export function createActivePoolKeys(getKey = getPoolKey): InstanceKeys {
  return new InstanceKeys((it) =>
    isRoutable(it) || it.state === 'STARTING' ? getKey(it) : undefined,
  );
}

/**
 * Rewrites a Location header as a reverse proxy does. The instance knows its address and base path,
 * while the caller knows only the service name and the paths under that base. A location under the
 * base becomes a service-relative path, and any other becomes an absolute URL. An invalid URL is
 * returned unchanged. `path` is the requested path, including the base.
 */
export function rewriteLocation(
  location: string,
  instanceAddress: HttpAddress,
  path: string,
): string {
  const origin = getOrigin(instanceAddress);
  const target = tryParseUrl(location, path.startsWith('/') ? origin + path : origin);
  const base = tryParseUrl(instanceAddress.base, origin)!;
  if (target === undefined) return location;
  const prefix = instanceAddress.base === '' ? '' : base.pathname;
  const isUnderBase = target.pathname === prefix || target.pathname.startsWith(`${prefix}/`);
  if (target.origin !== base.origin || !isUnderBase) return target.href;
  const relativePath = target.pathname.slice(prefix.length) || '/';
  // A leading "//" would be parsed as a host, so prefix it with "/.".
  return `${relativePath.startsWith('//') ? '/.' : ''}${relativePath}${target.search}${target.hash}`;
}

/** Rewrites the Location values in a raw header list, in which names and values alternate. */
export function rewriteLocationHeaders<T extends Buffer | string>(
  rawHeaders: readonly T[],
  rewrite: (location: string) => string,
): T[] {
  const isLocation = (i: number) => i % 2 === 1 && /^location$/i.test(String(rawHeaders[i - 1]));
  return rawHeaders.map((value, i) => {
    if (!isLocation(i)) return value;
    const location = rewrite(String(value));
    return (typeof value === 'string' ? location : Buffer.from(location)) as T;
  });
}

function tryParseUrl(text: string, base: string): URL | undefined {
  return URL.canParse(text, base) ? new URL(text, base) : undefined;
}
