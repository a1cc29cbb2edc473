/**
 * Queries the operating system for this host's addresses and its routes to other hosts. No packets
 * are sent to those hosts.
 */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopback, parseHostPort } from '../../../lib/net/address.js';

/** A network route from this host to a destination address. */
export interface Way {
  /** The local source address of the route. */
  readonly from: string;
  /** True if the destination is this host itself. */
  readonly isHere: boolean;
}

export interface Machine {
  /** Returns the addresses of this host's network interfaces, excluding loopback. */
  addresses(): readonly string[];
  /** Returns one route for each reachable address that the endpoint's host name resolves to. */
  waysTo(endpoint: string): Promise<readonly Way[]>;
}

/**
 * Timeout for a DNS lookup. A slower lookup counts as failed, so that it does not delay
 * registration.
 */
const NAME_MS_MAX = 1_000;

export const thisMachine: Machine = {
  addresses: () =>
    Object.values(networkInterfaces())
      .flatMap((addresses) => addresses ?? [])
      .filter(({ internal }) => !internal)
      .map(({ address }) => address),
  async waysTo(endpoint) {
    const { host, port } = parseHostPort(endpoint)!;
    const addresses = await addressesOf(host);
    const ways = addresses.map(async (to) => {
      const from = await sourceOf(to, port);
      return from === undefined ? [] : [{ from, isHere: isLoopback(to) || from === to }];
    });
    return (await Promise.all(ways)).flat();
  },
};

async function addressesOf(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];
  const over = new AbortController();
  const patience = sleep(NAME_MS_MAX, [], { signal: over.signal }).catch(() => []);
  const found = await Promise.race([lookup(host, { all: true }).catch(() => []), patience]);
  over.abort();
  return found.map(({ address }) => address);
}

/**
 * Returns the local source address for a destination by connecting a UDP socket, which sends no
 * packets.
 */
function sourceOf(address: string, port: number): Promise<string | undefined> {
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
  return new Promise<string | undefined>((resolve) => {
    socket.once('error', () => resolve(undefined));
    socket.connect(port, address, () => resolve(socket.address().address));
  }).finally(() => socket.close());
}
