/**
 * The policy for the probes of a member. A client chooses their targets and reads their output, so
 * they must not become a way into the member's network (SSRF).
 */
import { type CheckAllowlist, describeForbiddenAddress } from '../../../common/health/allowlist.js';
import type { ProbePolicy } from '../../../common/health/probes/probe-policy.js';
import { parseIp } from '../../../common/lib/net/address.js';

/** Resolves a host name to at least one IP address, or rejects. */
export type Lookup = (name: string) => Promise<readonly string[]>;

export class ForbiddenAddressError extends Error {
  constructor(address: string) {
    super(describeForbiddenAddress(address));
  }
}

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
      if (allowlist.isEmpty) throw new ForbiddenAddressError(host);
      const addresses = parseIp(host) === undefined ? await lookup(host) : [host];
      const address = addresses.find((candidate) => allowlist.has(candidate));
      if (address === undefined) throw new ForbiddenAddressError(addresses[0]!);
      return address;
    },
    mayQuote: (address) => ownerIp !== undefined && parseIp(address)?.join() === ownerIp,
  };
}
