/**
 * Serves DNS queries over UDP. A response must come from the address that was queried (RFC 2181,
 * 4.1), but a wildcard socket sends from the address that the route prefers, and Node.js cannot
 * choose another. A wildcard is therefore served by one socket for each address, as in BIND.
 */
import {
  type BindOptions,
  createSocket,
  type Socket as PacketSocket,
  type RemoteInfo,
} from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { isIP } from 'node:net';
import { networkInterfaces } from 'node:os';
import type { Cancel } from '../../common/lib/environment.js';
import { isWildcard, parseHostPort, unmapIpv4 } from '../../common/lib/net/address.js';
import type { DnsHandler } from './handler.js';

/**
 * The size of the UDP receive buffer, which holds a few thousand queries while the member is busy.
 */
const RECEIVE_BUFFER_BYTES = 1024 * 1024;
/** How often the machine's addresses are listed, because a virtual IP can arrive at any time. */
const ADDRESS_SCAN_INTERVAL_MS = 1_000;

export class UdpListener {
  readonly #handler: DnsHandler;
  readonly #port: number;
  /** The sockets by their address. */
  readonly #sockets = new Map<string, PacketSocket>();
  #cancelScan: Cancel | undefined;
  #isClosed = false;

  /**
   * Binds every address of the host in `listenAddress`. Rejects with the system error if that fails.
   * An inherited IPv4 socket takes precedence.
   */
  static async open(
    handler: DnsHandler,
    listenAddress: string,
    inheritedFd?: number,
  ): Promise<UdpListener> {
    const { host, port } = parseHostPort(listenAddress)!;
    const listener = new UdpListener(handler, port);
    try {
      if (inheritedFd !== undefined)
        listener.#sockets.set(host, await listen(handler, { fd: inheritedFd, family: 4 }));
      else if (isWildcard(host)) await listener.#bindWildcard(host);
      else
        for (const { address } of await lookup(host, { all: true })) await listener.#bind(address);
      return listener;
    } catch (error) {
      listener.close();
      throw error;
    }
  }

  private constructor(handler: DnsHandler, port: number) {
    this.#handler = handler;
    this.#port = port;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelScan?.();
    this.#closeExcept(new Set());
  }

  async #bind(address: string): Promise<void> {
    if (this.#isClosed || this.#sockets.has(address)) return;
    const options = { address, port: this.#port, family: isIP(address) };
    const socket = await listen(this.#handler, options);
    if (this.#isClosed) socket.close();
    else this.#sockets.set(address, socket);
  }

  async #bindWildcard(wildcard: string): Promise<void> {
    const addresses = listAddresses(wildcard);
    // A sandbox may forbid the listing, and most machines have only one address.
    if (addresses === undefined) return this.#bind(wildcard);
    for (const address of addresses)
      await this.#bind(address).catch((error: NodeJS.ErrnoException) => {
        // A new IPv6 address is unavailable until duplicate address detection has ended.
        if (error.code !== 'EADDRNOTAVAIL') throw error;
      });
    this.#scheduleScan(wildcard);
  }

  #scheduleScan(wildcard: string): void {
    if (this.#isClosed) return;
    this.#cancelScan = this.#handler.deps.after(ADDRESS_SCAN_INTERVAL_MS, async () => {
      const addresses = listAddresses(wildcard) ?? new Set(this.#sockets.keys());
      this.#closeExcept(addresses);
      // The next scan retries an address that cannot be bound.
      await Promise.allSettled([...addresses].map((address) => this.#bind(address)));
      this.#scheduleScan(wildcard);
    });
  }

  #closeExcept(addresses: ReadonlySet<string>): void {
    for (const [address, socket] of this.#sockets) {
      if (addresses.has(address)) continue;
      socket.close();
      this.#sockets.delete(address);
    }
  }
}

/**
 * Returns the machine's addresses that a wildcard covers, or undefined if they cannot be listed.
 * `::` covers IPv4 too.
 */
function listAddresses(wildcard: string): ReadonlySet<string> | undefined {
  try {
    const addresses = Object.entries(networkInterfaces()).flatMap(([name, entries = []]) =>
      entries
        .filter(({ family }) => family === 'IPv4' || isIP(wildcard) === 6)
        .map(({ address, scopeid }) => {
          if (!scopeid) return address;
          return `${address}%${process.platform === 'win32' ? scopeid : name}`;
        }),
    );
    return new Set(addresses);
  } catch {
    return undefined;
  }
}

function listen(
  handler: DnsHandler,
  { family, ...bindOptions }: BindOptions & { readonly family: number },
): Promise<PacketSocket> {
  const socket = createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    recvBufferSize: RECEIVE_BUFFER_BYTES,
    // Responses always go to an IP address, so skip name resolution.
    lookup: (host, _, callback) => callback(null, host, family),
  });
  socket.on('message', (message, remoteInfo) => receive(handler, socket, message, remoteInfo));
  return new Promise((resolve, reject) => {
    const onError = (error: Error): void => {
      socket.close();
      reject(error);
    };
    socket.once('error', onError);
    socket.bind(bindOptions, () => {
      socket.off('error', onError);
      // Ignore send errors: the client retries its query.
      socket.on('error', () => {});
      resolve(socket);
    });
  });
}

function receive(
  handler: DnsHandler,
  socket: PacketSocket,
  message: Buffer,
  remoteInfo: RemoteInfo,
): void {
  const client = handler.clientLimiter.admit(unmapIpv4(remoteInfo.address), handler.deps.nowMs());
  if (client === 'silent') return handler.ignore();
  const response =
    client === 'refused' ? handler.refuse(message) : handler.handleQuery({ message, client });
  if (response instanceof Promise)
    void response.then((asyncResponse) => send(socket, asyncResponse, remoteInfo));
  else if (response !== undefined) send(socket, response, remoteInfo);
}

/**
 * Sends a UDP response. Without a completion callback, Node.js sends it immediately. Errors are
 * ignored because the socket may have been closed in the meantime.
 */
function send(socket: PacketSocket, response: Buffer, { port, address }: RemoteInfo): void {
  try {
    socket.send(response, port, address);
  } catch {}
}
