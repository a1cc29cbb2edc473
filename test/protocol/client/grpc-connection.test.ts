/** Tests the SDK's gRPC client against grpc-js, and against HTTP/2 servers that misbehave. */
import { once } from 'node:events';
import { constants, createServer, type ServerHttp2Stream } from 'node:http2';
import { createServer as createTcpServer } from 'node:net';
import { Server, ServerCredentials, status } from '@grpc/grpc-js';
import { expect, onTestFinished, test } from 'vitest';
import { plaintextSecurity } from '../../../src/client/core/channel-security.js';
import { createGrpcChannelFactory } from '../../../src/client/core/grpc-channel.js';
import { frameMessage } from '../../../src/common/rpc/grpc-framing.js';
import { services } from '../../../src/common/rpc/service-definitions.js';

const OPTIONS = { timeoutMs: 30_000, isWrite: true };
const GRPC_HEADERS = { ':status': 200, 'content-type': 'application/grpc' };
const { Get } = services.Tree;

function openChannel(port) {
  const channel = createGrpcChannelFactory(plaintextSecurity)(`127.0.0.1:${port}`);
  onTestFinished(() => channel.close());
  return channel;
}

async function listen(server) {
  server.on('connection', (socket) => onTestFinished(() => void socket.destroy()));
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return openChannel(server.address().port);
}

function serve(respond) {
  const server = createServer().on('sessionError', () => {});
  return listen(server.on('stream', (stream) => respond(stream.on('error', () => {}).resume())));
}

function respondWith(stream, bytes) {
  stream.respond(GRPC_HEADERS, { waitForTrailers: true });
  stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': 0 })).end(bytes);
}

test('a grpc-js server exchanges large messages, deadlines and error texts with the SDK', async () => {
  const server = new Server();
  const data = Buffer.alloc(3_000_000, 'x');
  server.addService(
    { Get },
    {
      Get: (call, reply) =>
        call.request.path === '/large'
          ? reply(null, { node: { data }, revision: Math.round(call.getDeadline() - Date.now()) })
          : reply({ code: status.UNAVAILABLE, details: '100% größer' }),
    },
  );
  const port = await new Promise((resolve) =>
    server.bindAsync('127.0.0.1:0', ServerCredentials.createInsecure(), (_, it) => resolve(it)),
  );
  onTestFinished(() => server.forceShutdown());
  const channel = openChannel(port);
  const { node, revision: remainingMs } = await channel.callUnary(Get, { path: '/large' }, OPTIONS);
  expect(data.equals(node.data)).toBe(true);
  expect(remainingMs).toBeGreaterThan(0);
  expect(remainingMs).toBeLessThanOrEqual(OPTIONS.timeoutMs);
  await expect(channel.callUnary(Get, { path: '/' }, OPTIONS)).rejects.toThrow('100% größer');
});

test.each([
  ['502 from a proxy', 'UNAVAILABLE', (it) => it.respond({ ':status': 502 }, { endStream: true })],
  ['a refused stream', 'UNAVAILABLE', (it) => it.close(constants.NGHTTP2_REFUSED_STREAM)],
  ['a lost connection', 'UNAVAILABLE', (it) => it.session.destroy(new Error('lost'))],
  ['a status without a message', 'UNAVAILABLE', (it) => respondWith(it, undefined)],
  ['half a message', 'UNAVAILABLE', (it) => respondWith(it, Buffer.of(0, 0, 0, 0, 9, 1))],
  ['a protocol error', 'PROTOCOL', (it) => it.close(constants.NGHTTP2_PROTOCOL_ERROR)],
  ['a malformed message', 'PROTOCOL', (it) => respondWith(it, frameMessage(Buffer.of(0x0a, 9)))],
  ['a message of 2 GiB', 'PROTOCOL', (it) => respondWith(it, Buffer.of(0, 0x7f, 0, 0, 0))],
  [
    'a message without a status',
    'PROTOCOL',
    (it) => {
      it.respond(GRPC_HEADERS);
      it.end(frameMessage(Buffer.alloc(0)));
    },
  ],
])('after %s, a write fails with %s and an unknown outcome', async (_, code, respond) => {
  const channel = await serve(respond);
  await expect(channel.callUnary(Get, {}, OPTIONS)).rejects.toMatchObject({
    code,
    outcome: 'unknown',
  });
});

test('a call is not sent before the server has greeted, so its failure is known to have no effect', async () => {
  const received = [];
  const channel = await listen(
    createTcpServer((socket) =>
      socket.on('data', (chunk) => {
        received.push(chunk);
        socket.end();
      }),
    ),
  );
  await expect(channel.callUnary(Get, { path: '/secret' }, OPTIONS)).rejects.toMatchObject({
    code: 'UNAVAILABLE',
    outcome: 'not-applied',
  });
  expect(Buffer.concat(received).includes('/secret')).toBe(false);
});

test('a call in flight completes after GOAWAY and the close of its channel, and a later one fails', async () => {
  let stream: ServerHttp2Stream;
  const channel = await serve((it) => {
    stream = it;
    it.session.goaway(constants.NGHTTP2_NO_ERROR, it.id);
  });
  const failed = new Promise((onFailed) => channel.connect({ onConnected: () => {}, onFailed }));
  const call = channel.callUnary(Get, {}, OPTIONS);
  await failed;
  channel.close();
  await expect(channel.callUnary(Get, {}, { timeoutMs: 30_000 })).rejects.toMatchObject({
    code: 'UNAVAILABLE',
  });
  respondWith(stream, frameMessage(Get.responseSerialize({ revision: 7 })));
  expect(await call).toMatchObject({ revision: 7 });
});

test('an aborted call is cancelled on the server', async () => {
  const controller = new AbortController();
  let closed: Promise<number>;
  const channel = await serve((stream) => {
    closed = once(stream, 'close').then(() => stream.rstCode);
    controller.abort();
  });
  const call = channel.callUnary(Get, {}, { ...OPTIONS, signal: controller.signal });
  await expect(call).rejects.toMatchObject({ outcome: 'unknown' });
  expect(await closed).toBe(constants.NGHTTP2_CANCEL);
});
