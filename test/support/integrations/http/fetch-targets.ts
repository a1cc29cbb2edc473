/** The servers that `programs/fetch-cases.mjs` calls. */
import { buffer } from 'node:stream/consumers';
import { gzipSync } from 'node:zlib';
import { onTestFinished } from 'vitest';
import { HttpFixture, type RequestHandler, startServer } from './support.js';

async function describeForm(body: Buffer, type: string): Promise<string> {
  const form = await new Response(body as never, { headers: { 'content-type': type } }).formData();
  return [...form]
    .map(([name, it]) => `${name}=${typeof it === 'string' ? it : it.name}`)
    .join(' ');
}

const echo =
  (name = ''): RequestHandler =>
  async (request, response) => {
    const { method, url, headers } = request;
    const body = await buffer(request).catch(() => undefined);
    const { pathname, searchParams: query } = new URL(`http://server${url}`);
    if (body === undefined || pathname === '/api/hang') return;
    if (pathname === '/api/go')
      return response.writeHead(Number(query.get('status')), { location: query.get('to')! }).end();
    if (pathname === '/api/gzip')
      return response.setHeader('content-encoding', 'gzip').end(gzipSync('decompressed'));
    if (pathname === '/api/size') return response.end(`${body.length}`);
    if (pathname === '/api/length') return response.end(headers['content-length'] ?? 'none');
    if (pathname === '/api/type') return response.end(headers['content-type'] ?? 'none');
    if (pathname === '/api/form')
      return response.end(await describeForm(body, headers['content-type']!));
    const flags = [headers['transfer-encoding'], headers.authorization && 'authorized'];
    return response.end([name, method, url, `${body}`, ...flags].filter(Boolean).join(' '));
  };

/** It closes every connection, because some runtimes retry by themselves on a reused one. */
function failOnce(): RequestHandler {
  const seenUrls = new Set<string>();
  return async (request, response) => {
    const { url = '', socket } = request;
    const { length } = await buffer(request);
    response.setHeader('connection', 'close');
    if (url.startsWith('/size')) response.end(`${length}`);
    else if (seenUrls.has(url)) response.end('retried');
    else if (url.startsWith('/reset-once')) socket.resetAndDestroy();
    else if (url.startsWith('/close-once')) socket.end();
    seenUrls.add(url);
  };
}

/** Starts them for the current test. `other` is the HOST:PORT of a server that is in no service. */
export async function startFetchTargets() {
  const fixture = await HttpFixture.start();
  onTestFinished(() => fixture[Symbol.asyncDispose]());
  const listen = async (handler: RequestHandler): Promise<number> => {
    const server = await startServer('', handler);
    onTestFinished(() => server.crash());
    return server.port;
  };
  await fixture.serve('live', { handler: echo(), basePath: '/api' });
  const flaky = failOnce();
  for (let i = 0; i < 2; i++) await fixture.client.register('flaky', await listen(flaky));
  const other = `127.0.0.1:${await listen(echo('other'))}`;
  await fixture.registerDead('dead');
  return { fixture, other };
}
