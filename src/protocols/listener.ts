/**
 * Where clients of a door come in. Each connection is counted and measured, or turned away when the member has as many as it
 * may. One whose client may do nothing here has a place until somebody else wants it.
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
  /** He may do something here: his connection does not give way to others any more. False: he has too many already. */
  readonly keep: (identities: readonly string[]) => boolean;
}

export interface Doorkeeper extends Pick<EntranceTerms, 'protocols'> {
  /** Of the door, for what is counted. */
  readonly name: string;
  /** Its clients know no TLS, and are served without it whatever the others have to do. */
  readonly isPlain?: boolean;
  readonly welcome: (client: Client) => void;
}

type ListenTerms = Pick<DoorContext, 'listen' | 'service' | 'metrics' | 'tls' | 'logger' | 'time'>;

/** Rejects with the code of the system when it cannot listen. */
export async function listenForClients(
  { listen, service, metrics, tls: ownTls, logger, time }: ListenTerms,
  { name, protocols, isPlain = false, welcome }: Doorkeeper,
): Promise<Listening> {
  const tls = isPlain ? undefined : ownTls;
  const { connections } = service;
  /** By the place that they come from, which is the same with TLS and without. */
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
      // To be understood by one that may expect TLS would cost a handshake.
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
  return overloaded('this member has reached its limit of connections: try another one');
}

export function connectionOf(socket: Socket): AdmittedConnection {
  return {
    host: socket.remoteAddress ?? '',
    traffic: () => ({ received: socket.bytesRead, sent: socket.bytesWritten }),
    giveWay: () => void socket.destroy(),
  };
}

/** Whoever comes from a loopback address does, whichever of them the member listens on. */
export function isFromThisMachine({
  remoteAddress,
  localAddress,
}: Partial<Record<'remoteAddress' | 'localAddress', string | undefined>>): boolean {
  if (remoteAddress === undefined) return false;
  return remoteAddress === localAddress || isLoopback(remoteAddress);
}
