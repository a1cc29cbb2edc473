/** Name resolution for HOST:PORT addresses. Host names are resolved again on every dial. */

import { lookup, Resolver } from 'node:dns/promises';
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type HostPort, parseHostPort } from '../../common/lib/net/address.js';
import { RollcallError } from '../../common/model/errors.js';
import { NAME_ADDRESSES_MAX } from './limits.js';

/**
 * Resolves HOST:PORT to its first IP address and port. Throws RollcallError UNAVAILABLE if the name
 * does not resolve.
 */
export async function resolveHostPort(text: string): Promise<HostPort> {
  const [firstAddress] = await resolveAllHostPorts(text);
  return firstAddress!;
}

/**
 * Resolves HOST:PORT to all of its addresses (at least one), because several members may share a
 * DNS name. Throws RollcallError UNAVAILABLE if the name does not resolve.
 */
export async function resolveAllHostPorts(text: string): Promise<readonly HostPort[]> {
  const hostPort = parseHostPort(text);
  if (hostPort === undefined)
    throw new RollcallError('INVALID_ARGUMENT', `invalid address ${text}: expected HOST:PORT`);
  const { host: name, port } = hostPort;
  if (isIP(name) !== 0) return [hostPort];
  if (name === 'localhost') return [{ host: '127.0.0.1', port }];
  const addresses = await resolveHostName(name).catch((cause) => {
    throw new RollcallError('UNAVAILABLE', `cannot resolve ${name}`, { cause });
  });
  return addresses.map((host) => ({ host, port }));
}

type Addresses = readonly string[];

export interface NameResolvers {
  /**
   * Queries the DNS servers directly. Returns undefined if the name is unknown or they do not
   * respond.
   */
  readonly queryDns: (name: string) => Promise<Addresses | undefined>;
  /** Uses the operating system's resolver, and rejects with its error. */
  readonly systemLookup: (name: string) => Promise<Addresses>;
}

const DNS_TIMEOUT_MS = 500;

const DEFAULT_RESOLVERS: NameResolvers = {
  async queryDns(name) {
    const resolver = new Resolver({ timeout: DNS_TIMEOUT_MS, tries: 1 });
    const results = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    for (const result of results) {
      if (result.status === 'fulfilled' && result.value.length > 0)
        return result.value.slice(0, NAME_ADDRESSES_MAX);
    }
    return undefined;
  },
  systemLookup: async (name) => [(await lookup(name)).address],
};

/**
 * Resolves a host name to at least one address, or rejects if the name is unknown. DNS servers are
 * queried directly first, which avoids the thread pool shared with disk I/O. The system resolver is
 * the fallback, because it also handles /etc/hosts and search domains.
 */
export async function resolveHostName(
  name: string,
  resolvers = DEFAULT_RESOLVERS,
): Promise<Addresses> {
  const dnsAddresses = await resolvers.queryDns(name);
  if (dnsAddresses !== undefined) return dnsAddresses;
  let isSettled = false;
  const systemResult = resolvers.systemLookup(name).finally(() => {
    isSettled = true;
  });
  return Promise.race([
    systemResult,
    retryDnsQuery(name, resolvers, () => isSettled).then(
      (retriedAddresses) => retriedAddresses ?? systemResult,
    ),
  ]);
}

/**
 * Retries the direct DNS query while the system lookup is pending. After a DNS server restart, the
 * system lookup can hang for 20 s although the server already responds.
 */
async function retryDnsQuery(
  name: string,
  { queryDns }: NameResolvers,
  isSettled: () => boolean,
): Promise<Addresses | undefined> {
  let dnsAddresses: Addresses | undefined;
  while (dnsAddresses === undefined) {
    await sleep(DNS_TIMEOUT_MS, undefined, { ref: false });
    if (isSettled()) return undefined;
    dnsAddresses = await queryDns(name);
  }
  return dnsAddresses;
}
