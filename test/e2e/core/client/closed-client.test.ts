/**
 * Tests that a closed gRPC client stops connecting: it does not retry after a refused connection,
 * and it aborts a connection attempt in progress.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Client, credentials, status } from '@grpc/grpc-js';
import { expect, onTestFinished, test, vi } from 'vitest';
import { closeClient, openClient } from '../../../../src/common/rpc/dedicated-channel.js';
import { createBlackholePort } from '../../../support/fault-injection/blackhole-port.js';
import { freePorts } from '../../../support/network/ports.js';
import { WAIT_TIMEOUT_MS } from '../../../support/runner/timeouts.js';

const BACKOFF_MS = 300;

/** Opens a client to a closed port and resolves with it once its first call has failed. */
async function refusedClient(port: number): Promise<Client> {
  const options = { 'grpc.initial_reconnect_backoff_ms': BACKOFF_MS };
  const client = openClient(`127.0.0.1:${port}`, credentials.createInsecure(), options);
  const bytes = (message: Buffer) => message;
  const code = await new Promise((resolve) => {
    client.makeUnaryRequest('/a/b', bytes, bytes, Buffer.of(), (error) => resolve(error?.code));
  });
  expect(code).toBe(status.UNAVAILABLE);
  return client;
}

async function listen(port: number): Promise<Server> {
  const server = createServer((socket) => void socket.on('error', () => {})).listen(port);
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return server;
}

test('an open gRPC client reconnects after the backoff', async () => {
  const [port] = await freePorts(1);
  const client = await refusedClient(port!);
  const server = await listen(port!);
  await once(server, 'connection');
  closeClient(client);
});

test('a closed gRPC client does not reconnect after the backoff', async () => {
  const [port] = await freePorts(1);
  closeClient(await refusedClient(port!));
  const server = await listen(port!);
  let connections = 0;
  server.on('connection', () => connections++);
  await sleep(5 * BACKOFF_MS);
  expect(connections).toBe(0);
});

test('closing a gRPC client closes a connection whose TLS handshake gets no response', async () => {
  const server = await listen(0);
  const accepted = once(server, 'connection') as Promise<[Socket]>;
  const client = openClient(
    `127.0.0.1:${(server.address() as AddressInfo).port}`,
    credentials.createSsl(),
    // Node.js prints a warning if the TLS server name is an IP address.
    { 'grpc.ssl_target_name_override': 'localhost' },
  );
  client.getChannel().getConnectivityState(true);
  const [socket] = await accepted;
  socket.resume();
  const socketClosed = once(socket, 'close');
  closeClient(client);
  await socketClosed;
});

test('closing a gRPC client aborts a connection attempt to an unresponsive host', async () => {
  const port = await createBlackholePort();
  const activeSockets = () =>
    process.getActiveResourcesInfo().filter((name) => name === 'TCPSocketWrap');
  const baselineSockets = activeSockets().length;
  const client = openClient(`127.0.0.1:${port}`, credentials.createInsecure());
  client.getChannel().getConnectivityState(true);
  await vi.waitFor(
    () => expect(activeSockets()).toHaveLength(baselineSockets + 1),
    WAIT_TIMEOUT_MS,
  );
  closeClient(client);
  await vi.waitFor(() => expect(activeSockets()).toHaveLength(baselineSockets), WAIT_TIMEOUT_MS);
});
