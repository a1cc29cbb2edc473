/** Decides from its request line and headers where a request goes, or why it is rejected. Pure. */
import type { IncomingHttpHeaders } from 'node:http';
import { isIP } from 'node:net';
import { isLoopback, parseHostPort } from '../../common/lib/net/address.js';
import { HOPS_MAX } from './limits.js';
import { ProxyError } from './proxy-error.js';

export interface Endpoint {
  readonly host: string;
  readonly port: number;
  readonly isSecure: boolean;
  /** True if the client has named the endpoint, which is then not an instance. */
  readonly isExternal?: boolean;
}

export interface ServiceTarget {
  readonly service: string;
  /** The Host that the caller has used. */
  readonly authority: string;
  readonly path: string;
  /** The number of times that the request has passed through an agent, including this time. */
  readonly hops: number;
}

/** A host that is not a service, requested by a client that uses the agent as `http_proxy`. */
export interface ExternalTarget {
  readonly service?: undefined;
  readonly endpoint: Endpoint;
  readonly authority: string;
  readonly path: string;
}

export const HOPS_HEADER = 'rollcall-hops';
const SERVICE_HOST = /^(.+)\.(?:localhost|rollcall\.internal)\.?(?::\d+)?$/i;
const ABSOLUTE_URL = /^http(s?):\/\/([^/?#@]+)([/?].*)?$/i;

/** Returns the service that HOST or HOST:PORT names, if any. */
export function parseServiceHost(authority: string): string | undefined {
  return SERVICE_HOST.exec(authority)?.[1]?.toLowerCase();
}

/**
 * Returns the target of a request. `fixedService` is the service of the fixed port on which it
 * arrived, if any. Such a port accepts `allowedHosts` besides local names.
 *
 * @throws {ProxyError} if the request must be rejected.
 */
export function parseTarget(
  url: string,
  headers: IncomingHttpHeaders,
  fixedService: string | undefined,
  allowedHosts: readonly string[],
): ServiceTarget | ExternalTarget {
  let authority = headers.host ?? '';
  let path = url;
  if (!url.startsWith('/') && url !== '*') {
    const target = parseAbsoluteUrl(url);
    ({ authority, path } = target);
    if (fixedService === undefined && parseServiceHost(authority) === undefined) return target;
  }
  const service = fixedService ?? parseServiceHost(authority);
  // Any other name may belong to a website that resolves it to this host (DNS rebinding).
  if (fixedService !== undefined && !isAllowedHost(authority, allowedHosts))
    throw new ProxyError(
      'unknown_host',
      `the host "${authority}" is not allowed on this port: add its name to the agent's --allowed-hosts, or use localhost or an IP address`,
    );
  if (service === undefined)
    throw new ProxyError(
      'unknown_host',
      `the host "${authority}" does not name a service: use SERVICE.localhost or SERVICE.rollcall.internal`,
    );
  // Reading a service's allowed origins takes a subscription and a file in the disk cache, which a
  // website must not cause. It cannot set this header without a preflight request.
  if (fixedService === undefined && headers['x-forwarded-host'] === undefined)
    checkOrigin(headers, []);
  return { service, authority, path, hops: countHops(headers, service) };
}

function parseAbsoluteUrl(url: string): ExternalTarget {
  const [, secure, authority = '', rest = ''] = ABSOLUTE_URL.exec(url) ?? [];
  const isSecure = Boolean(secure);
  const address = parseAuthority(authority, isSecure ? 443 : 80);
  if (address === undefined)
    throw new ProxyError('bad_request', `"${url}" is not a path or an http URL without a user`);
  const path = rest.startsWith('/') ? rest : `/${rest}`;
  return { endpoint: { ...address, isSecure, isExternal: true }, authority, path };
}

function parseAuthority(authority: string, defaultPort = 80) {
  return parseHostPort(authority) ?? parseHostPort(`${authority}:${defaultPort}`);
}

function isAllowedHost(authority: string, allowedHosts: readonly string[]): boolean {
  const host = parseAuthority(authority)?.host.toLowerCase() ?? '';
  if (allowedHosts.includes(host)) return true;
  return isIP(host) !== 0 || isLoopback(host) || parseServiceHost(host) !== undefined;
}

/**
 * Rejects the requests that a browser sends for a website, which could otherwise call every service.
 * Images and links have no Origin header, but are marked as cross-site. They may lead to an allowed site.
 */
export function checkOrigin(headers: IncomingHttpHeaders, allowedOrigins: readonly string[]): void {
  const { origin, 'sec-fetch-site': site, 'x-forwarded-host': host = headers.host } = headers;
  if (origin === undefined ? site !== 'cross-site' : isLocalOrigin(origin)) return;
  const origins = origin === undefined ? [`https://${host}`, `http://${host}`] : [origin];
  if (allowedOrigins.some((allowed) => allowed === '*' || origins.includes(allowed))) return;
  throw new ProxyError(
    'foreign_origin',
    `browser requests from ${origin ?? 'another site'} are not allowed: add the site to the service's setting proxy.allowedOrigins, and let the gateway send X-Forwarded-Host`,
  );
}

function isLocalOrigin(origin: string): boolean {
  const host = parseAuthority(ABSOLUTE_URL.exec(origin)?.[2] ?? '')?.host ?? '';
  return isLoopback(host) || parseServiceHost(host) !== undefined;
}

function countHops(headers: IncomingHttpHeaders, service: string): number {
  const value = headers[HOPS_HEADER];
  if (value === undefined) return 1;
  if (!/^\d+$/.test(String(value)))
    throw new ProxyError('bad_request', `the ${HOPS_HEADER} header "${value}" is not a number`);
  if (Number(value) < HOPS_MAX) return Number(value) + 1;
  throw new ProxyError(
    'loop',
    `a request for ${service} has passed through an agent ${value} times: check whether an instance forwards it back to the proxy`,
  );
}
