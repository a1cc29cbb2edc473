/** Name resolution for HOST:PORT addresses. Host names are resolved again on every dial. */

import { lookup, Resolver } from 'node:dns/promises';
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatHostPort, type HostPort, parseHostPort } from '../lib/net/address.js';
import { RollcallError } from '../model/errors.js';
import { NAME_ADDRESSES_MAX } from '../model/limits.js';

/**
 * Resolves HOST:PORT to its first IP address and port. Throws RollcallError UNAVAILABLE if the name
 * does not resolve.
 */
export async function resolveHostPort(text: string): Promise<HostPort> {
  const [first] = await resolvePlaces(text);
  return first!;
}

/**
 * Resolves HOST:PORT to all of its addresses (at least one), because several members may share a
 * DNS name. Throws RollcallError UNAVAILABLE if the name does not resolve.
 */
export async function resolvePlaces(text: string): Promise<readonly HostPort[]> {
  const parsed = parseHostPort(text);
  if (parsed === undefined) throw new RollcallError('INVALID_ARGUMENT', `invalid address ${text}: expected HOST:PORT`);
  const { host: name, port } = parsed;
  if (isIP(name) !== 0) return [parsed];
  if (name === 'localhost') return [{ host: '127.0.0.1', port }];
  const addresses = await addressesOf(name).catch((cause) => {
    throw new RollcallError('UNAVAILABLE', `cannot resolve ${name}`, { cause });
  });
  return addresses.map((host) => ({ host, port }));
}

/** Formats a resolved address as a grpc-js target that needs no further name resolution. */
export function grpcTarget(place: HostPort): string {
  return `${isIP(place.host) === 6 ? 'ipv6' : 'ipv4'}:${formatHostPort(place.host, place.port)}`;
}

type Addresses = readonly string[];

export interface NameSources {
  /**
   * Queries the DNS servers directly. Returns undefined if the name is unknown or they do not
   * respond.
   */
  readonly servers: (name: string) => Promise<Addresses | undefined>;
  /** Uses the operating system's resolver, and rejects with its error. */
  readonly system: (name: string) => Promise<Addresses>;
}

const SERVERS_TIMEOUT_MS = 500;

const SOURCES: NameSources = {
  async servers(name) {
    const resolver = new Resolver({ timeout: SERVERS_TIMEOUT_MS, tries: 1 });
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    for (const answer of answers) {
      if (answer.status === 'fulfilled' && answer.value.length > 0)
        return answer.value.slice(0, NAME_ADDRESSES_MAX);
    }
    return undefined;
  },
  system: async (name) => [(await lookup(name)).address],
};

/**
 * Resolves a host name to at least one address, or rejects if the name is unknown. DNS servers are
 * queried directly first, which avoids the thread pool shared with disk I/O. The system resolver is
 * the fallback, because it also handles /etc/hosts and search domains.
 */
export async function addressesOf(name: string, sources = SOURCES): Promise<Addresses> {
  const found = await sources.servers(name);
  if (found !== undefined) return found;
  let isSettled = false;
  const known = sources.system(name).finally(() => {
    isSettled = true;
  });
  return Promise.race([known, askAgain(name, sources, () => isSettled).then((it) => it ?? known)]);
}

/**
 * Retries the direct DNS query while the system lookup is pending. After a DNS server restart, the
 * system lookup can hang for 20 s although the server already responds.
 */
async function askAgain(
  name: string,
  { servers }: NameSources,
  isSettled: () => boolean,
): Promise<Addresses | undefined> {
  let found: Addresses | undefined;
  while (found === undefined) {
    await sleep(SERVERS_TIMEOUT_MS, undefined, { ref: false });
    if (isSettled()) return undefined;
    found = await servers(name);
  }
  return found;
}
