/** TCP listener that binds one port on every address that a host name resolves to. */

import { lookup } from 'node:dns/promises';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { formatHostPort, parseHostPort } from '../lib/net/address.js';
import { LISTEN_BACKLOG } from '../model/limits.js';

export interface BoundListener {
  /** The bound address, as HOST:PORT. */
  readonly address: string;
  /** Stops accepting connections. Established connections stay open. */
  close(): void;
}

/**
 * Listens on every address that the host resolves to. Succeeds if at least one can be bound;
 * otherwise rejects with the system error code. An inherited socket takes precedence.
 */
export async function listenOnAll(
  address: string,
  accept: (socket: Socket) => void,
  inheritedSockets?: { claim(address: string, onSocket: typeof accept): BoundListener | undefined },
): Promise<BoundListener> {
  const inherited = inheritedSockets?.claim(address, accept);
  if (inherited !== undefined) return inherited;
  const { host, port: requestedPort } = parseHostPort(address)!;
  const listeners: Server[] = [];
  let port = requestedPort;
  let lastError: unknown;
  for (const resolvedAddress of await lookup(host, { all: true })) {
    try {
      const listener = await listen({ host: resolvedAddress.address, port }, accept);
      listeners.push(listener);
      port = (listener.address() as AddressInfo).port;
    } catch (error) {
      lastError = error;
    }
  }
  if (listeners.length === 0) throw toListenError(lastError as Error, address);
  return {
    address: formatHostPort(host, port),
    close: () => {
      for (const listener of listeners) listener.close();
    },
  };
}

function listen(
  bindAddress: { readonly host: string; readonly port: number },
  accept: (socket: Socket) => void,
): Promise<Server> {
  return new Promise((resolve, reject) => {
    const listener = createServer({ noDelay: true }, accept);
    listener.once('error', reject);
    listener.listen({ ...bindAddress, backlog: LISTEN_BACKLOG }, () => {
      listener.off('error', reject);
      // Ignore accept errors, such as running out of file descriptors. Pending connections are
      // accepted later.
      listener.on('error', () => {});
      resolve(listener);
    });
  });
}

/** Wraps a bind error and preserves its `code`, which callers inspect. */
function toListenError(cause: Error & { readonly code?: unknown }, address: string): Error {
  const error = new Error(`cannot listen on ${address}: ${cause.message}`, { cause });
  return Object.assign(error, { code: cause.code });
}
