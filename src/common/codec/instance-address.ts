/**
 * Validates that an instance's address, protocol and base path form a URL that callers can use.
 * Each validator returns an error message with a hint, or undefined. No DNS lookups are made.
 */

import { type IpAddress, isLinkLocal, isWildcard, parseIp } from '../lib/net/address.js';
import type { InstanceSpec } from '../model/instance.js';

const PROTOCOL_PATTERN = /^[a-z][a-z0-9+.-]*$/i;
/** Characters that terminate the host in a URL or are forbidden in it. */
const INVALID_HOST_CHARACTER = /[\s\p{Cc}\p{Surrogate}#%/:<>?@[\\\]^|"`{}]/u;
const INVALID_PATH_CHARACTER = /[\s\p{Cc}\p{Surrogate}#?\\]/u;

/**
 * Returns an error message if callers could not connect to the resulting URL, otherwise undefined.
 */
export function validateInstanceUrl({
  address,
  protocol,
  basePath,
}: Pick<InstanceSpec, 'address' | 'protocol' | 'basePath'>): string | undefined {
  return validateAddress(address) ?? validateProtocol(protocol) ?? validateBasePath(basePath);
}

/** Maximum length of a DNS name. */
const HOST_LENGTH_MAX = 253;

export function validateAddress(address: string): string | undefined {
  if (address.length > HOST_LENGTH_MAX)
    return `address: a host name must have at most ${HOST_LENGTH_MAX} characters, got ${address.length}`;
  const hostError = validateHost(address);
  return hostError === undefined ? undefined : `address "${address.toWellFormed()}": ${hostError}`;
}

/**
 * Fast path for plain host names, which most addresses are. It matters because every catalog reader
 * validates each instance.
 */
const PLAIN_NAME = /^(?:[a-z\d-]+\.)*[a-z][a-z\d-]*$/i;

function validateHost(host: string): string | undefined {
  if (PLAIN_NAME.test(host)) return undefined;
  const ip = parseIp(host);
  if (ip !== undefined) return validateIp(ip);
  if (host === '') return 'must not be empty; omit it to detect the address automatically';
  if (host.includes('://')) return 'specify only the host; the protocol is a separate field';
  const [, bracketedHost] = /^\[(.*)\](?::\d+)?$/.exec(host) ?? [];
  if (bracketedHost !== undefined)
    return `specify an IPv6 address without brackets: ${bracketedHost}`;
  if (host.includes('%'))
    return 'an IPv6 zone id is only valid locally; specify an address without one';
  const [, hostWithoutPort] = /^([^:]+):\d+$/.exec(host) ?? [];
  if (hostWithoutPort !== undefined)
    return `specify only the host: ${hostWithoutPort}; the port is a separate field`;
  if (INVALID_HOST_CHARACTER.test(host)) return 'must be a host name or an IP address';
  // URL parsers treat a host whose last label is numeric as an IPv4 address, regardless of the
  // other labels.
  return /(^|\.)(\d+|0x[0-9a-f]*)\.?$/i.test(host) ? 'not a valid IPv4 address' : undefined;
}

function validateIp(ip: IpAddress): string | undefined {
  if (isWildcard(ip))
    return 'callers cannot connect to a wildcard address; specify one address of the machine';
  if (isLinkLocal(ip)) return 'a link-local address needs a zone id; specify a routable address';
  return undefined;
}

export function validateProtocol(protocol: string): string | undefined {
  if (PROTOCOL_PATTERN.test(protocol)) return undefined;
  if (protocol === '') return 'protocol: must not be empty; omit it to use http';
  return `protocol "${protocol.toWellFormed()}": specify only the scheme name, such as http`;
}

export function validateBasePath(basePath: string): string | undefined {
  if (!INVALID_PATH_CHARACTER.test(basePath)) return undefined;
  return `base path "${basePath.toWellFormed()}": specify only a path, such as /api`;
}
