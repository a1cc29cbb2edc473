/**
 * Tests that an HTTP client that sends endlessly, or never reads, cannot take memory or time that
 * the member needs for other clients.
 */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { ClientMemory } from '../../../../src/common/admission/client-memory.js';
import { SharedBudget } from '../../../../src/common/admission/fair-share.js';
import { systemTime } from '../../../../src/common/lib/time/system-clock.js';
import {
  HTTP_IMMEDIATE_RESPONSE_BYTES_MAX,
  HTTP_STALL_TIMEOUT_MS,
} from '../../../../src/common/model/limits.js';
import { HTTP_CONNECTIONS_MAX } from '../../../../src/protocols/http/limits.js';
import { HTTP_PIPELINED_REQUESTS_MAX } from '../../../../src/protocols/http-common/limits.js';
import {
  ResponseScheduler,
  readBody,
} from '../../../../src/protocols/http-common/request-limits.js';
import { RetryQueue } from '../../../../src/protocols/http-common/retry-queue.js';
import { until } from '../../../support/fault-injection/drill.js';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

const CLIENTS_BYTES = 64 * 1024 * 1024;

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start({ clientBudgets: { clients: CLIENTS_BYTES } });
});
afterAll(() => http.stop());

function openSocket(): Socket {
  const { hostname, port } = new URL(http.base);
  const socket = connect(Number(port), hostname);
  socket.on('error', () => {});
  onTestFinished(() => void socket.destroy());
  return socket;
}

function formatRequest(verb: string, path: string, body = ''): string {
  const { host } = new URL(http.base);
  return `${verb} /api/v1${path} HTTP/1.1\r\nhost: ${host}\r\ncontent-length: ${body.length}\r\n\r\n${body}`;
}

test('pipelined HTTP requests on one connection are executed in order', async () => {
  const socket = openSocket().setEncoding('utf8');
  let text = '';
  socket.on('data', (chunk) => {
    text += chunk;
  });
  const names = Array.from({ length: 20 }, (_, i) => `n${i}`);
  const writes = names.map((name) => formatRequest('PUT', '/nodes/turns', name));
  socket.write([...writes, formatRequest('GET', '/nodes/turns')].join(''));
  await until(() => text.endsWith('n19'), 'the last response');
  expect(text.match(/HTTP\/1.1 200/g)).toHaveLength(21);
  expect(text.match(/"version":(\d+)/g)).toEqual(names.map((_, i) => `"version":${i}`));
});

test('an HTTP client that pipelines hundreds of requests without reading responses is disconnected', async () => {
  await http.put('/nodes/large', 'x'.repeat(1024 * 1024));
  const socket = openSocket().pause();
  const closed = new Promise((resolve) => socket.once('close', resolve));
  socket.write(formatRequest('GET', '/nodes/large').repeat(10 * HTTP_PIPELINED_REQUESTS_MAX));
  socket.resume();
  await closed;
  expect(socket.bytesRead).toBeLessThan(HTTP_PIPELINED_REQUESTS_MAX * 1024 * 1024);
});

test('a burst of four times the HTTP connection limit is served completely', async () => {
  const sockets = Array.from({ length: 4 * HTTP_CONNECTIONS_MAX }, () => openSocket());
  await Promise.all(sockets.map((socket) => once(socket, 'connect')));
  const statusLines = sockets.map(async (socket) => {
    socket.setEncoding('utf8');
    socket.end(formatRequest('GET', '/services/crowd'));
    let text = '';
    for await (const chunk of socket) text += chunk;
    return text.split('\r\n', 1)[0];
  });
  expect(new Set(await Promise.all(statusLines))).toEqual(new Set(['HTTP/1.1 200 OK']));
});

test('unread HTTP responses count against the shared send budget, and large responses fail with 503 when it stays exceeded', async () => {
  const { sendBufferBudget } = http.harness.member.service.connections;
  await http.put('/nodes/large', 'x'.repeat(1024 * 1024));
  const socket = openSocket().pause();
  socket.write(formatRequest('GET', '/nodes/large').repeat(20));
  await until(() => sendBufferBudget.used > 0, 'unread bytes are counted');
  sendBufferBudget.add(undefined, sendBufferBudget.limit);
  const enqueue = vi.spyOn(RetryQueue.prototype, 'add');
  onTestFinished(() => enqueue.mockRestore());
  const response = http.request('/nodes/large');
  await until(() => enqueue.mock.calls.length > 0, 'the response waits');
  await http.harness.time.advance(HTTP_STALL_TIMEOUT_MS);
  expect(await response).toMatchObject({
    status: 503,
    body: { code: 'OVERLOADED', outcome: 'not-applied' },
  });
  expect((await http.request('/services')).status).toBe(200);
  sendBufferBudget.add(undefined, -sendBufferBudget.limit);
  socket.destroy();
  await until(() => sendBufferBudget.used === 0, 'the send budget is released');
  expect((await http.request('/nodes/large')).status).toBe(200);
});

test('the member yields to the event loop between two large HTTP responses', async () => {
  const scheduler = new ResponseScheduler(systemTime, new SharedBudget(0));
  const order: string[] = [];
  setImmediate(() => setImmediate(() => order.push('other')));
  const largeResponses = ['first', 'second'].map((name) =>
    scheduler.wait(HTTP_IMMEDIATE_RESPONSE_BYTES_MAX).then(() => order.push(name)),
  );
  await Promise.all(largeResponses);
  expect(order).toEqual(['first', 'other', 'second']);
});

test('a HEAD request for an event stream returns only the headers', async () => {
  for (const path of ['/services/headers?watch=true', '/nodes/services?watch=true']) {
    const socket = openSocket().setEncoding('utf8');
    socket.write(formatRequest('HEAD', path));
    let text = '';
    for await (const chunk of socket) text += chunk;
    expect(text).toMatch(/^HTTP\/1.1 200 OK\r\ncontent-type: text\/event-stream.*\r\n\r\n$/is);
  }
});

test('a truncated request body fails with INVALID_ARGUMENT and releases its memory budget', async () => {
  const incoming = new Readable({ read: () => {} });
  incoming.push('half of it');
  const memory = new ClientMemory(CLIENTS_BYTES);
  const pendingBody = readBody(
    { incoming: incoming as IncomingMessage, outgoing: new PassThrough() },
    { memory, identities: [] },
    1_000,
  );
  setImmediate(() => incoming.destroy());
  await expect(pendingBody).rejects.toMatchObject({ code: 'INVALID_ARGUMENT' });
  expect(memory.used).toBe(0);
});

test('a complete request body counts until its response has closed', async () => {
  const incoming = Readable.from([Buffer.alloc(100)]) as IncomingMessage;
  const [outgoing, memory] = [new PassThrough(), new ClientMemory(CLIENTS_BYTES)];
  await readBody({ incoming, outgoing }, { memory, identities: [] }, 1_000);
  expect(memory.used).toBe(100);
  await once(outgoing.destroy(), 'close');
  expect(memory.used).toBe(0);
});

test('a rejected event stream closes its connection, and other requests are served', async () => {
  const { memory } = http.harness.member.service.connections;
  const occupiedBytes = Math.floor(0.94 * memory.limit);
  memory.add('other', occupiedBytes);
  onTestFinished(() => memory.add('other', -occupiedBytes));
  const { status, headers } = await http.request('/services/web?watch=true');
  expect([status, headers.get('connection')]).toEqual([503, 'close']);
  expect((await http.request('/services')).status).toBe(200);
});

test('a stalled event stream is closed for a response that waits for its memory', async () => {
  const budget = http.harness.member.service.connections.sendBufferBudget;
  const put = () => http.put('/nodes/stalled', 'x'.repeat(1_000_000));
  await put();
  openSocket().pause().write(formatRequest('GET', '/nodes/stalled?watch=true'));
  for (let i = 0; i < 12; i++) await put();
  // The stream is within its share, but the response does not fit beside it.
  const occupiedBytes = budget.limit - budget.used - 1_000_000;
  budget.add(undefined, occupiedBytes);
  onTestFinished(() => {
    budget.add(undefined, -occupiedBytes);
  });
  const response = http.request('/nodes/stalled');
  await until(() => budget.queuedCount > 0, 'the response waits');
  await http.harness.time.advance(HTTP_STALL_TIMEOUT_MS / 2);
  expect((await response).status).toBe(200);
});

test('many unfinished uploads are limited by the request body budget, and small writes still succeed', async () => {
  const size = 1024 * 1024;
  const { host } = new URL(http.base);
  const slowUploads = Array.from({ length: 2 * (CLIENTS_BYTES / size) }, async () => {
    const socket = openSocket().setEncoding('utf8');
    socket.write(
      `PUT /api/v1/nodes/slow HTTP/1.1\r\nhost: ${host}\r\ncontent-length: ${size}\r\n\r\n`,
    );
    socket.write('x'.repeat(size - 1));
    const [text] = await once(socket, 'data');
    return text;
  });
  expect(await Promise.race(slowUploads)).toMatch(/^HTTP\/1.1 503 .*"code":"OVERLOADED"/s);
  expect((await http.put('/nodes/small', 'x')).status).toBe(200);
});
