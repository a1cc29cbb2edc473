/**
 * The policy for the probes of a member. A client chooses their targets and reads their output, so
 * they must not become a way into the member's network (SSRF).
 */
import { Resolver } from 'node:dns/promises';
import { type CheckAllowlist, describeForbiddenAddress } from '../../health/allowlist.js';
import type { ProbePolicy } from '../../health/probes/probe-policy.js';
import { parseIp } from '../../lib/net/address.js';

/** Resolves a host name to at least one IP address, or rejects. */
export type Lookup = (name: string) => Promise<readonly string[]>;

/**
 * `ownerHost` is the machine that the registration came from, and only its responses are quoted.
 * The instance's address proves nothing, because the client chooses it.
 */
export function createMemberPolicy(
  allowlist: CheckAllowlist,
  lookup: Lookup,
  ownerHost: string,
): ProbePolicy {
  const ownerIp = parseIp(ownerHost)?.join();
  return {
    async resolve(host) {
      if (allowlist.isEmpty) throw new Error(describeForbiddenAddress(host));
      const addresses = parseIp(host) === undefined ? await lookup(host) : [host];
      const address = addresses.find((candidate) => allowlist.has(candidate));
      if (address === undefined) throw new Error(describeForbiddenAddress(addresses[0]!));
      return address;
    },
    mayQuote: (address) => ownerIp !== undefined && parseIp(address)?.join() === ownerIp,
  };
}

/**
 * Returns a lookup that queries name servers directly, because the system resolver (getaddrinfo)
 * blocks the thread pool that also writes to disk.
 */
export function createDnsLookup(): Lookup {
  let resolver: Resolver | undefined;
  return async (name) => {
    // Name servers need not know this name (RFC 6761).
    if (name.toLowerCase() === 'localhost') return ['127.0.0.1', '::1'];
    resolver ??= new Resolver({ timeout: 1_000, tries: 2 });
    try {
      return await resolver.resolve4(name);
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code === 'ENODATA') return resolver.resolve6(name);
      if (code !== 'ECONNREFUSED') throw error;
      // The name server refused the connection, not the target.
      throw new Error(`the lookup of ${name} failed: no name server is reachable`);
    }
  };
}
