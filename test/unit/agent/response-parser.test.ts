/** Tests the proxy's HTTP response parser. Each input is parsed whole and byte by byte. */
import { describe, expect, test } from 'vitest';
import { ResponseParser } from '../../../src/agent/proxy/response-parser.js';

const OK = 'HTTP/1.1 200 OK\r\n';
const CHUNKED = `${OK}Transfer-Encoding: chunked\r\n\r\n`;

describe.each([1, 1_000_000])('in pieces of %i bytes', (size) => {
  function parse(input: string, isHeadRequest = false) {
    const bytes = Buffer.from(input, 'latin1');
    const statuses: number[] = [];
    let body = '';
    let rest: string | undefined;
    const parser = new ResponseParser(
      { onHead: ({ status }) => statuses.push(status), onData: (chunk) => (body += chunk) },
      isHeadRequest,
    );
    for (let i = 0; i < bytes.length; i += size) {
      const following = parser.push(bytes.subarray(i, i + size));
      if (following !== undefined) rest = `${rest ?? ''}${following}`;
    }
    const { isKeepAlive, rawTrailers, endsAtClose, lastChunk = '' } = parser;
    return { statuses, body: body + lastChunk, rest, isKeepAlive, rawTrailers, endsAtClose };
  }

  test.each([
    [`${OK}Content-Length: 2\r\n\r\nabX`, { body: 'ab', rest: 'X', isKeepAlive: true }],
    [`${OK}Content-Length: 3\r\n\r\nab`, { rest: undefined, endsAtClose: false }],
    [`${OK}Content-Length: 0\r\nConnection: Close\r\n\r\n`, { rest: '', isKeepAlive: false }],
    ['HTTP/1.0 200\r\n\r\nab', { body: 'ab', endsAtClose: true, isKeepAlive: false }],
    ['HTTP/1.1 304 No\r\nContent-Length: 2\r\n\r\n', { body: '', rest: '' }],
    ['HTTP/1.1 100 Go\r\n\r\nHTTP/1.1 204 No\r\n\r\n', { statuses: [100, 204], rest: '' }],
    ['HTTP/1.1 101 Go\r\n\r\nab', { body: '', rest: 'ab' }],
    [
      `${CHUNKED}2;x=y\r\nab\r\nA\r\n01\r\n456789\r\n0\r\nSum: \xa0 \r\n\r\nX`,
      { body: 'ab01\r\n456789', rawTrailers: ['Sum', '\xa0'], rest: 'X' },
    ],
  ])('%j is parsed as %j', (input, expected) => {
    expect(parse(input)).toMatchObject(expected);
  });

  test('the response to HEAD has no body', () => {
    expect(parse(`${OK}Content-Length: 2\r\n\r\n`, true).rest).toBe('');
  });

  test.each([
    '-ERR unknown command\r\n',
    'HTTP/1.1 200 OK\nA: b\n\n',
    `${OK}A : b\r\n\r\n`,
    `${OK}A: b\r\n c\r\n\r\n`,
    `${OK}Content-Length: -1\r\n\r\n`,
    `${OK}Content-Length: 1\r\nContent-Length: 2\r\n\r\n`,
    `${OK}Content-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n`,
    `${OK}Transfer-Encoding: gzip\r\n\r\n`,
    `${CHUNKED}-1\r\n`,
    `${CHUNKED}1\r\nab\r\n`,
  ])('%j is rejected', (input) => {
    expect(() => parse(input)).toThrow();
  });

  test('endless trailers are rejected', () => {
    expect(() => parse(`${CHUNKED}0\r\n${`A: ${'b'.repeat(97)}\r\n`.repeat(700)}`)).toThrow();
  });
});
