/** Validates the target of a Consul check against the members' allowlist. */
import { type CheckAllowlist, describeForbiddenAddress } from '../../health/allowlist.js';
import { parseIp } from '../../lib/net/address.js';
import type { Probe } from './metadata.js';

type CheckTarget = Pick<Probe, 'http' | 'tcp'>;

/** Returns the check target as a URL, or undefined if it cannot be parsed. */
export function parseTargetUrl({ http, tcp }: CheckTarget): URL | undefined {
  const text = http ?? `tcp://${tcp}`;
  return URL.canParse(text) ? new URL(text) : undefined;
}

/** Returns the URL's host name, without the brackets around an IPv6 address. */
export function getHostname({ hostname }: URL): string {
  return hostname.replace(/^\[(.*)\]$/, '$1');
}

/**
 * Returns an error message if the check target is malformed or not allowed. Host names pass here;
 * their resolved address is checked against the allowlist on every probe.
 */
export function validateCheckTarget(
  target: CheckTarget,
  allowlist: CheckAllowlist,
): string | undefined {
  const targetText = target.http ?? target.tcp;
  const url = parseTargetUrl(target);
  if (url === undefined) return `"${targetText}" is not a valid check target`;
  if (target.http !== undefined && !/^https?:$/.test(url.protocol))
    return `HTTP must begin with http:// or https://, not "${targetText}"`;
  if (target.tcp !== undefined && url.port === '')
    return `TCP must be HOST:PORT, not "${targetText}"`;
  const host = getHostname(url);
  if (parseIp(host) === undefined || allowlist.has(host)) return undefined;
  return describeForbiddenAddress(host);
}
