/** Tests that a connection abandoned at any stage of its setup leaves no socket open. */
import { createServer, type Http2Session } from 'node:http2';
import type { AddressInfo } from 'node:net';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { plaintextSecurity } from '../../../src/client/core/channel-security.js';
import { createGrpcChannelFactory } from '../../../src/client/core/grpc-channel.js';
import { until } from '../../support/fault-injection/drill.js';

const NOOP_HANDLERS = {
  onFrame: () => undefined,
  onDrain: () => undefined,
  onEnd: () => undefined,
};

/**
 * Starts an HTTP/2 server that tracks its open sessions and counts all sessions it has accepted.
 */
async function startServer() {
  const open = new Set<Http2Session>();
  let count = 0;
  const server = createServer((request) => request.on('error', () => undefined));
  server.on('session', (session) => {
    count++;
    open.add(session);
    session.on('close', () => open.delete(session));
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    for (const session of open) session.destroy();
    server.close();
  });
  const endpoint = `127.0.0.1:${(server.address() as AddressInfo).port}`;
  return { endpoint, open, connectionCount: () => count };
}

/** Waits for `count` event-loop iterations. */
async function waitForIterations(count: number): Promise<void> {
  for (let i = 0; i < count; i++) await new Promise((resolve) => setImmediate(resolve));
}

test('a channel closed in the same event-loop iteration as its connect, or shortly after, leaves no open connection', async () => {
  const { endpoint, open, connectionCount } = await startServer();
  const openChannel = createGrpcChannelFactory(plaintextSecurity);
  for (let i = 0; i < 60; i++) {
    const channel = openChannel(endpoint);
    channel.connect({ onConnected: () => undefined, onFailed: () => undefined });
    const stream = channel.open(NOOP_HANDLERS, '');
    stream.send({ operations: [], ackedSeq: 0, touch: 0 });
    await waitForIterations(i % 6);
    channel.close();
  }
  await sleep(300);
  expect(connectionCount()).toBeGreaterThan(0);
  await until(() => open.size === 0, 'all connections are closed', 5_000);
});

test('a channel can be closed from within its connected callback', async () => {
  const { endpoint, open, connectionCount } = await startServer();
  const channel = createGrpcChannelFactory(plaintextSecurity)(endpoint);
  await new Promise<void>((resolve) => {
    const onConnected = (): void => {
      channel.close();
      resolve();
    };
    channel.connect({ onConnected, onFailed: () => undefined });
  });
  await until(() => connectionCount() === 1 && open.size === 0, 'the connection is closed', 5_000);
});

test('a gRPC channel to a member does not reconnect by itself after losing its connection, so that the client decides where to fail over', async () => {
  const { endpoint, open, connectionCount } = await startServer();
  const channel = createGrpcChannelFactory(plaintextSecurity)(endpoint);
  onTestFinished(() => channel.close());
  const connectionLost = new Promise((onFailed) => {
    const onConnected = (): void =>
      void until(() => open.size === 1, 'the server accepts the connection').then(destroySession);
    const destroySession = (): void => [...open][0]!.destroy();
    channel.connect({ onConnected, onFailed });
  });
  await connectionLost;
  await sleep(300);
  expect(connectionCount()).toBe(1);
});

test('application errors still have stack traces after the SDK has made gRPC calls', async () => {
  const { endpoint } = await startServer();
  const channel = createGrpcChannelFactory(plaintextSecurity)(endpoint);
  onTestFinished(() => channel.close());
  channel.open(NOOP_HANDLERS, '');
  expect(new Error('of the application').stack).toContain('abandoned-connections.test.ts');
});
