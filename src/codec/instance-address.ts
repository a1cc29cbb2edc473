/**
 * Validates that an instance's address, protocol and base path form a URL that callers can use.
 * Each validator returns an error message with a hint, or undefined. No DNS lookups are made.
 */

import { type IpAddress, isLinkLocal, isWildcard, parseIp } from '../lib/net/address.js';
import type { InstanceSpec } from '../model/instance.js';

const PROTOCOL = /^[a-z][a-z0-9+.-]*$/i;
/** Characters that terminate the host in a URL or are forbidden in it. */
const NOT_IN_HOST = /[\s\p{Cc}\p{Surrogate}#%/:<>?@[\\\]^|"`{}]/u;
const NOT_IN_PATH = /[\s\p{Cc}\p{Surrogate}#?\\]/u;

/**
 * Returns an error message if callers could not connect to the resulting URL, otherwise undefined.
 */
export function placeProblem({
  address,
  protocol,
  basePath,
}: Pick<InstanceSpec, 'address' | 'protocol' | 'basePath'>): string | undefined {
  return addressProblem(address) ?? protocolProblem(protocol) ?? basePathProblem(basePath);
}

/** Maximum length of a DNS name. */
const HOST_LENGTH_MAX = 253;

export function addressProblem(address: string): string | undefined {
  if (address.length > HOST_LENGTH_MAX)
    return `address: a host name must have at most ${HOST_LENGTH_MAX} characters, got ${address.length}`;
  const problem = hostProblem(address);
  return problem === undefined ? undefined : `address "${address.toWellFormed()}": ${problem}`;
}

/**
 * Fast path for plain host names, which most addresses are. It matters because every catalog reader
 * validates each instance.
 */
const PLAIN_NAME = /^(?:[a-z\d-]+\.)*[a-z][a-z\d-]*$/i;

function hostProblem(host: string): string | undefined {
  if (PLAIN_NAME.test(host)) return undefined;
  const ip = parseIp(host);
  if (ip !== undefined) return ipProblem(ip);
  if (host === '') return 'must not be empty; omit it to detect the address automatically';
  if (host.includes('://')) return 'specify only the host; the protocol is a separate field';
  const [, inBrackets] = /^\[(.*)\](?::\d+)?$/.exec(host) ?? [];
  if (inBrackets !== undefined) return `specify an IPv6 address without brackets: ${inBrackets}`;
  if (host.includes('%')) return 'an IPv6 zone id is only valid locally; specify an address without one';
  const [, before] = /^([^:]+):\d+$/.exec(host) ?? [];
  if (before !== undefined)
    return `specify only the host: ${before}; the port is a separate field`;
  if (NOT_IN_HOST.test(host)) return 'must be a host name or an IP address';
  // URL parsers treat a host whose last label is numeric as an IPv4 address, regardless of the
  // other labels.
  return /(^|\.)(\d+|0x[0-9a-f]*)\.?$/i.test(host) ? 'not a valid IPv4 address' : undefined;
}

function ipProblem(ip: IpAddress): string | undefined {
  if (isWildcard(ip)) return 'callers cannot connect to a wildcard address; specify one address of the machine';
  if (isLinkLocal(ip)) return 'a link-local address needs a zone id; specify a routable address';
  return undefined;
}

export function protocolProblem(protocol: string): string | undefined {
  if (PROTOCOL.test(protocol)) return undefined;
  if (protocol === '') return 'protocol: must not be empty; omit it to use http';
  return `protocol "${protocol.toWellFormed()}": specify only the scheme name, such as http`;
}

export function basePathProblem(basePath: string): string | undefined {
  if (!NOT_IN_PATH.test(basePath)) return undefined;
  return `base path "${basePath.toWellFormed()}": specify only a path, such as /api`;
}
