/** Responses of healthy servers that violate HTTP, or its usual limits. Consul's checks pass all. */
const OK = 'HTTP/1.1 200 OK\r\n';
const CHUNKED = 'Transfer-Encoding: chunked\r\n';

export const SLOPPY_RESPONSES: Readonly<Record<string, string>> = {
  'bare line feeds': 'HTTP/1.1 200 OK\nContent-Length: 2\n\nok',
  'no reason phrase': 'HTTP/1.0 200\n\n',
  'two spaces before the status': 'HTTP/1.1  200 OK\r\n\r\n',
  'a control character in the reason phrase': 'HTTP/1.1 200 O\x01K\r\r\n\r\n',
  'an unknown version': 'HTTP/1.2 200 OK\r\n\r\n',
  'a space before a colon': `${OK}Server : nc\r\nContent-Length : 2\r\n\r\nok`,
  'a space in a header name': `${OK}Content Type: text/plain\r\n\r\nok`,
  'a folded header': `${OK}Server: a\r\n b\r\n\r\n`,
  'a repeated length': `${OK}Content-Length: 2\r\nContent-Length: 2\r\n\r\nok`,
  'a tab after the length': `${OK}Content-Length: 2\t\r\n\r\nok`,
  'an empty length': `${OK}Content-Length: \r\n\r\n`,
  'a length and chunks': `${OK}Content-Length: 2\r\n${CHUNKED}\r\n2\r\nok\r\n0\r\n\r\n`,
  'malformed chunks': `${OK}${CHUNKED}\r\nok`,
  'a body that is too long': `${OK}Content-Length: 1\r\n\r\nok`,
  'a body that is too short': `${OK}Content-Length: 10\r\n\r\nok`,
  'a body after 204': 'HTTP/1.1 204 No Content\r\nContent-Length: 2\r\n\r\nok',
  'informational responses': `HTTP/1.1 100 Continue\n\nHTTP/1.1 103 Early Hints\r\n\r\n${OK}\r\n`,
  'a header of 100 kB': `${OK}Set-Cookie: ${'x'.repeat(100_000)}\r\n\r\n`,
};

/** Responses on which Consul's checks fail. */
export const BROKEN_RESPONSES: Readonly<Record<string, string>> = {
  'no status line': 'ok\n',
  'a status of four digits': 'HTTP/1.1 2000 OK\r\n\r\n',
  'no blank line': OK,
  'a body in place of a header': `${OK}ok\r\n\r\n`,
  'conflicting lengths': `${OK}Content-Length: 2\r\nContent-Length: 3\r\n\r\nok`,
  'a length that is no number': `${OK}Content-Length: two\r\n\r\nok`,
  'only an informational response': 'HTTP/1.1 100 Continue\r\n\r\n',
};
