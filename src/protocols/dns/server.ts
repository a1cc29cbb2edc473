/**
 * The DNS server. It resolves service names over UDP and TCP on the same port, and owns the
 * sockets.
 */
import { createSocket, type Socket as PacketSocket, type RemoteInfo } from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { parseHostPort, plainAddress } from '../../lib/net/address.js';
import { DNS_IDLE_MS_MAX } from '../../model/limits.js';
import type { DoorContext, OpenDoor } from '../../server/protocol.js';
import { portsOf } from '../environment.js';
import { listenForClients } from '../listener.js';
import { Unread } from '../slow-clients.js';
import type { Asker } from './client-limiter.js';
import { DnsDoor } from './handler.js';
import { HEADER_BYTES, MESSAGE_BYTES_MAX } from './wire/codes.js';

export async function openDnsDoor(context: DoorContext): Promise<OpenDoor> {
  const door = new DnsDoor({ ...context, ports: portsOf(context.time) });
  const unread = new Unread(context.service.connections.unread, context.time);
  const listening = await listenForClients(context, {
    name: 'dns',
    isPlain: true,
    welcome: ({ socket, problem, keep }) => {
      const address = plainAddress(socket.remoteAddress ?? '');
      // DNS has no way to report an error before a query arrives, so just close the connection.
      if (problem !== undefined || !door.askers.isWelcome(address)) return void socket.destroy();
      keep([`ip:${address}`]);
      void converse(door, { socket, address }, unread);
    },
  });
  const packets = await listenForPackets(door, listening.address).catch((error: unknown) => {
    listening.close();
    door.close();
    throw error;
  });
  return {
    address: listening.address,
    close: async () => {
      for (const socket of packets) socket.close();
      listening.close();
      door.close();
    },
  };
}

/**
 * The size of the UDP receive buffer, which holds a few thousand queries while the member is busy.
 */
const WAITING_BYTES = 1024 * 1024;

/**
 * Binds a UDP socket on every address of the host. Rejects with the system error if any bind fails.
 */
async function listenForPackets(door: DnsDoor, at: string): Promise<readonly PacketSocket[]> {
  const { host, port } = parseHostPort(at)!;
  const sockets: PacketSocket[] = [];
  try {
    for (const { address, family } of await lookup(host, { all: true }))
      sockets.push(await listen(door, { address, port, family }));
    return sockets;
  } catch (error) {
    for (const socket of sockets) socket.close();
    throw error;
  }
}

interface At {
  readonly address: string;
  readonly port: number;
  readonly family: number;
}

function listen(door: DnsDoor, { address, port, family }: At): Promise<PacketSocket> {
  const socket = createSocket({
    type: family === 4 ? 'udp4' : 'udp6',
    recvBufferSize: WAITING_BYTES,
    // Responses always go to an IP address, so skip name resolution.
    lookup: (host, _, found) => found(null, host, family),
  });
  socket.on('message', (message, from) => receive(door, socket, message, from));
  return new Promise((resolve, reject) => {
    socket.once('error', reject);
    socket.bind({ address, port }, () => {
      socket.off('error', reject);
      // Ignore send errors: the client retries its query.
      socket.on('error', () => {});
      resolve(socket);
    });
  });
}

function receive(door: DnsDoor, socket: PacketSocket, message: Buffer, from: RemoteInfo): void {
  const asker = door.askers.receive(plainAddress(from.address), door.ports.nowMs());
  if (asker === 'silent') return door.ignore();
  const answer = asker === 'refused' ? door.refuse(message) : door.answer({ message, asker });
  if (answer instanceof Promise) void answer.then((late) => send(socket, late, from));
  else if (answer !== undefined) send(socket, answer, from);
}

/**
 * Sends a UDP response. Without a completion callback, Node.js sends it immediately. Errors are
 * ignored because the socket may have been closed in the meantime.
 */
function send(socket: PacketSocket, answer: Buffer, { port, address }: RemoteInfo): void {
  try {
    socket.send(answer, port, address);
  } catch {}
}

/** Maximum size of a query over TCP: enough for a name and any additional records. */
const QUESTION_BYTES_MAX = 4_096;
/** Number of queries that one connection handles before it yields to the event loop. */
const AT_ONCE_MAX = 64;
/** How long a rate-limited TCP client waits before admission is retried. */
const PAUSE_MS = 100;

interface Conversation {
  readonly socket: Socket;
  readonly address: string;
}

/** Handles queries on a TCP connection until it closes. Never rejects. */
async function converse(
  door: DnsDoor,
  { socket, address }: Conversation,
  unread: Unread,
): Promise<void> {
  socket.setTimeout(DNS_IDLE_MS_MAX, () => socket.destroy());
  try {
    let answered = 0;
    for await (const message of questionsOf(socket)) {
      const asker = await received(door, address);
      const answer = await door.answer({ message, asker, bytesMax: MESSAGE_BYTES_MAX });
      if (answer !== undefined) await write(socket, answer, unread);
      answered += 1;
      if (answered % AT_ONCE_MAX === 0)
        await new Promise<void>((resolve) => door.ports.defer(resolve));
    }
    socket.end();
  } catch {
    // The client aborted the connection or sent an invalid query.
    socket.destroy();
  }
}

/**
 * Waits until the rate limiter admits the query. The socket is not read meanwhile, which applies
 * backpressure.
 */
async function received(door: DnsDoor, address: string): Promise<Asker> {
  for (;;) {
    const asker = door.askers.receive(address, door.ports.nowMs());
    if (typeof asker !== 'string') return asker;
    await new Promise<void>((resolve) => door.ports.after(PAUSE_MS, resolve));
  }
}

async function* questionsOf(socket: Socket): AsyncIterable<Buffer> {
  let rest: Buffer = Buffer.alloc(0);
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    rest = rest.length === 0 ? chunk : Buffer.concat([rest, chunk]);
    while (rest.length >= 2) {
      const length = rest.readUInt16BE(0);
      if (length < HEADER_BYTES || length > QUESTION_BYTES_MAX) throw new Error('invalid DNS query length');
      if (rest.length < 2 + length) break;
      yield rest.subarray(2, 2 + length);
      rest = rest.subarray(2 + length);
    }
  }
}

async function write(socket: Socket, answer: Buffer, unread: Unread): Promise<void> {
  const length = Buffer.allocUnsafe(2);
  length.writeUInt16BE(answer.length);
  if (socket.write(Buffer.concat([length, answer]))) return;
  unread.wait(socket);
  await Promise.race([once(socket, 'drain'), once(socket, 'close')]);
  unread.taken(socket);
}
