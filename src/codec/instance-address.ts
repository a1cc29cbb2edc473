/**
 * Where a server on the roll is found: whether an address, a protocol and a base path make a URL that others
 * can use. Text in, a problem that says what to write instead, or nothing, out; no look-ups.
 */

import { type IpAddress, isLinkLocal, isWildcard, parseIp } from '../lib/net/address.js';
import type { InstanceSpec } from '../model/instance.js';

const PROTOCOL = /^[a-z][a-z0-9+.-]*$/i;
/** What ends a host in a URL, or none may hold. */
const NOT_IN_HOST = /[\s\p{Cc}\p{Surrogate}#%/:<>?@[\\\]^|"`{}]/u;
const NOT_IN_PATH = /[\s\p{Cc}\p{Surrogate}#?\\]/u;

/** Why callers would find nobody there; undefined: they can try. */
export function placeProblem({
  address,
  protocol,
  basePath,
}: Pick<InstanceSpec, 'address' | 'protocol' | 'basePath'>): string | undefined {
  return addressProblem(address) ?? protocolProblem(protocol) ?? basePathProblem(basePath);
}

/** Of a name in DNS. */
const HOST_LENGTH_MAX = 253;

export function addressProblem(address: string): string | undefined {
  if (address.length > HOST_LENGTH_MAX)
    return `address: a host name has ${HOST_LENGTH_MAX} characters at most, not ${address.length}`;
  const problem = hostProblem(address);
  return problem === undefined ? undefined : `address "${address.toWellFormed()}": ${problem}`;
}

/** Most addresses are such names. They pass at once, because every reader of the roll checks each instance. */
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
  // A URL takes it for IPv4, however the rest reads.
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
