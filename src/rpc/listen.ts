/** Listening for connections: on every address that a name stands for, at one port. */

import { lookup } from 'node:dns/promises';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { formatHostPort, parseHostPort } from '../lib/net/address.js';
import { CONNECTIONS_WAITING_MAX } from '../model/limits.js';

export interface Listening {
  /** HOST:PORT that it listens on. */
  readonly address: string;
  /** Lets nobody in any more; who is in stays. */
  close(): void;
}

/** One address of several is enough. Rejects with the code of the system when there is none. */
export async function listenOnAll(
  address: string,
  accept: (socket: Socket) => void,
): Promise<Listening> {
  const { host, port: wanted } = parseHostPort(address)!;
  const listeners: Server[] = [];
  let port = wanted;
  let failure: unknown;
  for (const found of await lookup(host, { all: true })) {
    try {
      const listener = await listen({ host: found.address, port }, accept);
      listeners.push(listener);
      port = (listener.address() as AddressInfo).port;
    } catch (error) {
      failure = error;
    }
  }
  if (listeners.length === 0) throw listenError(failure as Error, address);
  return {
    address: formatHostPort(host, port),
    close: () => {
      for (const listener of listeners) listener.close();
    },
  };
}

function listen(
  at: { readonly host: string; readonly port: number },
  accept: (socket: Socket) => void,
): Promise<Server> {
  return new Promise((resolve, reject) => {
    const listener = createServer({ noDelay: true }, accept);
    listener.once('error', reject);
    listener.listen({ ...at, backlog: CONNECTIONS_WAITING_MAX }, () => {
      listener.off('error', reject);
      // Out of descriptors, for one: who waits is let in later.
      listener.on('error', () => {});
      resolve(listener);
    });
  });
}

/** Callers look at the code. */
function listenError(cause: Error & { readonly code?: unknown }, address: string): Error {
  const error = new Error(`cannot listen on ${address}: ${cause.message}`, { cause });
  return Object.assign(error, { code: cause.code });
}
