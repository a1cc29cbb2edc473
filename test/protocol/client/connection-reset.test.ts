/** Tests that a channel leaves no unanswered write in its socket when it closes (guarantee C8). */
import { once } from 'node:events';
import { createServer as createHttp2Server } from 'node:http2';
import { type AddressInfo, createServer, type Socket } from 'node:net';
import { Duplex, PassThrough } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import { plaintextSecurity } from '../../../src/client/core/channel-security.js';
import { createGrpcChannelFactory } from '../../../src/client/core/grpc-channel.js';
import { services } from '../../../src/common/rpc/service-definitions.js';

const ignore = () => {};

/** Connects to a server that never responds. */
async function connectToSilentServer() {
  const http2 = createHttp2Server().on('stream', (stream) => stream.on('error', ignore));
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const channel = createGrpcChannelFactory(plaintextSecurity)(`127.0.0.1:${port}`);
  const connected = new Promise<void>((onConnected) =>
    channel.connect({ onConnected, onFailed: ignore }),
  );
  const [socket] = (await once(server, 'connection')) as [Socket];
  onTestFinished(() => {
    socket.destroy();
    server.close();
  });
  // The HTTP/2 server would hide the errors of a socket that it owns.
  const [readable, writable] = [new PassThrough(), new PassThrough()];
  writable.pipe(socket).pipe(readable);
  http2.emit('connection', Duplex.from({ readable, writable }).on('error', ignore));
  const wasReset = once(socket, 'end').then(
    () => false,
    () => true,
  );
  await connected;
  return { channel, wasReset, requested: once(http2, 'stream') };
}

test('a channel is reset if it closes after a unary write got no response', async () => {
  const { channel, wasReset, requested } = await connectToSilentServer();
  const controller = new AbortController();
  const options = { timeoutMs: 60_000, isWrite: true, signal: controller.signal };
  const call = channel.callUnary(services.Tree.Delete, { path: '/a' }, options);
  const [stream] = await requested;
  const cancelled = new Promise((resolve) => stream.resume().on('close', resolve));
  controller.abort();
  await Promise.all([call.catch(ignore), cancelled]);
  channel.close();
  expect(await wasReset).toBe(true);
});

test.for([
  { seq: 1, leaving: false, isReset: true },
  { seq: 0, leaving: true, isReset: true },
  { seq: 1, leaving: true, isReset: false },
])(
  'closing with an unanswered write (seq $seq, leaving $leaving) resets: $isReset',
  async ({ seq, leaving, isReset }) => {
    const { channel, wasReset, requested } = await connectToSilentServer();
    const stream = channel.open({ onFrame: ignore, onDrain: ignore, onEnd: ignore }, '');
    stream.send({ operations: [{ id: 1, seq, proposalTimeoutMs: 1, delete: { path: '/a' } }] });
    const [received] = await requested;
    await once(received, 'data');
    stream.send({ leaving });
    channel.close();
    expect(await wasReset).toBe(isReset);
  },
);

test('a call that is cancelled as it starts does not keep a closed channel connected', async () => {
  const { channel, wasReset } = await connectToSilentServer();
  const controller = new AbortController();
  const options = { timeoutMs: 600_000, signal: controller.signal };
  const call = channel.callUnary(services.Cluster.Status, {}, options);
  controller.abort();
  await call.catch(ignore);
  channel.close();
  expect(await wasReset).toBe(false);
});
