/**
 * The ZooKeeper door: clients of ZooKeeper, unmodified, over the same service as everybody else. Translation
 * only. Owns its listener, its sockets and their end.
 */

import type { Socket } from 'node:net';
import { formatHostPort, plainAddress } from '../../lib/net/address.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import { portsOf } from '../environment.js';
import { type Client, listenForClients } from '../listener.js';
import { Unread } from '../slow-clients.js';
import type { Wire } from './connection.js';
import { ZooKeeperDoor } from './connection-factory.js';

/** For what was written to reach a client that is sent away. */
const LINGER_MS = 1_000;

export async function openZooKeeperDoor(context: DoorContext): Promise<OpenDoor> {
  const door = new ZooKeeperDoor({ ...context, ports: portsOf(context.time) });
  const unread = new Unread(context.service.connections.unread, context.time);
  const listening = await listenForClients(context, {
    name: 'zookeeper',
    // Its clients understand no reason that comes before their session; the log has it.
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
  // Monitors say their word, and that it was all, before they read the answer: `echo mntr | nc HOST 2181`.
  socket.allowHalfOpen = true;
  socket.on('end', () => {
    if (!connection.owesAnswer) socket.end();
  });
  socket.on('data', (chunk) => connection.receive(chunk));
  socket.on('drain', () => {
    unread.taken(socket);
    connection.drained();
  });
  // What broke it is of no interest: its end follows.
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

/** What the client still sends is read past: unread, it would cut off our last word. */
function end(socket: Socket): void {
  socket.end();
  socket.removeAllListeners('data');
  socket.resume();
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once('close', () => clearTimeout(timer));
}
