/** The X-Forwarded headers of a request, and the Location header of its response. */
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import {
  getOrigin,
  type HttpAddress,
  rewriteLocation,
} from '../../client/integrations/http/address.js';
import { isLoopback } from '../../common/lib/net/address.js';

export const FORWARDED_HEADERS = ['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto'];

/**
 * Only a client on this host is trusted to be a gateway. It is named by this host's address, because
 * the instance would take 127.0.0.1 for a client on its own host.
 */
export function getForwardedHeaders(
  { headers, socket }: IncomingMessage,
  authority: string,
  upstream: Socket,
): string[] {
  const isLocal = isLoopback(socket.remoteAddress ?? '');
  const client = (isLocal ? upstream.localAddress : socket.remoteAddress) ?? 'unknown';
  const [clients, host = authority, protocol = 'http'] = isLocal
    ? FORWARDED_HEADERS.map((name) => headers[name]?.toString())
    : [];
  const chain = clients === undefined ? client : `${clients}, ${client}`;
  return ['X-Forwarded-For', chain, 'X-Forwarded-Host', host, 'X-Forwarded-Proto', protocol];
}

/**
 * Rewrites a redirect that contains the instance's address, port, scheme or base path, none of which
 * the caller uses. `authority` is the caller's Host, and `path` is what the instance received.
 */
export function toCallerLocation(
  location: string,
  address: HttpAddress,
  { authority, path }: { readonly authority: string; readonly path: string },
): string {
  if (!URL.canParse(location))
    return address.base === '' ? location : rewriteLocation(location, address, path);
  const url = new URL(location);
  const instance = new URL(getOrigin(address));
  if (url.protocol !== instance.protocol) return location;
  const host = authority.toLowerCase();
  if (url.host === host && address.base === '' && !address.isSecure) return location;
  // nginx combines the name in Host with its own port.
  const hostnames = [instance.hostname, host.replace(/:\d+$/, '')];
  const isOwn =
    url.host === host || (url.port === instance.port && hostnames.includes(url.hostname));
  if (!isOwn) return location;
  return rewriteLocation(instance.origin + url.pathname + url.search + url.hash, address, path);
}
