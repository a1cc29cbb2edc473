/**
 * Tests that event streams use chunked encoding over HTTP/1.1 but not over HTTP/1.0, by inspecting
 * the raw bytes.
 */
import { connect } from 'node:net';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { HttpHarness } from '../../../support/protocols/http/harness.js';

let http: HttpHarness;
beforeAll(async () => {
  http = await HttpHarness.start();
});
afterAll(() => http.stop());

/** Text that is longer in bytes than in characters. */
const MULTIBYTE_TEXT = 'größer 👋';
const CHUNKED = /^transfer-encoding: chunked$/im;

function request(path: string, version = '1.1', headers = ''): string {
  return `GET ${path} HTTP/${version}\r\nhost: localhost\r\naccept: text/event-stream\r\n${headers}\r\n`;
}

/**
 * Sends the raw `requests`. Returns a function that reads until the event stream contains a
 * complete event with `text`.
 */
function open(requests: string) {
  const socket = connect(Number(new URL(http.base).port), '127.0.0.1');
  onTestFinished(() => void socket.destroy());
  socket.write(requests);
  const reads: AsyncIterator<Buffer> = socket[Symbol.asyncIterator]();
  let bytes = Buffer.alloc(0);
  return async (text: string) => {
    while (!bytes.includes(text) || !/\n\n(\r\n)?$/.test(bytes.toString())) {
      const { done, value } = await reads.next();
      if (done === true) throw new Error(`the stream ended before "${text}": ${bytes}`);
      bytes = Buffer.concat([bytes, value]);
    }
    const start = bytes.indexOf('text/event-stream');
    const end = bytes.indexOf('\r\n\r\n', start);
    const head = bytes.subarray(start, end).toString().replaceAll('\r', '');
    return { head, body: bytes.subarray(end + 4) };
  };
}

/**
 * Decodes a chunked body. Fails on a wrong chunk size, and on the empty chunk that would end the
 * response.
 */
function decodeChunks(body: Buffer): string {
  let text = '';
  for (let offset = 0; offset < body.length;) {
    const start = body.indexOf('\r\n', offset) + 2;
    const sizeLine = body.toString('latin1', offset, start);
    expect(sizeLine).toMatch(/^[1-9a-f][0-9a-f]*\r\n$/);
    const end = start + Number.parseInt(sizeLine, 16);
    expect(body.toString('latin1', end, end + 2)).toBe('\r\n');
    text += body.toString('utf8', start, end);
    offset = end + 2;
  }
  return text;
}

const register = (service: string, id: string) =>
  http.put(`/services/${service}/instances/${id}?ttl=600s`, {
    port: 1,
    tags: { size: MULTIBYTE_TEXT },
  });

test('a service stream is chunked over HTTP/1.1 and has the same events as over HTTP/1.0', async () => {
  await register('web', 'a');
  const path = '/api/v1/services/web';
  const readers = [open(request(path)), open(request(path, '1.0', 'te: chunked\r\n'))];
  await Promise.all(readers.map((read) => read('event: settings')));
  await register('web', 'b');
  const [chunked, plain] = await Promise.all(readers.map((read) => read('event: changes')));
  expect(chunked!.head).toMatch(CHUNKED);
  expect(plain!.head).not.toMatch(/transfer-encoding/i);
  expect(plain!.body.toString()).toContain(MULTIBYTE_TEXT);
  expect(decodeChunks(chunked!.body)).toBe(plain!.body.toString());
});

test('the stream of a service without instances has no empty chunk', async () => {
  const { body } = await open(request('/api/v1/services/empty'))('event: settings');
  expect(decodeChunks(body)).toContain('"instances":[]');
});

test('the event stream of a node is chunked over HTTP/1.1', async () => {
  await http.put('/nodes/flag', 'off');
  const read = open(request('/api/v1/nodes/flag'));
  await read('event: snapshot');
  await http.put('/nodes/flag', 'on');
  const { head, body } = await read('event: events');
  expect(head).toMatch(CHUNKED);
  expect(decodeChunks(body)).toMatch(/event: snapshot\n.*event: events\n/s);
});

test('an event stream of the web UI is chunked over HTTP/1.1', async () => {
  const { head, body } = await open(request('/ui/views/overview'))('event: view');
  expect(head).toMatch(CHUNKED);
  expect(decodeChunks(body)).toMatch(/^event: view\n/);
});

test('an event stream pipelined behind another request is chunk-encoded only once', async () => {
  const { revision } = (await register('piped', 'a')).body;
  const path = '/api/v1/services/piped';
  const longPoll = `GET ${path}?after=${revision}&wait=60s HTTP/1.1\r\nhost: localhost\r\n\r\n`;
  const read = open(longPoll + request(path));
  // Once a later request has been served, the member must have read both pipelined requests.
  await open(request(path))('event: settings');
  await register('piped', 'b');
  await read('event: settings');
  await register('piped', 'c');
  const { body } = await read('"id":"c"');
  expect(decodeChunks(body)).toMatch(/^id: [^\r]*event: changes\n[^\r]*$/);
});
