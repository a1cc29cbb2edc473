/** What the operating system says of this machine's addresses, and of its way to others. Nothing is sent to them. */
import { createSocket } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import { setTimeout as sleep } from 'node:timers/promises';
import { isLoopback, parseHostPort } from '../../../lib/net/address.js';

/** The way from this machine to an address. */
export interface Way {
  /** The address of this machine at its beginning. */
  readonly from: string;
  /** It leads nowhere else. */
  readonly isHere: boolean;
}

export interface Machine {
  /** Of its interfaces, loopback excluded. */
  addresses(): readonly string[];
  /** One for each address that the name in HOST:PORT stands for and that can be reached. */
  waysTo(endpoint: string): Promise<readonly Way[]>;
}

/** A name that takes longer is looked up in vain: registering does not wait for it. */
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

/** A connected datagram socket knows its own address. */
function sourceOf(address: string, port: number): Promise<string | undefined> {
  const socket = createSocket(isIP(address) === 6 ? 'udp6' : 'udp4');
  return new Promise<string | undefined>((resolve) => {
    socket.once('error', () => resolve(undefined));
    socket.connect(port, address, () => resolve(socket.address().address));
  }).finally(() => socket.close());
}
