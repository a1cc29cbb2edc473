/**
 * Tests backpressure and the send buffer budget for gRPC clients that do not read their responses.
 */
import { type ClientHttp2Session, connect } from 'node:http2';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { CONNECTION_UNSENT_BYTES_MAX } from '../../../../src/common/model/limits.js';
import { codec, services } from '../../../../src/common/rpc/service-definitions.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
let session: ClientHttp2Session;
beforeAll(async () => {
  harness = await Harness.start({ keepalive: { everyMs: 400, timeoutMs: 60_000 } });
  session = connect(`http://${harness.address}`);
  session.on('error', () => {});
});
afterAll(async () => {
  session.destroy();
  await harness.stop();
});

function watch(path: string) {
  return startCall('/rollcall.v1.Tree/Watch', codec('WatchRequest').encode({ path }));
}

/** Starts a raw gRPC call. Its response stays unread until a data listener is attached. */
function startCall(method: string, body: Buffer) {
  const head = Buffer.alloc(5);
  head.writeUInt32BE(body.length, 1);
  const headers = { 'content-type': 'application/grpc+proto', te: 'trailers' };
  const call = session.request({
    ':path': method,
    ':method': 'POST',
    ...headers,
  });
  call.on('error', () => {});
  call.end(Buffer.concat([head, body]));
  return call;
}

test('many unread watches on one connection all receive the latest value once the client reads', async () => {
  await harness.call(services.Tree.Create, { path: '/large' });
  const calls = Array.from({ length: 60 }, () => watch('/large'));
  await eventually(() => harness.member.service.status().watches === 60);
  const finalValue = Buffer.alloc(300_000, 'z');
  for (const fill of ['x', 'y'])
    await harness.call(services.Tree.Set, { path: '/large', data: Buffer.alloc(300_000, fill) });
  await harness.call(services.Tree.Set, { path: '/large', data: finalValue });
  let completeCount = 0;
  const finalValuePrefix = finalValue.subarray(0, 1_000);
  for (const call of calls) {
    let isComplete = false;
    call.on('data', (bytes: Buffer) => {
      if (!isComplete && bytes.includes(finalValuePrefix)) completeCount++;
      isComplete ||= bytes.includes(finalValuePrefix);
    });
  }
  await eventually(() => completeCount === 60);
});

/**
 * Returns the ArrayBuffer memory of this process, which also runs the member, after a garbage
 * collection.
 */
function measureBufferBytes(): number {
  setFlagsFromString('--expose-gc');
  runInNewContext('gc')();
  return process.memoryUsage().arrayBuffers;
}

test('unread unary responses use bounded memory, do not block writes, and all arrive once the client reads', async () => {
  const data = Buffer.alloc(1_000_000, 'x');
  await harness.call(services.Tree.Create, { path: '/heavy', data });
  const bytesBefore = measureBufferBytes();
  const get = codec('GetRequest').encode({ path: '/heavy' });
  const calls = Array.from({ length: 100 }, () => startCall('/rollcall.v1.Tree/Get', get));
  await new Promise((resolve) => calls[0]!.once('response', resolve));
  // Send writes on the same connection and wait for them. This shows that they are not blocked, and
  // ensures that the member has processed the earlier reads.
  const create = codec('CreateRequest').encode({ path: '/beside' });
  for (let i = 0; i < 20; i++) {
    const writeCall = startCall('/rollcall.v1.Tree/Create', create);
    await new Promise((resolve) => writeCall.once('end', resolve).resume());
  }
  expect(measureBufferBytes() - bytesBefore).toBeLessThan(6 * CONNECTION_UNSENT_BYTES_MAX);
  const lengths = await Promise.all(
    calls.map(async (call) => {
      let length = 0;
      for await (const chunk of call) length += (chunk as Buffer).length;
      return length;
    }),
  );
  expect(Math.min(...lengths)).toBeGreaterThan(data.length);
});

test("when the member's limit on unsent response bytes is exceeded, only the client that does not read is disconnected", async () => {
  const { sendBufferBudget } = harness.member.service.connections;
  await harness.call(services.Tree.Create, { path: '/big', data: Buffer.alloc(900_000, 'x') });
  const idleSession = connect(`http://${harness.address}`);
  await new Promise((resolve) => idleSession.once('connect', resolve));
  const call = startCall('/rollcall.v1.Tree/Get', codec('GetRequest').encode({ path: '/big' }));
  // A response that has not begun would wait for capacity, and hold no memory.
  await new Promise((resolve) => call.once('response', resolve));
  sendBufferBudget.add(undefined, sendBufferBudget.limit);
  await eventually(() => session.destroyed);
  sendBufferBudget.add(undefined, -sendBufferBudget.limit);
  await eventually(() => sendBufferBudget.used === 0);
  expect(idleSession.destroyed).toBe(false);
  idleSession.destroy();
});

test('an event that stalled connections share counts once against the member', async () => {
  const { sendBufferBudget } = harness.member.service.connections;
  await harness.call(services.Tree.Create, { path: '/shared' });
  const sessions = Array.from({ length: 5 }, () => connect(`http://${harness.address}`));
  const calls = sessions.map((next) => {
    session = next.on('error', () => {});
    return watch('/shared');
  });
  // The first message of a stream has a preface, so it is a copy.
  await Promise.all(calls.map((call) => new Promise((resolve) => call.once('response', resolve))));
  await harness.call(services.Tree.Set, { path: '/shared', data: Buffer.alloc(1_000_000) });
  await eventually(() => calls.every(({ readableLength }) => readableLength > 1_000));
  expect(Math.round(sendBufferBudget.used / 1_000_000)).toBe(1);
  for (const stalled of sessions) stalled.destroy();
  await eventually(() => sendBufferBudget.used === 0);
});
