/**
 * The shared client listener of the protocol adapters. Each connection is counted and measured, or
 * rejected if the member is at its connection limit. An unauthorized client keeps its slot only
 * until another connection needs it.
 */

import type { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { isLoopback, originOf } from '../lib/net/address.js';
import { overloaded, type RollcallError } from '../model/errors.js';
import { type Listening, listenOnAll } from '../rpc/listen.js';
import type { AdmittedConnection } from '../server/connection-limiter.js';
import type { DoorContext } from '../server/protocol.js';
import { Entrance, type EntranceTerms, type Guest } from './tls-mux.js';

export interface Client extends Guest {
  /**
   * Marks the client as authorized, which protects its connection from eviction. Returns false if
   * the client already has too many connections.
   */
  readonly keep: (identities: readonly string[]) => boolean;
}

export interface Doorkeeper extends Pick<EntranceTerms, 'protocols'> {
  /** The listener's name, used in metrics. */
  readonly name: string;
  /**
   * Set if the protocol's clients do not support TLS. They are served in plaintext regardless of
   * the member's TLS mode.
   */
  readonly isPlain?: boolean;
  readonly welcome: (client: Client) => void;
}

type ListenTerms = Pick<DoorContext, 'listen' | 'service' | 'metrics' | 'tls' | 'logger' | 'time'>;

/** Starts a client listener. Rejects with the system error if it cannot listen. */
export async function listenForClients(
  { listen, service, metrics, tls: ownTls, logger, time }: ListenTerms,
  { name, protocols, isPlain = false, welcome }: Doorkeeper,
): Promise<Listening> {
  const tls = isPlain ? undefined : ownTls;
  const { connections } = service;
  /**
   * Admitted connections by remote address and port, which are the same for a raw socket and its
   * TLS wrapper.
   */
  const open = new Map<string, AdmittedConnection>();
  const entrance = new Entrance({
    tls,
    logger,
    time,
    protocols,
    welcome: (guest) => {
      if (!isPlain && !(guest.socket instanceof TLSSocket)) metrics.plaintext(name, guest.socket);
      const connection = open.get(originOf(guest.socket));
      const keep: Client['keep'] = (identities) =>
        connection === undefined ||
        connections.keep(connection, identities, () => service.access.isOperator(identities));
      welcome({ ...guest, keep });
    },
  });
  const { address, close } = await listenOnAll(listen, (socket) => {
    const connection = connectionOf(socket);
    if (connections.admit(connection)) {
      const place = originOf(socket);
      open.set(place, connection);
      socket.once('close', () => {
        connections.closed(connection);
        if (open.get(place) === connection) open.delete(place);
      });
      entrance.take(socket);
      // With TLS enabled, just close the socket: sending an error would cost a handshake.
    } else if (tls !== undefined) socket.destroy();
    else welcome({ socket, proven: [], problem: full(), keep: () => false });
  });
  return {
    address,
    close: () => {
      entrance.close();
      close();
    },
  };
}

export function full(): RollcallError {
  return overloaded('this member has reached its connection limit: try another member');
}

export function connectionOf(socket: Socket): AdmittedConnection {
  return {
    host: socket.remoteAddress ?? '',
    traffic: () => ({ received: socket.bytesRead, sent: socket.bytesWritten }),
    giveWay: () => void socket.destroy(),
  };
}

/**
 * Returns whether the client is on this machine: its address is the socket's local address or any
 * loopback address.
 */
export function isFromThisMachine({
  remoteAddress,
  localAddress,
}: Partial<Record<'remoteAddress' | 'localAddress', string | undefined>>): boolean {
  if (remoteAddress === undefined) return false;
  return remoteAddress === localAddress || isLoopback(remoteAddress);
}
