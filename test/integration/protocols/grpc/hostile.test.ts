/**
 * Tests malformed HTTP/2 and request floods. Runs in real time, because some of these connections
 * are closed only by keepalive.
 */
import { once } from 'node:events';
import { connect as connectHttp2 } from 'node:http2';
import { connect, type Socket } from 'node:net';
import { status } from '@grpc/grpc-js';
import * as fc from 'fast-check';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { services } from '../../../../src/common/rpc/service-definitions.js';
import { eventually, Harness } from '../../../support/protocols/grpc/harness.js';

let harness: Harness;
beforeAll(async () => {
  // Node.js leaves some broken connections open after it sends GOAWAY. Keepalive closes those.
  harness = await Harness.start({ keepalive: { everyMs: 300, timeoutMs: 300 } });
});
afterAll(() => harness.stop());
afterEach(async () => {
  await harness.call(services.Cluster.Status, {});
  await eventually(() => harness.member.service.status().hasQuorum);
});

const PREFACE = Buffer.from('PRI * HTTP/2.0\r\n\r\nSM\r\n\r\n');
const SETTINGS = frame(4, 0, 0, Buffer.alloc(0));

function frame(type: number, flags: number, stream: number, payload: Buffer): Buffer {
  const head = Buffer.alloc(9);
  head.writeUIntBE(payload.length, 0, 3);
  head[3] = type;
  head[4] = flags;
  head.writeUInt32BE(stream, 5);
  return Buffer.concat([head, payload]);
}

async function openSocket(): Promise<Socket> {
  const [host, port] = harness.address.split(':');
  const socket = connect(Number(port), host);
  socket.on('error', () => {});
  await once(socket, 'connect');
  return socket;
}

/** Sends, and waits until the member has closed the connection. */
async function sendUntilClosed(...parts: Buffer[]): Promise<void> {
  const socket = await openSocket();
  let isClosed = false;
  socket.on('close', () => {
    isClosed = true;
  });
  socket.resume();
  for (const part of parts) socket.write(part);
  await eventually(() => isClosed);
}

describe('raw bytes sent to the gRPC port', () => {
  it('the gRPC listener closes a connection that does not speak HTTP/2', async () => {
    await sendUntilClosed(Buffer.from('GET / HTTP/1.1\r\nhost: x\r\n\r\n'), Buffer.alloc(200, 7));
  });

  it('the gRPC listener closes a connection that sends invalid HTTP/2 frames', async () => {
    const badHpack = frame(1, 4, 1, Buffer.alloc(64, 0xff));
    await sendUntilClosed(PREFACE, SETTINGS, badHpack);
    const hugeFrame = Buffer.from([0xff, 0xff, 0xff, 0, 0, 0, 0, 0, 1]);
    await sendUntilClosed(PREFACE, SETTINGS, hugeFrame);
    const overflow = Buffer.from([0x7f, 0xff, 0xff, 0xff]);
    const windowUpdate = frame(8, 0, 0, overflow);
    await sendUntilClosed(PREFACE, SETTINGS, windowUpdate, windowUpdate);
  });

  it('the gRPC listener closes a connection that sends a CONTINUATION flood', async () => {
    const continuation = frame(9, 0, 1, Buffer.alloc(16_000, 0x00));
    const flood = Array.from({ length: 200 }, () => continuation);
    await sendUntilClosed(PREFACE, SETTINGS, frame(1, 0, 1, Buffer.alloc(10)), ...flood);
  });

  it('random bytes after the HTTP/2 preface do not affect the member', async () => {
    const samples = await fc.sample(fc.uint8Array({ minLength: 9, maxLength: 400 }), 40);
    for (const bytes of samples) {
      const socket = await openSocket();
      socket.write(PREFACE);
      socket.write(SETTINGS);
      socket.write(bytes);
      socket.end();
    }
  });
});

it('when a connection holds too much data in unfinished requests, the excess requests get RESOURCE_EXHAUSTED and later requests succeed', async () => {
  const session = connectHttp2(`http://${harness.address}`, { maxSessionMemory: 1_000 });
  session.on('error', () => {});
  const headers = { ':method': 'POST', 'content-type': 'application/grpc', te: 'trailers' };
  const head = Buffer.from([0, 0, 0x17, 0, 0]);
  const rejectedStatuses: unknown[] = [];
  const streams = Array.from({ length: 60 }, () => {
    const stream = session.request({ ...headers, ':path': services.Tree.Set.path });
    stream.on('error', () => {});
    stream.on('response', (responseHeaders) =>
      rejectedStatuses.push(responseHeaders['grpc-status']),
    );
    stream.resume();
    stream.write(Buffer.concat([head, Buffer.alloc(0x160000)]));
    return stream;
  });
  // 46 of the 60 requests fit into the per-connection budget for incomplete requests.
  await eventually(() => rejectedStatuses.length === 14);
  expect(new Set(rejectedStatuses)).toEqual(new Set([String(status.RESOURCE_EXHAUSTED)]));
  for (const stream of streams) stream.close();
  const statusRequest = session.request({ ...headers, ':path': services.Cluster.Status.path });
  statusRequest.end(Buffer.alloc(5));
  statusRequest.resume();
  const [responseHeaders] = (await once(statusRequest, 'response')) as [Record<string, unknown>];
  expect(responseHeaders[':status']).toBe(200);
  session.destroy();
});
