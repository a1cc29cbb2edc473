/**
 * Queries the operating system for this host's addresses and its routes to other hosts. On Node.js,
 * no packets are sent to those hosts.
 */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { connect, isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopback, isWildcard, parseHostPort } from '../../../common/lib/net/address.js';

/** A network route from this host to a destination address. */
export interface LocalRoute {
  /** The local source address of the route. */
  readonly from: string;
  /** True if the destination is this host itself. */
  readonly isLocal: boolean;
}

export interface HostNetwork {
  /** Returns the addresses of this host's network interfaces, excluding loopback. */
  addresses(): readonly string[];
  /** Returns one route for each reachable address that the endpoint's host name resolves to. */
  findRoutesTo(endpoint: string): Promise<readonly LocalRoute[]>;
}

/**
 * Timeout for a DNS lookup. A slower lookup counts as failed, so that it does not delay
 * registration.
 */
const DNS_TIMEOUT_MS = 1_000;

const CONNECT_TIMEOUT_MS = 1_000;

export const systemHostNetwork: HostNetwork = {
  addresses: () =>
    Object.values(networkInterfaces())
      .flatMap((addresses) => addresses ?? [])
      .filter(({ internal }) => !internal)
      .map(({ address }) => address),
  async findRoutesTo(endpoint) {
    const { host, port } = parseHostPort(endpoint)!;
    const addresses = await resolveHost(host);
    const routes = addresses.map(async (destination) => {
      let from = await getSourceAddress(destination, port);
      // Deno does not connect UDP sockets in the kernel, so it reports the wildcard address.
      if (from !== undefined && isWildcard(from))
        from = await getTcpSourceAddress(destination, port);
      return from === undefined
        ? []
        : [{ from, isLocal: isLoopback(destination) || from === destination }];
    });
    return (await Promise.all(routes)).flat();
  },
};

async function resolveHost(host: string): Promise<readonly string[]> {
  if (isIP(host) !== 0) return [host];
  const timeoutController = new AbortController();
  const timeout = sleep(DNS_TIMEOUT_MS, [], { signal: timeoutController.signal }).catch(() => []);
  const records = await Promise.race([lookup(host, { all: true }).catch(() => []), timeout]);
  timeoutController.abort();
  return records.map(({ address }) => address);
}

/**
 * Returns the local source address for a destination by connecting a UDP socket, which sends no
 * packets.
 */
function getSourceAddress(address: string, port: number): Promise<string | undefined> {
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
  return new Promise<string | undefined>((resolve) => {
    socket.once('error', () => resolve(undefined));
    socket.connect(port, address, () => resolve(socket.address().address));
  }).finally(() => socket.close());
}

function getTcpSourceAddress(host: string, port: number): Promise<string | undefined> {
  const socket = connect({ host, port, timeout: CONNECT_TIMEOUT_MS });
  return new Promise<string | undefined>((resolve) => {
    socket.on('error', () => resolve(undefined)).once('timeout', () => resolve(undefined));
    socket.once('connect', () => resolve(socket.localAddress));
  }).finally(() => socket.destroy());
}
