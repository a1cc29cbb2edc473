/** Tests that the reader of probe responses does not depend on how packets split them. */
import * as fc from 'fast-check';
import { expect, test } from 'vitest';
import { PROBE_HEAD_BYTES_MAX } from '../../../../src/common/health/limits.js';
import { HttpResponseReader } from '../../../../src/common/health/probes/http-response-reader.js';
import { SLOPPY_RESPONSES } from '../../../support/health/sloppy-responses.js';

function read(text: string, packetBytes = Infinity, isHeadRequest = false) {
  const [reader, bytes] = [new HttpResponseReader(isHeadRequest), Buffer.from(text)];
  let isComplete = false;
  for (let i = 0; i < bytes.length && !isComplete; i += packetBytes)
    isComplete = reader.read(bytes.subarray(i, i + packetBytes));
  return { isComplete, ...reader.response };
}

test('the size of the packets does not change a response', async () => {
  const responses = fc.constantFrom(
    ...Object.values(SLOPPY_RESPONSES).filter(({ length }) => length < 1_000),
  );
  await fc.assert(
    fc.property(responses, fc.integer({ min: 1, max: 50 }), (text, packetBytes) => {
      expect(read(text, packetBytes)).toEqual(read(text));
    }),
  );
});

test.each([
  ['a length', 'Content-Length: 6\r\n\r\nno €, and more', 'no €'],
  ['chunks', 'transfer-encoding: Chunked\r\n\r\n3;a=b\r\nno \r\n3\r\n€\r\n0\r\n\r\n', 'no €'],
  ['no chunks', 'Transfer-Encoding: chunked\r\n\r\n0\r\n\r\n', ''],
])('a body with %s ends without the connection', (_, rest, body) => {
  for (const packetBytes of [1, 7, Infinity])
    expect(read(`HTTP/1.1 503 Down\r\n${rest}`, packetBytes)).toEqual({
      isComplete: true,
      statusCode: 503,
      body,
    });
});

test('the response to HEAD ends with its headers', () => {
  const text = 'HTTP/1.1 302 Found\r\nLOCATION:  /next \r\nContent-Length: 9\r\n\r\n';
  expect(read(text, 1, true)).toEqual({
    isComplete: true,
    statusCode: 302,
    location: '/next',
    body: '',
  });
});

test('another protocol fails at once, and is not quoted', () => {
  expect(() => read('SSH-2.0-secret')).toThrow(/^(?!.*secret).*status line/);
});

test.each([
  ['a header', 'HTTP/1.1 200 OK\r\nA: ', 'x'],
  ['informational responses', '', 'HTTP/1.1 100 Continue\r\n\r\n'],
])('%s without an end fail at the limit', (_, start, repeated) => {
  const text = start + repeated.repeat(PROBE_HEAD_BYTES_MAX / repeated.length + 1);
  expect(() => read(text, 1_000)).toThrow(String(PROBE_HEAD_BYTES_MAX));
});
