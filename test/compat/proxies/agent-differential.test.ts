/**
 * Sends the same requests directly, through Caddy and through the agent. The agent must give the
 * direct result, except in the cases that the table in its reference lists.
 */
import { readFileSync } from 'node:fs';
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { expect, test } from 'vitest';
import { listen } from '../../support/agent/proxy.js';
import { shorten, startRoutes } from '../../support/agent/routes.js';
import { hasCommand } from '../../support/system/languages.js';

const REFERENCE = new URL('../../../docs/reference/agent.md', import.meta.url);
const WEB = 'http://web.rollcall.internal';
const LARGE = ['--data-binary', '@large'];
const NO_EXPECT = ['-H', 'Expect:'];
const UPGRADE = ['-H', 'Connection: Upgrade', '-H', 'Upgrade: websocket'];
const OK = 'HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Type: a/b\r\n';
const BODY = 'Content-Length: 2\r\n\r\nok';
const CHUNKED = 'Transfer-Encoding: chunked\r\n\r\n2\r\nok\r\n';
const redirect = (location: string) =>
  `${OK.replace('200 OK', '302 Found')}Location: ${location}\r\n${BODY}`;

/** Responses that the server writes to its socket as they are. */
const RESPONSES: Readonly<Record<string, string>> = {
  'A response that ends with its connection': `${OK}\r\nok`,
  'An HTTP/1.0 response': `${OK.replace('1.1', '1.0')}\r\nok`,
  'Status 204': 'HTTP/1.1 204 No Content\r\nConnection: close\r\n\r\n',
  'Status 304': 'HTTP/1.1 304 Not Modified\r\nConnection: close\r\nETag: "a"\r\n\r\n',
  'An unknown status without a reason': OK.replace('200 OK', '499') + BODY,
  'Early hints': `HTTP/1.1 103 Early Hints\r\nLink: </a>; rel=preload\r\n\r\n${OK}${BODY}`,
  'Status 102': `HTTP/1.1 102 Processing\r\n\r\n${OK}${BODY}`,
  'Repeated and empty response headers': `${OK}Set-Cookie: a=1\r\nSet-Cookie: b=2\r\nA:\r\n${BODY}`,
  'A response header that is not ASCII': `${OK}A: \xe6\x96\x87\r\n${BODY}`,
  'A response header of 40 kB': `${OK}A: ${'a'.repeat(40_000)}\r\n${BODY}`,
  '2,500 response headers': `${OK}${'A: 1\r\n'.repeat(2_500)}${BODY}`,
  'Response headers above 64 KiB': `${OK}A: ${'a'.repeat(70_000)}\r\n${BODY}`,
  'A trailer': `${OK}${CHUNKED}0\r\nSum: 1\r\n\r\n`,
  'A `Trailer` header': `${OK}Trailer: Sum\r\n${CHUNKED}0\r\nSum: 1\r\n\r\n`,
  'A compressed response': `${OK}Content-Encoding: gzip\r\n\r\n${gzipSync('ok').toString('latin1')}`,
  'A large response': `${OK}\r\n${'abc'.repeat(3_000_000)}`,
  'A truncated stream': OK + CHUNKED,
  'A relative redirect': redirect('../a b'),
  'An absolute redirect': redirect(`${WEB}/a`),
  'A redirect to another site': redirect('HTTP://Example.com:80'),
  'A response with bare line feeds': (OK + BODY).replaceAll('\r', ''),
  'A folded response header': `${OK}A: 1\r\n 2\r\n${BODY}`,
  'A repeated `Content-Length`': `${OK}Content-Length: 2\r\n${BODY}`,
  'No response': '',
};

/** The arguments of curl for each case. */
const CASES: Readonly<Record<string, readonly string[]>> = {
  'A name with a port': ['http://web.localhost:8658/'],
  'A name in uppercase with a final dot': ['http://WEB.rollcall.internal.:81/'],
  'A path that is not normalized': [`${WEB}//a/../%2f%7e;b?c=%zz&d=[|]`],
  'A URL of 30 kB': [`${WEB}/${'a'.repeat(30_000)}`],
  'A cookie of 40 kB': [WEB, '-H', `Cookie: a=${'a'.repeat(40_000)}`],
  'Request headers above 64 KiB': [WEB, '-H', `A: ${'a'.repeat(70_000)}`],
  'Unusual request headers': [
    WEB,
    '-H',
    'A_b: 文',
    '-H',
    'C;',
    '-H',
    'D: 1',
    '-H',
    'D: 2',
    '-u',
    'a:b',
  ],
  '`TE: trailers`': [WEB, '-H', 'TE: trailers'],
  'A header that `Connection` names': [WEB, '-H', 'Connection: a', '-H', 'A: 1'],
  'A foreign `Origin`': [WEB, '-H', 'Origin: https://example.com'],
  HEAD: [WEB, '--head'],
  PROPFIND: [WEB, '-X', 'PROPFIND', '-d', 'a'],
  'A method that Node.js does not know': [WEB, '-X', 'BAN'],
  'GET with a body': [WEB, '-X', 'GET', '-d', 'a'],
  'POST without a body or a length': [WEB, '-X', 'POST'],
  'An HTTP/1.0 request': [WEB, '--http1.0'],
  'An offer of HTTP/2': [WEB, '--http2'],
  'A large upload': [WEB, ...LARGE, ...NO_EXPECT],
  'An upload with Expect': [WEB, ...LARGE],
  'A chunked upload': [WEB, ...LARGE, ...NO_EXPECT, '-H', 'Transfer-Encoding: chunked'],
  'A response before the upload': [`${WEB}/early`, ...LARGE],
  'A response during the upload': [`${WEB}/early`, ...LARGE, ...NO_EXPECT],
  'An ignored upgrade': [WEB, ...UPGRADE],
  ...Object.fromEntries(
    Object.keys(RESPONSES).map((name) => [name, [`${WEB}/raw?${encodeURIComponent(name)}`]]),
  ),
};

/** Headers that either proxy adds to every request. Other tests cover the agent's. */
const ADDED_HEADERS = /^(connection|x-forwarded-.*|rollcall-hops|accept-encoding|via)$/;

const respond: http.RequestListener = async (request, response) => {
  const { method, url = '', headers, socket } = request;
  if (url.startsWith('/raw?'))
    return void socket.end(RESPONSES[decodeURIComponent(url.slice(5))]!, 'latin1');
  response.setHeader('Content-Type', 'text/plain');
  if (url === '/early') return void response.writeHead(413, { 'Content-Length': 2 }).end('no');
  if (headers.expect !== undefined) response.writeContinue();
  const received = Object.entries(headers).filter(([name]) => !ADDED_HEADERS.test(name));
  response.end(shorten(JSON.stringify([method, url, received.sort(), await text(request)])));
};

/** Summarizes a result as the table does: by its status if that differs from the direct one. */
function summarize(result: string, direct: string): string {
  const [status, directStatus] = [result, direct].map((lines) => lines.split('\n')[0]);
  if (result === direct) return 'same';
  return status === directStatus ? 'changed' : status!;
}

test('the agent differs from a direct connection only as its reference says', {
  timeout: 600_000,
}, async ({ skip }) => {
  skip(!hasCommand('caddy') || !hasCommand('curl'), 'not installed: caddy or curl');
  const server = http
    .createServer({ maxHeaderSize: 1_000_000 }, respond)
    .on('checkContinue', respond);
  // Node.js cannot parse an unknown method, which other servers accept.
  server.on('clientError', (_, socket) => socket.end(OK + BODY));
  const { compare } = await startRoutes(await listen(server), '/');
  const rows = readFileSync(REFERENCE, 'utf8').matchAll(
    /^\| (.+?) \| (same|changed|\d+) \| (changed|\d+) \|/gm,
  );
  const table = new Map([...rows].map(([, name, caddy, agent]) => [name!, { caddy, agent }]));
  expect(Object.keys(CASES)).toEqual(expect.arrayContaining([...table.keys()]));
  for (const [name, args] of Object.entries(CASES)) {
    const { direct, caddy, agent } = await compare(args);
    const row = table.get(name);
    const caddySummary = summarize(caddy, direct);
    if (row !== undefined) expect.soft(caddySummary, `${name}, Caddy`).toBe(row.caddy);
    for (const [route, result] of Object.entries(agent)) {
      const label = `${name}, ${route} (Caddy: ${caddySummary})`;
      if (row === undefined) expect.soft(result, label).toBe(direct);
      else expect.soft(summarize(result, direct), label).toBe(row.agent);
    }
  }
});
