/**
 * The ZooKeeper server. It serves unmodified ZooKeeper clients from the same service as all other
 * protocols, and only translates. It owns the listener and the sockets.
 */

import type { Socket } from 'node:net';
import { formatHostPort, plainAddress } from '../../lib/net/address.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import { portsOf } from '../environment.js';
import { type Client, listenForClients } from '../listener.js';
import { Unread } from '../slow-clients.js';
import type { Wire } from './connection.js';
import { ZooKeeperDoor } from './connection-factory.js';

/** How long a closing socket stays open, so that written data can reach the client. */
const LINGER_MS = 1_000;

export async function openZooKeeperDoor(context: DoorContext): Promise<OpenDoor> {
  const door = new ZooKeeperDoor({ ...context, ports: portsOf(context.time) });
  const unread = new Unread(context.service.connections.unread, context.time);
  const listening = await listenForClients(context, {
    name: 'zookeeper',
    // ZooKeeper clients cannot parse an error before they have a session, so the reason is only
    // logged.
    welcome: (guest) => {
      if (guest.problem === undefined) open(door, guest, unread);
      else guest.socket.destroy();
    },
  });
  door.begin();
  return {
    address: listening.address,
    close: async () => {
      listening.close();
      door.close();
    },
  };
}

function open(door: ZooKeeperDoor, { socket, proven, keep }: Client, unread: Unread): void {
  const connection = door.open({ ...wireOf(socket, unread), proven, keep });
  // Monitoring tools half-close after sending a four-letter word and then read the response, as in
  // `echo mntr | nc HOST 2181`.
  socket.allowHalfOpen = true;
  socket.on('end', () => {
    if (!connection.owesAnswer) socket.end();
  });
  socket.on('data', (chunk) => connection.receive(chunk));
  socket.on('drain', () => {
    unread.taken(socket);
    connection.drained();
  });
  // Ignore the error: the 'close' event follows.
  socket.on('error', () => {});
  socket.once('close', () => {
    unread.taken(socket);
    connection.closed();
  });
  socket.resume();
}

function wireOf(socket: Socket, unread: Unread): Omit<Wire, 'proven' | 'keep'> {
  const address = plainAddress(socket.remoteAddress ?? '');
  return {
    address,
    peer: formatHostPort(address, socket.remotePort ?? 0),
    localPort: socket.localPort ?? 0,
    write: (bytes) => {
      if (!socket.write(bytes) && !socket.destroyed) unread.wait(socket);
    },
    unsentBytes: () => unread.of(socket),
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    end: () => end(socket),
  };
}

/**
 * Closes the socket, discarding any further input. Unread input would cause a TCP reset that cuts
 * off the last response.
 */
function end(socket: Socket): void {
  socket.end();
  socket.removeAllListeners('data');
  socket.resume();
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once('close', () => clearTimeout(timer));
}
