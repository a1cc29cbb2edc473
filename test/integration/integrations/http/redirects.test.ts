/**
 * Tests redirects from instances that have a base path, as followed by `fetch`, by undici and by
 * libraries that use an Agent.
 */
import { once } from 'node:events';
import { get, type IncomingMessage } from 'node:http';
import { text } from 'node:stream/consumers';
import { interceptors, request } from 'undici';
import { afterEach, beforeEach, describe, expect, onTestFinished, test } from 'vitest';
import { type HttpAddress, rewriteLocation } from '../../../../src/integrations/http/address.js';
import { createAgent } from '../../../../src/integrations/http/agent/index.js';
import { createDispatcher, createFetch } from '../../../../src/integrations/http/index.js';
import {
  HttpFixture,
  type RequestHandler,
  startServer,
} from '../../../support/integrations/http/support.js';

describe('Location header rewriting', () => {
  const place: HttpAddress = { isSecure: false, authority: '10.0.0.1:80', base: '/api' };
  const from = '/api/a/b?q=1';

  test.each([
    ['/api/target', '/target'],
    ['/api/target?x=1&y=/api/z#part', '/target?x=1&y=/api/z#part'],
    ['/api', '/'],
    ['/api/', '/'],
    ['c', '/a/c'],
    ['../c', '/c'],
    ['?x=2', '/a/b?x=2'],
    ['http://10.0.0.1/api/target', '/target'],
    ['http://10.0.0.1:80/api/target', '/target'],
    ['//10.0.0.1/api/target', '/target'],
    ['/api//other.example/x', '/.//other.example/x'],
    ['/login', 'http://10.0.0.1/login'],
    ['/apis/x', 'http://10.0.0.1/apis/x'],
    ['../../c', 'http://10.0.0.1/c'],
    ['/api/../c', 'http://10.0.0.1/c'],
    ['https://10.0.0.1/api/x', 'https://10.0.0.1/api/x'],
    ['http://other.example/api/x?q', 'http://other.example/api/x?q'],
    ['//other.example/x', 'http://other.example/x'],
    ['http://[', 'http://['],
  ])('the redirect location %s is rewritten to %s for the caller', (location, told) => {
    expect(rewriteLocation(location, place, from)).toBe(told);
  });

  test('without a base path, only the host of a redirect location is rewritten', () => {
    const bare = { ...place, base: '' };
    expect(rewriteLocation('/target', bare, '/a')).toBe('/target');
    expect(rewriteLocation('http://10.0.0.1:80/target', bare, '/a')).toBe('/target');
  });
});

let world: HttpFixture;

beforeEach(async () => {
  world = await HttpFixture.start();
});

afterEach(() => world[Symbol.asyncDispose]());

/**
 * Request handler that redirects `/api/go/303?to=…` with the status in the path, and echoes the
 * method and URL of any other request.
 */
const redirecting: RequestHandler = (asked, response) => {
  asked.resume();
  const url = new URL(asked.url!, 'http://x');
  const status = /^\/api\/go\/(\d+)$/.exec(url.pathname)?.[1];
  if (status === undefined) response.end(`${asked.method} ${asked.url}`);
  else response.writeHead(Number(status), { location: url.searchParams.get('to')! }).end();
};

async function serveBelow(basePath: string): Promise<number> {
  const server = await startServer('a', redirecting);
  onTestFinished(() => server.crash());
  const place = { address: '127.0.0.1', port: server.port, basePath };
  await world.client.register('web', place);
  await world.discovery.ready();
  return server.port;
}

test('fetch follows redirects within the base path, outside it, and to another server', async () => {
  const port = await serveBelow('/api');
  const other = await startServer('other');
  onTestFinished(() => other.crash());
  const ask = createFetch(world.discovery);
  const said = async (status: number, to: string, init?: RequestInit) =>
    (await ask(`/go/${status}?to=${encodeURIComponent(to)}`, init)).text();
  expect(await said(302, '/api/target?x=1')).toBe('GET /api/target?x=1');
  expect(await said(302, 'target')).toBe('GET /api/go/target');
  expect(await said(302, '../target')).toBe('GET /api/target');
  expect(await said(302, '../../target')).toBe('GET /target');
  expect(await said(302, `http://127.0.0.1:${port}/api/target`)).toBe('GET /api/target');
  expect(await said(302, `http://127.0.0.1:${other.port}/api/target`)).toBe('other');
  const post = { method: 'POST', body: 'text' };
  expect(await said(303, '/api/target', post)).toBe('GET /api/target');
  expect(await said(307, '/api/target', post)).toBe('POST /api/target');
  expect(await said(308, '/api/target', post)).toBe('POST /api/target');
});

test('a dispatcher with undici’s redirect interceptor follows redirects within the base path', async () => {
  await serveBelow('/api');
  const bare = createDispatcher(world.client);
  onTestFinished(() => bare.close());
  const dispatcher = bare.compose(interceptors.redirect({ maxRedirections: 2 }));
  const url = 'http://web.rollcall/go/307?to=/api/target';
  const { body } = await request(url, { dispatcher });
  expect(await body.text()).toBe('GET /api/target');
});

test('an Agent rewrites the Location header so that callers can follow redirects manually', async () => {
  await serveBelow('/api');
  const other = await startServer('other');
  onTestFinished(() => other.crash());
  const agent = createAgent(world.discovery);
  onTestFinished(() => agent.destroy());
  const follow = async (url: URL): Promise<string> => {
    const [response] = (await once(get(url, { agent }), 'response')) as [IncomingMessage];
    const { location } = response.headers;
    if (location === undefined) return text(response);
    response.resume();
    expect(response.rawHeaders).toContain(location);
    return follow(new URL(location, url));
  };
  const said = (to: string) => follow(new URL(`http://orders/go/302?to=${to}`));
  expect(await said('/api/target')).toBe('GET /api/target');
  expect(await said('../../target')).toBe('GET /target');
  expect(await said(`http://127.0.0.1:${other.port}/x`)).toBe('other');
  expect(await said('http://orders/target')).toBe('GET /api/target');
});
