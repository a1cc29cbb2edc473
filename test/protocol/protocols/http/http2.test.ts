/**
 * Tests that a member responds over HTTP/2 as it does over HTTP/1.1, on the same port and under the
 * same rules, and that multiplexing gives a client no extra resources. Uses a real member whose
 * HTTP listener has TLS, and Node's HTTP/2 client.
 */
import { once } from 'node:events';
import {
  type ClientHttp2Session,
  type ClientHttp2Stream,
  connect,
  constants,
  type OutgoingHttpHeaders,
} from 'node:http2';
import { request as requestHttps } from 'node:https';
import type { Socket } from 'node:net';
import { connect as connectTls } from 'node:tls';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { ProtocolServerFactory } from '../../../../src/protocols/api/protocol-adapter.js';
import { HTTP_STREAMS_MAX } from '../../../../src/protocols/http/limits.js';
import { startHttpServer } from '../../../../src/protocols/http/server.js';
import { DEFAULT_RESET_LIMIT } from '../../../../src/protocols/stream-resets.js';
import { until } from '../../../support/fault-injection/drill.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import {
  END_HEADERS,
  END_STREAM,
  encodeHeaderBlock,
  encodeRawFrame,
  PREFACE,
} from '../../../support/protocols/grpc/raw-http2.js';
import {
  type CertKeyPair,
  issueMemberCertificate,
  mintAuthority,
} from '../../../support/security/credentials.js';
import { TestCredentialSource } from '../../../support/transport/support.js';

let ca: CertKeyPair;
let opener: ProtocolServerFactory;
let harness: Harness;
let address: string;
beforeAll(async () => {
  ca = await mintAuthority('demo', 2);
  const source = new TestCredentialSource(
    await issueMemberCertificate(ca, 'a', { hosts: ['localhost', '127.0.0.1'] }),
    ca.cert,
  );
  const tls = { source, mode: 'prefer', cluster: 'demo' } as const;
  opener = (context) => startHttpServer({ ...context, tls });
  harness = await Harness.start({ extraListeners: [opener] });
  address = harness.member.protocolServers[1]!.address;
});
afterAll(() => harness.stop());

function open(target = address, settings = {}): ClientHttp2Session {
  const session = connect(`https://${target}`, { ca: ca.cert, settings });
  session.on('error', () => {});
  onTestFinished(() => session.destroy());
  return session;
}

function sendRequest(session: ClientHttp2Session, path: string, headers: OutgoingHttpHeaders = {}) {
  const stream = session.request({ ':path': path, ...headers }).setEncoding('utf8');
  stream.on('error', () => {});
  return stream;
}

async function readResponse(stream: ClientHttp2Stream, body?: string) {
  if (body !== undefined) stream.end(body);
  const [headers] = (await once(stream, 'response')) as [Record<string, unknown>];
  let text = '';
  for await (const chunk of stream) text += chunk;
  return { status: headers[':status'], text };
}

/** Opens an event stream and accumulates the text received so far. */
function watchEvents(session: ClientHttp2Session, path: string) {
  const stream = sendRequest(session, `/api/v1${path}?watch=true`);
  const events = { stream, text: '' };
  stream.on('data', (chunk) => {
    events.text += chunk;
  });
  return events;
}

const PUT = { ':method': 'PUT' };
const put = (session: ClientHttp2Session, path: string, body: string) =>
  readResponse(sendRequest(session, `/api/v1${path}`, PUT), body);

test('HTTP/2 and HTTP/1.1 are served on the same port and return the same data', async () => {
  const session = open();
  expect(await put(session, '/nodes/both', 'said')).toMatchObject({ status: 200 });
  expect(session.alpnProtocol).toBe('h2');
  expect(await readResponse(sendRequest(session, '/api/v1/nodes/both'))).toEqual({
    status: 200,
    text: 'said',
  });
  const http1Request = requestHttps(`https://${address}/api/v1/nodes/both`, {
    ca: ca.cert,
    agent: false,
  }).end();
  const [response] = await once(http1Request, 'response');
  expect(response.httpVersion).toBe('1.1');
  expect(String(await response.toArray())).toBe('said');
});

test('one HTTP/2 connection carries two watches, a long poll and further requests concurrently', async () => {
  const session = open();
  const [first, second] = [
    watchEvents(session, '/services/h2-a'),
    watchEvents(session, '/services/h2-b'),
  ];
  const waiting = readResponse(sendRequest(session, '/api/v1/services/h2-c?after=1&wait=60s'));
  for (const name of ['a', 'b', 'c'])
    await put(session, `/services/h2-${name}/instances/${name}`, '{"port": 1}');
  await until(() => /event: changes\n.*"JOIN".*"id":"a"/.test(first.text), 'instance a has joined');
  await until(
    () => /event: changes\n.*"JOIN".*"id":"b"/.test(second.text),
    'instance b has joined',
  );
  expect(JSON.parse((await waiting).text).instances).toMatchObject([{ id: 'c' }]);
  first.stream.close();
  await put(session, '/services/h2-b/instances/again', '{"port": 1}');
  await until(() => second.text.includes('"id":"again"'), 'the second watch still receives events');
});

test('an HTTP/2 connection counts as a client connection only once it sends a request other than a health probe', async () => {
  const { connections } = harness.member.service;
  await expect.poll(() => connections.current).toBe(0);
  const session = open();
  expect((await readResponse(sendRequest(session, '/livez'))).text).toBe('ok\n');
  expect(connections.current).toBe(0);
  await readResponse(sendRequest(session, '/api/v1/services'));
  await readResponse(sendRequest(session, '/api/v1/services'));
  expect(connections.current).toBe(1);
  session.close();
  await expect.poll(() => connections.current).toBe(0);
});

test.each([
  ['a foreign :authority', { ':authority': 'evil.example' }],
  ['a cross-site Origin header', { origin: 'https://evil.example' }],
  ['a Forwarded header', { forwarded: 'for=203.0.113.9' }],
])('reading a node over HTTP/2 with %s is denied', async (_, headers) => {
  const session = open();
  await put(session, '/nodes/h2-secret', 'x');
  const { status, text } = await readResponse(
    sendRequest(session, '/api/v1/nodes/h2-secret', headers),
  );
  expect({ status, code: JSON.parse(text).code }).toEqual({ status: 403, code: 'DENIED' });
});

test('an HTTP/2 request whose :authority and Host differ is reset with PROTOCOL_ERROR', async () => {
  const stream = sendRequest(open(), '/api/v1/services', {
    ':authority': 'localhost',
    host: 'a.example',
  });
  await new Promise((resolve) => stream.once('close', resolve));
  expect(stream.rstCode).toBe(constants.NGHTTP2_PROTOCOL_ERROR);
});

test('unread HTTP/2 responses count against the send budget until disconnect, and other requests still work', async () => {
  const { sendBufferBudget } = harness.member.service.connections;
  for (let i = 0; i < 5; i++) await put(open(), `/nodes/h2-large-${i}`, `${i}`.repeat(1024 * 1024));
  const session = open(address, { initialWindowSize: 100 });
  for (let i = 0; i < 5; i++) sendRequest(session, `/api/v1/nodes/h2-large-${i}`).pause();
  await until(() => sendBufferBudget.used > 4 * 1024 * 1024, 'the unread responses are buffered');
  expect((await readResponse(sendRequest(session, '/livez'))).text).toBe('ok\n');
  session.destroy();
  await until(() => sendBufferBudget.used === 0, 'the send buffer is released');
});

test('the HTTP/2 listener advertises its limit on concurrent streams in the SETTINGS frame', async () => {
  const session = open();
  await once(session, 'remoteSettings');
  expect(session.remoteSettings.maxConcurrentStreams).toBe(HTTP_STREAMS_MAX);
});

/**
 * Sends `count` requests and resets each one immediately. The frames are built by hand, because
 * Node's client does not send a request that is cancelled right away.
 */
async function sendAndResetRequests(count: number): Promise<Socket> {
  const [host, port] = address.split(':');
  const socket = connectTls({ host, port: Number(port), ca: ca.cert, ALPNProtocols: ['h2'] });
  socket.on('error', () => {}).resume();
  onTestFinished(() => void socket.destroy());
  await once(socket, 'secureConnect');
  const fields = { ':method': 'GET', ':scheme': 'https', ':path': '/livez', ':authority': address };
  const [payload, code] = [
    encodeHeaderBlock(fields),
    Buffer.from([0, 0, 0, constants.NGHTTP2_CANCEL]),
  ];
  const requests = Array.from({ length: count }, (_, i) => {
    const stream = 2 * i + 1;
    const flags = END_HEADERS | END_STREAM;
    return [
      encodeRawFrame({ type: 'headers', flags, stream, payload }),
      encodeRawFrame({ type: 'reset', stream, payload: code }),
    ];
  });
  socket.write(Buffer.concat([PREFACE, encodeRawFrame({ type: 'settings' }), ...requests.flat()]));
  return socket;
}

test('a rapid reset of more streams than the limit closes that HTTP/2 connection, and no other', async () => {
  const withinLimit = await sendAndResetRequests(2 * HTTP_STREAMS_MAX);
  const overLimit = await sendAndResetRequests(DEFAULT_RESET_LIMIT.burst + HTTP_STREAMS_MAX);
  await new Promise((resolve) => overLimit.once('close', resolve));
  expect(withinLimit.closed).toBe(false);
});

test('a stopping member sends an error event and GOAWAY to HTTP/2 watchers without waiting for them', async () => {
  const stopping = await Harness.start({ extraListeners: [opener] });
  const session = open(stopping.member.protocolServers[1]!.address);
  const events = watchEvents(session, '/services/last');
  await until(() => events.text.includes('event: snapshot'), 'a snapshot');
  const goaway = once(session, 'goaway');
  await stopping.stop();
  expect((await goaway)[0]).toBe(constants.NGHTTP2_NO_ERROR);
  expect(events.text).toMatch(/event: problem\ndata: .*"UNAVAILABLE"/);
});
