/** Serves DNS queries on TCP connections. */
import type { Socket } from 'node:net';
import type { SlowClientMonitor } from '../slow-clients.js';
import type { DnsClient } from './client-limiter.js';
import type { DnsHandler } from './handler.js';
import { DNS_IDLE_MS_MAX } from './limits.js';
import { HEADER_BYTES, MESSAGE_BYTES_MAX } from './wire/codes.js';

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
  // Unlike an event, the callback also reports a socket that has closed already.
  const { promise: written, resolve } = Promise.withResolvers<unknown>();
  if (socket.write(Buffer.concat([length, response]), resolve)) return;
  slowClients.track(socket);
  await written;
  slowClients.untrack(socket);
}
