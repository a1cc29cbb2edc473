/** Tests the second connection of a channel, which carries heartbeats past a large message. */
import { once } from 'node:events';
import { createServer } from 'node:http2';
import { expect, onTestFinished, test } from 'vitest';
import { createGrpcChannelFactory } from '../../../src/client/core/grpc-channel.js';
import { frameMessage } from '../../../src/common/rpc/grpc-framing.js';
import { services } from '../../../src/common/rpc/service-definitions.js';

const [OK, NOT_FOUND] = [0, 5];

/** The server responds to the calls with the given statuses, and records the connection of each. */
async function setUp(statuses) {
  const sessions = [];
  const used = [];
  const server = createServer().on('session', (session) => sessions.push(session));
  server.on('stream', (stream) => {
    const status = statuses[used.push(sessions.indexOf(stream.session)) - 1];
    stream.respond({ 'content-type': 'application/grpc' }, { waitForTrailers: true });
    stream.on('wantTrailers', () => stream.sendTrailers({ 'grpc-status': status }));
    stream.resume().end(frameMessage(Buffer.alloc(0)));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const channel = createGrpcChannelFactory(() => undefined)(`127.0.0.1:${server.address().port}`);
  onTestFinished(() => {
    channel.close();
    server.close();
  });
  const call = (isExpedited) =>
    channel.callUnary(services.Sessions.Touch, {}, { timeoutMs: 60_000, isExpedited });
  return { channel, sessions, used, call };
}

test('expedited calls share a second connection, which closes with the channel', async () => {
  const { channel, sessions, used, call } = await setUp([OK, OK, OK, OK]);
  for (const isExpedited of [false, true, true, false]) await call(isExpedited);
  expect(used).toEqual([0, 1, 1, 0]);
  channel.close();
  await Promise.all(sessions.map((session) => once(session, 'close')));
});

test('an expedited call dials again after a failure, to reach another member', async () => {
  const { used, call } = await setUp([NOT_FOUND, OK, OK]);
  await expect(call(true)).rejects.toThrow();
  await call(true);
  await call(true);
  expect(used).toEqual([0, 1, 1]);
});
