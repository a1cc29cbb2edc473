/**
 * The ZooKeeper server. It serves unmodified ZooKeeper clients from the same service as all other
 * protocols, and only translates. It owns the listener and the sockets.
 */

import type { Socket } from 'node:net';
import { quotaKey } from '../../common/admission/fair-share.js';
import { formatHostPort, unmapIpv4 } from '../../common/lib/net/address.js';
import type { ProtocolContext, ProtocolServer } from '../api/protocol-adapter.js';
import { type Client, listenForClients } from '../client-listener.js';
import { createEnvironment } from '../environment.js';
import { SlowClientMonitor } from '../slow-clients.js';
import type { ZooKeeperTransport } from './connection.js';
import { ZooKeeperConnectionFactory } from './connection-factory.js';
import { SocketWriter, type SocketWriterDeps } from './socket-writer.js';

/** How long a closing socket stays open, so that written data can reach the client. */
const LINGER_MS = 1_000;

export async function startZooKeeperServer(context: ProtocolContext): Promise<ProtocolServer> {
  const factory = new ZooKeeperConnectionFactory({
    ...context,
    deps: createEnvironment(context.time),
  });
  const { time } = context;
  const memberBudget = context.service.connections.sendBufferBudget;
  const writerDeps = { memberBudget, time, slowClients: new SlowClientMonitor(memberBudget, time) };
  const listener = await listenForClients(context, {
    name: 'zookeeper',
    // Close a rejected connection without a response, because ZooKeeper clients cannot parse an
    // error before they have a session.
    onConnection: (client) => {
      if (client.error === undefined) attachSocket(factory, client, writerDeps);
      else client.socket.destroy();
    },
  });
  factory.start();
  return {
    address: listener.address,
    close: async () => {
      listener.close();
      factory.close();
    },
  };
}

function attachSocket(
  factory: ZooKeeperConnectionFactory,
  { socket, authenticatedIdentities, keep }: Client,
  writerDeps: SocketWriterDeps,
): void {
  const writer = new SocketWriter(socket, writerDeps, () => connection.drained());
  const connection = factory.open({
    ...createTransport(socket, writer),
    authenticatedIdentities,
    keep: (identities) => {
      writer.budget.assignQuotaKey(quotaKey(identities));
      return keep(identities);
    },
  });
  // Monitoring tools half-close after sending a four-letter word and then read the response, as in
  // `echo mntr | nc HOST 2181`.
  socket.allowHalfOpen = true;
  socket.on('end', () => {
    if (!connection.hasPendingFourLetterResponse) writer.end();
  });
  socket.on('data', (chunk: Buffer) => connection.receive(chunk));
  // Ignore socket errors, because the 'close' event that follows cleans up the connection.
  socket.on('error', () => {});
  socket.once('close', () => connection.closed());
  socket.resume();
}

function createTransport(
  socket: Socket,
  writer: SocketWriter,
): Omit<ZooKeeperTransport, 'authenticatedIdentities' | 'keep'> {
  const address = unmapIpv4(socket.remoteAddress ?? '');
  return {
    address,
    peer: formatHostPort(address, socket.remotePort ?? 0),
    localPort: socket.localPort ?? 0,
    isEncrypted: 'encrypted' in socket,
    write: (bytes) => writer.write(bytes),
    unsentBytes: (measureNext) => writer.unsentBytes(measureNext),
    pause: () => void socket.pause(),
    resume: () => void socket.resume(),
    end: () => closeGracefully(socket, writer),
  };
}

/**
 * Closes the socket, discarding any further input. Unread input would cause a TCP reset that cuts
 * off the last response.
 */
function closeGracefully(socket: Socket, writer: SocketWriter): void {
  writer.end();
  socket.removeAllListeners('data');
  socket.resume();
  const timer = setTimeout(() => socket.destroy(), LINGER_MS);
  socket.once('close', () => clearTimeout(timer));
}
