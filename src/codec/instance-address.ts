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
    return `address: a host name has ${HOST_LENGTH_MAX} characters at most, not ${address.length}`;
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
  if (host === '') return 'it is empty; leave it out to have one chosen';
  if (host.includes('://')) return 'write the host alone; the protocol is a field of its own';
  const [, inBrackets] = /^\[(.*)\](?::\d+)?$/.exec(host) ?? [];
  if (inBrackets !== undefined) return `write an IPv6 address without brackets: ${inBrackets}`;
  if (host.includes('%')) return 'a zone means nothing to others; write an address without one';
  const [, before] = /^([^:]+):\d+$/.exec(host) ?? [];
  if (before !== undefined)
    return `write the host alone: ${before}; the port is a field of its own`;
  if (NOT_IN_HOST.test(host)) return 'write a host name, or an IP address';
  // URL parsers treat a host whose last label is numeric as an IPv4 address, regardless of the
  // other labels.
  return /(^|\.)(\d+|0x[0-9a-f]*)\.?$/i.test(host) ? 'it is no IPv4 address' : undefined;
}

function ipProblem(ip: IpAddress): string | undefined {
  if (isWildcard(ip)) return 'it stands for every address of a machine; write one of them';
  if (isLinkLocal(ip)) return 'it is of one link and needs a zone; write an address without one';
  return undefined;
}

export function protocolProblem(protocol: string): string | undefined {
  if (PROTOCOL.test(protocol)) return undefined;
  if (protocol === '') return 'protocol: it is empty; leave it out for http';
  return `protocol "${protocol.toWellFormed()}": write its name alone, as in http`;
}

export function basePathProblem(basePath: string): string | undefined {
  if (!NOT_IN_PATH.test(basePath)) return undefined;
  return `base path "${basePath.toWellFormed()}": write a path alone, as in /api`;
}
