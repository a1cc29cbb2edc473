/** Serves DNS queries on UDP sockets and TCP connections. */
import {
  type BindOptions,
  createSocket,
  type Socket as PacketSocket,
  type RemoteInfo,
} from 'node:dgram';
import { lookup } from 'node:dns/promises';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { parseHostPort, unmapIpv4 } from '../../common/lib/net/address.js';
import type { SlowClientMonitor } from '../slow-clients.js';
import type { DnsClient } from './client-limiter.js';
import type { DnsHandler } from './handler.js';
import { DNS_IDLE_MS_MAX } from './limits.js';
import { HEADER_BYTES, MESSAGE_BYTES_MAX } from './wire/codes.js';

/**
 * The size of the UDP receive buffer, which holds a few thousand queries while the member is busy.
 */
const RECEIVE_BUFFER_BYTES = 1024 * 1024;

/**
 * Binds a UDP socket on every address of the host. Rejects with the system error if any bind fails.
 * An inherited IPv4 socket takes precedence.
 */
export async function listenUdp(
  handler: DnsHandler,
  listenAddress: string,
  inheritedFd?: number,
): Promise<readonly PacketSocket[]> {
  if (inheritedFd !== undefined) return [await listen(handler, { fd: inheritedFd, family: 4 })];
  const { host, port } = parseHostPort(listenAddress)!;
  const sockets: PacketSocket[] = [];
  try {
    for (const { address, family } of await lookup(host, { all: true }))
      sockets.push(await listen(handler, { address, port, family }));
    return sockets;
  } catch (error) {
    for (const socket of sockets) socket.close();
    throw error;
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
    socket.once('error', reject);
    socket.bind(bindOptions, () => {
      socket.off('error', reject);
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

/** Maximum size of a query over TCP: enough for a name and any additional records. */
const QUERY_BYTES_MAX = 4_096;
/** Number of queries that one connection handles before it yields to the event loop. */
const QUERIES_PER_YIELD = 64;
/** How long a rate-limited TCP client waits before admission is retried. */
const THROTTLE_DELAY_MS = 100;

interface TcpConnection {
  readonly socket: Socket;
  readonly address: string;
}

/** Handles queries on a TCP connection until it closes. Never rejects. */
export async function serveTcpConnection(
  handler: DnsHandler,
  { socket, address }: TcpConnection,
  slowClients: SlowClientMonitor,
): Promise<void> {
  socket.setTimeout(DNS_IDLE_MS_MAX, () => socket.destroy());
  try {
    let queryCount = 0;
    for await (const message of readQueries(socket)) {
      const client = await waitForAdmission(handler, address);
      const response = await handler.handleQuery({ message, client, bytesMax: MESSAGE_BYTES_MAX });
      if (response !== undefined) await write(socket, response, slowClients);
      queryCount += 1;
      if (queryCount % QUERIES_PER_YIELD === 0)
        await new Promise<void>((resolve) => handler.deps.defer(resolve));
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
async function waitForAdmission(handler: DnsHandler, address: string): Promise<DnsClient> {
  for (;;) {
    const client = handler.clientLimiter.admit(address, handler.deps.nowMs());
    if (typeof client !== 'string') return client;
    await new Promise<void>((resolve) => handler.deps.after(THROTTLE_DELAY_MS, resolve));
  }
}

async function* readQueries(socket: Socket): AsyncIterable<Buffer> {
  let unparsedBytes: Buffer = Buffer.alloc(0);
  for await (const chunk of socket as AsyncIterable<Buffer>) {
    unparsedBytes = unparsedBytes.length === 0 ? chunk : Buffer.concat([unparsedBytes, chunk]);
    while (unparsedBytes.length >= 2) {
      const length = unparsedBytes.readUInt16BE(0);
      if (length < HEADER_BYTES || length > QUERY_BYTES_MAX)
        throw new Error('invalid DNS query length');
      if (unparsedBytes.length < 2 + length) break;
      yield unparsedBytes.subarray(2, 2 + length);
      unparsedBytes = unparsedBytes.subarray(2 + length);
    }
  }
}

async function write(
  socket: Socket,
  response: Buffer,
  slowClients: SlowClientMonitor,
): Promise<void> {
  const length = Buffer.allocUnsafe(2);
  length.writeUInt16BE(response.length);
  if (socket.write(Buffer.concat([length, response]))) return;
  slowClients.track(socket);
  await Promise.race([once(socket, 'drain'), once(socket, 'close')]);
  slowClients.untrack(socket);
}
