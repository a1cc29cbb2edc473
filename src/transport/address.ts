/** HOST:PORT texts. Their names are resolved anew for every dial. */

import { lookup, Resolver } from 'node:dns/promises';
import { isIP } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { formatHostPort, type HostPort, parseHostPort } from '../lib/net/address.js';
import { RollcallError } from '../model/errors.js';
import { NAME_ADDRESSES_MAX } from '../model/limits.js';

/** The same place with an IP literal for a host. Throws RollcallError UNAVAILABLE. */
export async function resolveHostPort(text: string): Promise<HostPort> {
  const [first] = await resolvePlaces(text);
  return first!;
}

/** All places that it stands for, one at least: members may share a name. Throws RollcallError UNAVAILABLE. */
export async function resolvePlaces(text: string): Promise<readonly HostPort[]> {
  const parsed = parseHostPort(text);
  if (parsed === undefined) throw new RollcallError('INVALID_ARGUMENT', `not HOST:PORT: ${text}`);
  const { host: name, port } = parsed;
  if (isIP(name) !== 0) return [parsed];
  if (name === 'localhost') return [{ host: '127.0.0.1', port }];
  const addresses = await addressesOf(name).catch((cause) => {
    throw new RollcallError('UNAVAILABLE', `cannot resolve ${name}`, { cause });
  });
  return addresses.map((host) => ({ host, port }));
}

/** A target that grpc-js takes as it is, without resolving anything. */
export function grpcTarget(place: HostPort): string {
  return `${isIP(place.host) === 6 ? 'ipv6' : 'ipv4'}:${formatHostPort(place.host, place.port)}`;
}

type Addresses = readonly string[];

export interface NameSources {
  /** undefined: they do not know it, or do not answer. */
  readonly servers: (name: string) => Promise<Addresses | undefined>;
  /** Rejects with what the system says. */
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
 * Addresses of a host's name. Name servers are asked with sockets of their own, not in the thread pool that the disk
 * uses. The system's own lookup comes second: it knows /etc/hosts and search domains.
 *
 * One at least. Rejects when nobody knows the name.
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

/** A name server that starts again leaves the system's lookup waiting for 20 s, long after it answers others. */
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
