/** Tests how the agent's HTTP proxy forwards, balances and retries requests. */

import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import http from 'node:http';
import https from 'node:https';
import net from 'node:net';
import { text } from 'node:stream/consumers';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import * as limits from '../../../src/agent/proxy/limits.js';
import { startProxy } from '../../../src/agent/proxy/proxy.js';
import { getRuntime } from '../../../src/agent/proxy/runtime.js';
import { isAssignedToNewVersion } from '../../../src/common/catalog/traffic-split.js';
import { TLS_HANDSHAKE_TIMEOUT_MS } from '../../../src/common/lib/time/connect-timer.js';
import {
  connectRaw,
  echoRequest,
  getResponse,
  listen,
  openRequest,
  type ProxyFixture,
  serveHttp,
  startProxyFixture,
} from '../../support/agent/proxy.js';
import { writeRelease } from '../../support/builders/release.js';
import { until } from '../../support/fault-injection/drill.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { createAuthority } from '../../support/security/certificates.js';

let fixture: ProxyFixture;
beforeEach(async () => {
  fixture = await startProxyFixture();
});

async function addInstance(handler: http.RequestListener, tags = {}) {
  return fixture.register('web', await serveHttp(handler), { tags });
}

/** Registers an instance whose requests the test handles, one for each call of the result. */
async function addManualInstance() {
  const requests: [http.IncomingMessage, http.ServerResponse][] = [];
  await addInstance((request, response) => requests.push([request, response]));
  return () => until(() => requests.shift(), 'a request');
}

/** Registers instances that reset the connection of the first request and echo the others. */
async function addInstancesThatFailOnce(count: number) {
  const seen = { requests: 0 };
  for (let i = 0; i < count; i++)
    await addInstance((request, response) => {
      if (seen.requests++ > 0) echoRequest(request, response);
      else request.resume().on('end', () => request.socket.destroy());
    });
  return seen;
}

/** Returns the length of a socket's send queue, from Linux's socket table. */
function readUnsentBytes(localPort: number, remotePort: number): number {
  const [local, remote] = [localPort, remotePort].map((it) => it.toString(16).padStart(4, '0'));
  const row = new RegExp(`:${local} \\w+:${remote} \\w+ (\\w+):`, 'i');
  return Number.parseInt(row.exec(readFileSync('/proc/self/net/tcp', 'latin1'))?.[1] ?? '0', 16);
}

const RESPONSE_TIMEOUT_MS = 60_000;
const GET = 'GET / HTTP/1.1\r\nHost: web.localhost\r\n\r\n';

describe('forwarding', () => {
  test.each(['web.localhost:8658', 'WEB.rollcall.internal'])(
    'a request for %s reaches an instance under its base path, without hop-by-hop headers',
    async (host) => {
      const port = await serveHttp(echoRequest);
      await fixture.client.register('web', { address: '127.0.0.1', port, basePath: '/v2' });
      const connection = 'x-private, content-length';
      const headers = { host, connection, 'x-private': 1, 'proxy-authorization': 'p', 'x-kept': 1 };
      const { body } = await fixture.send({ method: 'POST', path: '/a?b', headers, body: 'hello' });
      expect(JSON.parse(body)).toEqual({
        method: 'POST',
        url: '/v2/a?b',
        body: 'hello',
        headers: {
          host,
          'x-forwarded-for': '127.0.0.1',
          'x-forwarded-host': host,
          'x-forwarded-proto': 'http',
          connection: 'keep-alive',
          'content-length': '5',
          'rollcall-hops': '1',
          'x-kept': '1',
        },
      });
    },
  );

  test('a response keeps its repeated headers and trailers, and its redirect stays in the proxy', async () => {
    await addInstance(({ socket }, response) => {
      response.writeHead(302, {
        location: `http://127.0.0.1:${socket.localPort}/b`,
        'set-cookie': ['a', 'b'],
      });
      response.addTrailers({ checksum: '7' });
      response.end('moved');
    });
    expect(await fixture.send()).toMatchObject({
      status: 302,
      headers: { location: '/b', 'set-cookie': ['a', 'b'] },
      trailers: { checksum: '7' },
    });
  });

  test.each(['Content-Length: 2', 'Connection: close'])(
    'a header that is not ASCII passes unchanged after %s',
    async (framing) => {
      const value = Buffer.from('attachment; filename="文.txt"').toString('latin1');
      const response = `HTTP/1.1 200 OK\r\n${framing}\r\nContent-Disposition: ${value}\r\n\r\nok`;
      const server = net.createServer((socket) =>
        socket.once('data', () => socket.end(response, 'latin1')),
      );
      await fixture.register('web', await listen(server));
      expect((await fixture.send()).headers['content-disposition']).toBe(value);
    },
  );

  test('an https instance is called over TLS, and its certificate is verified', async () => {
    const { certificate: cert, key } = createAuthority('ca').issue('web');
    const port = await listen(https.createServer({ cert, key }, (_, reply) => reply.end('tls')));
    await fixture.client.register('web', { address: '127.0.0.1', port, protocol: 'https' });
    expect(await fixture.send()).toMatchObject({ status: 502, error: 'connect_failed' });
    vi.stubEnv('NODE_TLS_REJECT_UNAUTHORIZED', '0');
    onTestFinished(() => void vi.unstubAllEnvs());
    expect((await fixture.send()).body).toBe('tls');
  });

  test('a name matches as in DNS, where a hyphen stands for an underscore', async () => {
    const register = async (name: string) =>
      fixture.register(name, await serveHttp((_, response) => response.end(name)));
    await Promise.all(['Order_API', 'a_b', 'a-b'].map(register));
    const call = async (name: string) =>
      (await fixture.send({ headers: { host: `${name}.localhost` } })).body;
    const names = ['order-api', 'order_api', 'a_b', 'a-b'];
    expect(await Promise.all(names.map(call))).toEqual(['Order_API', 'Order_API', 'a_b', 'a-b']);
    expect(await fixture.catalog.resolveServiceName('order-api'), 'in Consul').toBe('order-api');
  });

  test('both bodies stream while neither has ended', async () => {
    await addInstance((request, response) => {
      response.flushHeaders();
      request.pipe(response);
    });
    const request = openRequest(fixture.port, { method: 'POST' });
    request.flushHeaders();
    const response = await getResponse(request);
    request.write('first');
    expect(String((await once(response, 'data'))[0])).toBe('first');
    request.end('last');
    expect(await text(response)).toBe('last');
  });

  test('the headers of a response with a length do not wait for its body', async () => {
    await addInstance((_, reply) => reply.writeHead(200, { 'content-length': 2 }).flushHeaders());
    expect((await getResponse(openRequest(fixture.port).end())).statusCode).toBe(200);
  });

  test.each(['HEAD / HTTP/1.1', 'GET / HTTP/1.0'])(
    '%s gets a response that announces trailers',
    async (line) => {
      const head = 'HTTP/1.1 200 OK\r\nTrailer: a\r\nTransfer-Encoding: chunked\r\n\r\n';
      const response = line.startsWith('HEAD') ? head : `${head}0\r\na: 1\r\n\r\n`;
      const server = net.createServer((socket) => socket.once('data', () => socket.end(response)));
      await fixture.register('web', await listen(server));
      const raw = connectRaw(fixture.port);
      raw.socket.write(GET.replace('GET / HTTP/1.1', line));
      expect(await raw.waitFor('\r\n')).toMatch(/^HTTP\/1.1 200/);
    },
  );

  test('large bodies pass intact in both directions', async () => {
    await addInstance((request, response) => request.pipe(response));
    const body = '0123456789'.repeat(2_000_000);
    expect((await fixture.send({ method: 'PUT', body })).body === body).toBe(true);
  });

  test('the instance decides whether a request with Expect continues', async () => {
    const server = http.createServer().on('checkContinue', (request, response) => {
      if (request.url === '/no') return void response.writeHead(413).end();
      response.writeContinue();
      request.pipe(response);
    });
    await fixture.register('web', await listen(server));
    const head =
      'HTTP/1.1\r\nHost: web.localhost\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\n';
    const [accepted, rejected] = [connectRaw(fixture.port), connectRaw(fixture.port)];
    accepted.socket.write(`POST /yes ${head}`);
    await accepted.waitFor('100 Continue');
    accepted.socket.write('body');
    await accepted.waitFor('body');
    rejected.socket.write(`POST /no ${head}`);
    expect(await rejected.closed).toMatch(/^HTTP\/1.1 413/);
  });

  test('an HTTP/1.0 client gets no interim response, and its Expect is ignored', async () => {
    const server = http.createServer((request, response) => {
      response.writeContinue();
      response.writeEarlyHints({ link: '</a>; rel=preload' });
      request.resume().on('end', () => response.end(`expect: ${request.headers.expect}`));
    });
    await fixture.register('web', await listen(server));
    const { socket, closed } = connectRaw(fixture.port);
    socket.write(
      'POST / HTTP/1.0\r\nHost: web.localhost\r\nExpect: 100-continue\r\nContent-Length: 4\r\n\r\nbody',
    );
    expect(await closed).toMatch(/^HTTP\/1.1 200 .*expect: undefined$/s);
  });

  test("an offer of TLS, as from Apache's HttpClient, is ignored and keeps the connection open", async () => {
    const server = http.createServer(({ url, headers }, response) =>
      response.end(`${url} ${headers.upgrade}`),
    );
    await fixture.register('web', await listen(server));
    const client = connectRaw(fixture.port);
    const head = 'HTTP/1.1\r\nHost: web.localhost\r\nConnection:';
    client.socket.write(`GET /a ${head} Upgrade\r\nUpgrade: TLS/1.2\r\n\r\n`);
    await client.waitFor('/a ');
    client.socket.write(`GET /b ${head} close\r\n\r\n`);
    expect(await client.closed).toMatch(/\/a undefined.*\/b undefined$/s);
  });

  test('a WebSocket upgrade passes, with the bytes that follow both handshakes', async () => {
    const server = http.createServer().on('upgrade', (request, socket) => {
      const upgrade = `Connection: Upgrade\r\nUpgrade: ${request.headers.upgrade}`;
      if (request.url === '/no') return void socket.end('HTTP/1.1 401 No\r\n\r\nlog in');
      socket.write(`HTTP/1.1 101 Switching Protocols\r\n${upgrade}\r\n\r\nhello `);
      socket.pipe(socket);
    });
    await fixture.register('web', await listen(server));
    const head =
      'HTTP/1.1\r\nHost: web.localhost\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n\r\n';
    const [accepted, rejected] = [connectRaw(fixture.port), connectRaw(fixture.port)];
    accepted.socket.write(`GET / ${head}early `);
    await accepted.waitFor('early');
    await fixture.time.advance(2 * RESPONSE_TIMEOUT_MS);
    accepted.socket.end('late');
    expect(await accepted.closed).toMatch(/^HTTP\/1.1 101.*websocket\r\n\r\nhello early late$/s);
    rejected.socket.write(`GET /no ${head}`);
    expect(await rejected.closed).toMatch(/^HTTP\/1.1 401.*log in/s);
    await until(async () => (await fixture.readMetric('connections')) === 0, 'no connections');
  });

  test("requests that offer h2c, as Java's do, are forwarded with their bodies as HTTP/1.1", async () => {
    await addInstance(echoRequest);
    const agent = new http.Agent({ keepAlive: true });
    const headers = {
      connection: 'Upgrade, HTTP2-Settings',
      upgrade: 'h2c',
      'http2-settings': 'A',
    };
    for (const body of ['a', '', 'b'.repeat(500_000), 'c']) {
      const echo = JSON.parse((await fixture.send({ method: 'POST', headers, body, agent })).body);
      expect([echo.body, echo.headers.upgrade]).toEqual([body, undefined]);
    }
    expect(await fixture.readMetric('connections')).toBe(1);
  });

  test('pipelined requests are answered in order', async () => {
    await addInstance(({ url }, response) => response.end(`<${url}>`));
    const raw = connectRaw(fixture.port);
    raw.socket.write(['/1', '/2', '/3'].map((path) => GET.replace('/', path)).join(''));
    expect((await raw.waitFor('</3>')).match(/<.*?>/g)).toEqual(['</1>', '</2>', '</3>']);
  });

  test('closing the proxy lets a request in progress finish', async () => {
    const nextRequest = await addManualInstance();
    const pending = fixture.send();
    const [, response] = await nextRequest();
    const closed = fixture.proxy.close(1_000);
    response.end('done');
    expect((await pending).body).toBe('done');
    await closed;
  });
});

describe('connection reuse', () => {
  /** Returns a function that sends requests to the proxy on one connection, and returns a status. */
  function connectCaller() {
    const agent = new http.Agent({ keepAlive: true, maxSockets: 1 });
    onTestFinished(() => agent.destroy());
    return async (method: string, path = '/') =>
      (await fixture.send({ agent, method, path })).status;
  }

  /** Registers an instance that ends a connection, unannounced, after a request that `isLast`. */
  async function addClosingInstance(isLast: (request: http.IncomingMessage) => boolean) {
    const sockets = new Map<net.Socket, boolean>();
    const registration = await addInstance((request, response) => {
      if (sockets.get(request.socket)) return void request.socket.destroy();
      sockets.set(request.socket, isLast(request));
      response.writeHead(Number(request.url!.slice(1) || 200)).end();
    });
    return { sockets, registration };
  }

  test('consecutive requests share one connection, which closes when the instance leaves', async () => {
    const { sockets, registration } = await addClosingInstance(() => false);
    const send = connectCaller();
    await fixture.send();
    await fixture.send();
    for (const method of ['GET', 'POST', 'GET']) await send(method);
    expect(sockets.size).toBe(1);
    await Promise.all([once([...sockets.keys()][0]!, 'close'), registration.close()]);
  });

  test('POSTs share a connection once it has stayed open', async () => {
    const { sockets } = await addClosingInstance(() => false);
    const send = connectCaller();
    await send('GET');
    await fixture.time.advance(limits.UNANNOUNCED_CLOSE_MS);
    for (let i = 0; i < 3; i++) await send('POST');
    expect(sockets.size).toBe(1);
  });

  // uvicorn closes a connection when a background task fails, at any time after the response.
  test('a POST on a new connection gets a new one, which is not kept', async () => {
    const { sockets } = await addClosingInstance(({ url }) => url === '/201');
    for (const path of ['/', '/', '/201']) await fixture.send({ path });
    expect(await connectCaller()('POST')).toBe(200);
    await until(() => [...sockets.keys()][1]!.destroyed, 'the second connection is closed');
  });

  // uWSGI closes every connection just after its response.
  test('a POST gets a new connection while the instance has kept none open', async () => {
    await addClosingInstance(() => true);
    const send = connectCaller();
    for (const method of ['POST', 'POST', 'POST', 'GET', 'POST', 'GET', 'GET', 'POST'])
      expect(await send(method), method).toBe(200);
  });

  // Apache closes idle connections in a graceful reload. libcurl then repeats a POST, but not after a 502.
  test("a POST on a connection that the instance has closed ends the caller's connection too", async () => {
    await addClosingInstance(({ url }) => url === '/201');
    const send = connectCaller();
    for (const path of ['/', '/', '/201']) await send('GET', path);
    await expect(send('POST')).rejects.toMatchObject({ code: 'ECONNRESET' });
    expect(await send('POST')).toBe(200);
  });

  // uvicorn closes a connection after an unhandled exception.
  test.each([500, 503])('a connection is not reused after status %d', async (status) => {
    await addClosingInstance(({ url }) => url !== '/');
    const send = connectCaller();
    await send('GET');
    expect([await send('GET', `/${status}`), await send('POST')]).toEqual([status, 200]);
  });
});

describe('load balancing', () => {
  test('a POST whose connection is refused goes to another instance with its whole body', async () => {
    await fixture.client.admin.setService('web', { policy: 'round-robin' });
    await fixture.register('web', (await freePorts(1))[0]!);
    await addInstance(echoRequest);
    const body = 'x'.repeat(2 * limits.REPLAY_BYTES_MAX);
    for (let i = 0; i < 2; i++)
      expect(JSON.parse((await fixture.send({ method: 'POST', body })).body).body).toBe(body);
    expect(await fixture.readMetric('retries_total')).toBeGreaterThan(0);
  });

  test.each([
    ['GET', 0, 200],
    ['PUT', limits.REPLAY_BYTES_MAX, 200],
    ['PUT', limits.REPLAY_BYTES_MAX + 1, 502],
    ['POST', 1, 502],
  ])('a %s of %i bytes whose connection breaks gets %i', async (method, length, status) => {
    const seen = await addInstancesThatFailOnce(2);
    const body = 'x'.repeat(length);
    const response = await fixture.send({ method, body });
    expect([response.status, seen.requests]).toEqual([status, status === 200 ? 2 : 1]);
    if (status === 200) expect(JSON.parse(response.body).body).toBe(body);
  });

  test.each([
    { 'retry.maxAttempts': '1' },
    { 'retry.budgetPercent': '0', 'retry.minRetries': '0' },
  ])('the service settings %o prevent a retry', async (fields) => {
    await fixture.client.admin.setService('web', { fields });
    await addInstancesThatFailOnce(2);
    expect(await fixture.send()).toMatchObject({ status: 502, error: 'bad_response' });
  });

  test('a GET on a stale keep-alive connection is sent again, and is not a failure', async () => {
    const used = new Set<net.Socket>();
    let requestCount = 0;
    await addInstance(({ socket }, response) => {
      requestCount++;
      if (used.has(socket)) socket.destroy();
      else response.end('ok');
      used.add(socket);
    });
    expect([(await fixture.send()).body, (await fixture.send()).body]).toEqual(['ok', 'ok']);
    expect([used.size, requestCount]).toEqual([2, 3]);
    expect(await fixture.readMetric('attempts_total', 'error')).toBe(0);
  });

  test('an instance that responds with 500 is ejected, and the calls are reported', async () => {
    await fixture.client.admin.setService('web', { policy: 'round-robin' });
    await addInstance((_, response) => response.writeHead(500).end());
    await addInstance((_, response) => response.end());
    const statuses = [];
    for (let i = 0; i < 30; i++) statuses.push((await fixture.send()).status);
    expect(statuses.filter((status) => status === 500)).toHaveLength(5);
    await fixture.context.client.close();
    await expect
      .poll(async () => (await fixture.client.traffic()).services, { timeout: 20_000 })
      .toMatchObject([{ service: 'web', requests: 30, failures: 5 }]);
  });

  test('no request fails while two instances restart in turn', async () => {
    await fixture.client.admin.setService('web', { policy: 'round-robin' });
    const servers = [0, 1].map(() => http.createServer((_, response) => response.end()));
    const ports = await Promise.all(servers.map(listen));
    for (const port of ports) await fixture.register('web', port);
    for (const [i, server] of servers.entries()) {
      await once(server.close(), 'close');
      for (let n = 0; n < 20; n++) expect((await fixture.send()).status).toBe(200);
      await once(server.listen(ports[i], '127.0.0.1'), 'listening');
    }
  });

  test('the sticky header selects the side of a traffic split', async () => {
    const split = { tag: 'version', value: '2', oldValues: ['1'], weight: 50, seed: 'x' };
    for (const version of ['1', '2'])
      await addInstance((_, reply) => reply.end(version), { version });
    await writeRelease(fixture.client, 'web', { split });
    for (let i = 0; i < 30; i++) {
      const { body } = await fixture.send({ headers: { 'x-user': `u${i}` } });
      expect(body).toBe(isAssignedToNewVersion(split, `u${i}`) ? '2' : '1');
    }
  });

  test.each([false, true])(
    'a client abort closes the request to the instance and is not its failure (response begun: %s)',
    async (hasBegun) => {
      const nextRequest = await addManualInstance();
      const request = openRequest(fixture.port).end();
      const [, response] = await nextRequest();
      if (hasBegun) await Promise.all([getResponse(request), response.write('x')]);
      request.destroy();
      await once(response, 'close');
      expect(await fixture.readMetric('attempts_total', 'cancelled')).toBe(1);
      expect(await fixture.readMetric('attempts_total')).toBe(1);
    },
  );

  test.each([
    ['advance', 'error'],
    ['stall', 'cancelled'],
  ] as const)('an abort after a 3 s %s of the agent counts as %s', async (passTime, result) => {
    const nextRequest = await addManualInstance();
    for (let i = 0; i < 5; i++)
      await Promise.all([fixture.send(), nextRequest().then(([, response]) => response.end())]);
    const request = openRequest(fixture.port).end();
    const [, response] = await nextRequest();
    await fixture.time[passTime](3_000);
    request.destroy();
    await once(response, 'close');
    expect(await fixture.readMetric('attempts_total', result)).toBe(1);
  });

  test('a stall of the agent does not count towards the response timeout', async () => {
    const nextRequest = await addManualInstance();
    const result = fixture.send();
    const [, response] = await nextRequest();
    await fixture.time.stall(2 * RESPONSE_TIMEOUT_MS);
    response.end();
    expect((await result).status).toBe(200);
  });

  test('neither a stall of the agent nor a TLS handshake counts towards the connect timeout', async () => {
    const server = net.createServer();
    const endpoint = { host: '127.0.0.1', port: await listen(server), isSecure: true };
    const results: unknown[] = [];
    const hello = once(server, 'connection').then(([socket]) => once(socket, 'data'));
    getRuntime(fixture.context).dialer.connect(endpoint, 2_000, (result) => results.push(result));
    await fixture.time.stall(3_000);
    await hello;
    await fixture.time.stall(2 * TLS_HANDSHAKE_TIMEOUT_MS);
    await fixture.time.advance(TLS_HANDSHAKE_TIMEOUT_MS / 2);
    expect(results).toEqual([]);
    await fixture.time.advance(TLS_HANDSHAKE_TIMEOUT_MS / 2);
    expect(results).toMatchObject([{ reason: 'timeout' }]);
  });

  test('a response that breaks off is a failure, and the client sees it as incomplete', async () => {
    const nextRequest = await addManualInstance();
    const request = openRequest(fixture.port).end();
    const [, upstream] = await nextRequest();
    upstream.write('part');
    const response = await getResponse(request);
    upstream.destroy();
    await expect(text(response)).rejects.toMatchObject({ code: 'ECONNRESET' });
    expect(await fixture.readMetric('attempts_total', 'error')).toBe(1);
  });

  test('the proxy and the local APIs share one subscription, which ends with its last user', async () => {
    await addInstance(echoRequest);
    await fixture.send();
    const { catalog } = fixture;
    const { instances } = await catalog.read(
      'web',
      { identities: [], namespace: '' },
      'inspection',
    );
    const countViews = () => fixture.context.client.describe().discoveries.length;
    expect([instances.length, countViews()]).toEqual([1, 1]);
    await catalog.close();
    expect(countViews()).toBe(1);
    await fixture.proxy.close(0);
    expect(countViews()).toBe(0);
  });

  test('requests continue while the cluster is down', async () => {
    await addInstance((_, response) => response.end('ok'));
    await fixture.send();
    await fixture.cluster.kill('r1');
    expect((await fixture.send()).body).toBe('ok');
  });
});

describe('a download that only the end of its connection delimits', () => {
  const REQUESTS = {
    'an HTTP/1.0 caller': 'GET / HTTP/1.0\r\nHost: web.localhost\r\n\r\n',
    'an HTTP/1.1 caller': GET,
    'a tunnel': `CONNECT web.localhost:443 HTTP/1.1\r\nHost: web.localhost\r\n\r\n${GET}`,
  };

  async function startDownload(request: string) {
    const server = net.createServer();
    await fixture.register('web', await listen(server));
    const raw = connectRaw(fixture.port);
    const ending = new Promise((resolve) => {
      raw.socket.on('end', () => resolve('end'));
      raw.socket.on('error', ({ code }: NodeJS.ErrnoException) => resolve(code));
    });
    raw.socket.write(request);
    const [upstream] = (await once(server, 'connection')) as [net.Socket];
    await once(upstream, 'data');
    upstream.write('HTTP/1.0 200 OK\r\n\r\nfirst row');
    await raw.waitFor('first row');
    return { raw, upstream, ending };
  }

  describe.each(Object.entries(REQUESTS))('for %s', (_, request) => {
    test('ends with a reset if the instance resets', async () => {
      const { upstream, ending } = await startDownload(request);
      upstream.resetAndDestroy();
      expect(await ending).toBe('ECONNRESET');
    });

    test('ends with a reset if the proxy stops', async () => {
      const { ending } = await startDownload(request);
      const closed = fixture.proxy.close(100);
      await fixture.time.advance(100);
      expect(await ending).toBe('ECONNRESET');
      await closed;
    });

    test('ends normally if the instance closes', async () => {
      const { raw, upstream, ending } = await startDownload(request);
      upstream.end();
      if (request === GET) await raw.waitFor('\r\n0\r\n\r\n');
      else expect(await ending).toBe('end');
    });
  });

  test("a tunnel passes a client's reset on to the instance", async () => {
    const { raw, upstream } = await startDownload(REQUESTS['a tunnel']);
    raw.socket.resetAndDestroy();
    await expect(once(upstream, 'close')).rejects.toMatchObject({ code: 'ECONNRESET' });
  });
});

describe('http_proxy', () => {
  test('an absolute URL names a service, or another host whose request is unchanged', async () => {
    await addInstance((_, response) => response.end('service'));
    const path = 'http://web.rollcall.internal/';
    expect((await fixture.send({ path, headers: { host: 'other' } })).body).toBe('service');
    const host = `localhost:${await serveHttp(echoRequest)}`;
    const headers = { host, origin: 'https://example.com' };
    const { body } = await fixture.send({ path: `http://${host}/a/../%7e?b`, headers });
    expect(JSON.parse(body)).toMatchObject({ url: '/a/../%7e?b' });
    expect(JSON.parse(body).headers).toEqual({ ...headers, connection: 'close' });
  });

  test('CONNECT opens a TCP tunnel to another host or to an instance', async () => {
    const port = await listen(net.createServer((socket) => socket.pipe(socket)));
    await fixture.register('db', port);
    for (const target of [`127.0.0.1:${port}`, 'db.rollcall.internal:443']) {
      const raw = connectRaw(fixture.port);
      raw.socket.write(`CONNECT ${target} HTTP/1.1\r\nHost: ${target}\r\n\r\nearly `);
      await raw.waitFor('early');
      raw.socket.end('late');
      expect(await raw.closed).toMatch(/^HTTP\/1.1 200 [^\r]*\r\n\r\nearly late$/);
    }
  });

  test('requests in a tunnel to port 80 of a service are proxied one by one', async () => {
    await addInstance(echoRequest);
    const raw = connectRaw(fixture.port);
    raw.socket.write('CONNECT web.localhost:80 HTTP/1.1\r\nHost: web.localhost\r\n\r\n');
    await raw.waitFor('200');
    raw.socket.write(GET);
    await raw.waitFor('"rollcall-hops":"1"');
  });
});

describe('bad input', () => {
  test.each([
    [{ host: 'missing.localhost' }, 503, 'no_instance'],
    [{ host: 'a/b.localhost' }, 400, 'bad_request'],
    [{ host: 'rebound.example.com' }, 421, 'unknown_host'],
    [{ origin: 'https://example.com' }, 403, 'foreign_origin'],
    [{ origin: 'null' }, 403, 'foreign_origin'],
    [{ 'sec-fetch-site': 'cross-site' }, 403, 'foreign_origin'],
    [{ origin: 'http://localhost:3000', 'sec-fetch-site': 'cross-site' }, 200, undefined],
  ])('a request with %o gets %i', async (headers, status, error) => {
    await addInstance(echoRequest);
    expect(await fixture.send({ headers })).toMatchObject({ status, error });
  });

  test('a 502 names the service, the instance and its address', async () => {
    const [port] = await freePorts(1);
    await fixture.register('web', port!, { id: 'web-1' });
    const { status, body } = await fixture.send();
    expect(status).toBe(502);
    expect(body).toMatch(new RegExp(`web.*web-1.*127.0.0.1:${port}.*ECONNREFUSED`));
  });

  test.each([
    'not HTTP\r\n\r\n',
    'HTTP/1.1 099 Low\r\n\r\n',
    'HTTP/1.1 200 \x01\r\nContent-Length: 0\r\n\r\n',
    'HTTP/1.1 200 OK\r\nA: \x01\r\nContent-Length: 0\r\n\r\n',
    'HTTP/1.1 200 OK\r\nContent-Length: 1\r\nTransfer-Encoding: chunked\r\n\r\n',
    'HTTP/1.1 101 OK\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n',
  ])('the response %j becomes a 502', async (response) => {
    const server = net.createServer((socket) => socket.once('data', () => socket.end(response)));
    await fixture.register('web', await listen(server));
    expect(await fixture.send()).toMatchObject({ status: 502, error: 'bad_response' });
  });

  test('an instance that never responds causes a 504, but a slow upload does not', async () => {
    const nextRequest = await addManualInstance();
    const request = openRequest(fixture.port, { method: 'POST' });
    const response = getResponse(request);
    request.write('x');
    const [upstream] = await nextRequest();
    await fixture.time.advance(2 * RESPONSE_TIMEOUT_MS);
    request.end('y');
    expect(await text(upstream)).toBe('xy');
    await fixture.time.advance(RESPONSE_TIMEOUT_MS + limits.SWEEP_MS);
    expect((await response).statusCode).toBe(504);
    expect(await fixture.readMetric('attempts_total', 'error')).toBe(1);
  });

  test.each(['127.0.0.1', 'localhost', '0.0.0.0'])(
    'a URL or CONNECT for the proxy itself, as %s, gets 508',
    async (host) => {
      const target = `${host}:${fixture.port}`;
      expect((await fixture.send({ path: `http://${target}/` })).status).toBe(508);
      const raw = connectRaw(fixture.port);
      raw.socket.write(`CONNECT ${target} HTTP/1.1\r\nHost: ${target}\r\n\r\n`);
      expect(await raw.closed).toMatch(/^HTTP\/1.1 508/);
    },
  );

  test("an instance with the proxy's address gets 508", async () => {
    await fixture.register('web', fixture.port);
    expect(await fixture.send()).toMatchObject({ status: 508, error: 'loop' });
  });

  test('a request that an instance keeps forwarding to the proxy gets 508', async () => {
    await addInstance(async ({ headers }, response) => {
      const { status } = await fixture.send({ headers: { ...headers, host: 'web.localhost' } });
      response.writeHead(status!).end();
    });
    expect((await fixture.send()).status).toBe(508);
    expect(await fixture.readMetric('attempts_total')).toBe(limits.HOPS_MAX);
  });

  test.for(['download', 'upload'])(
    'the kernel queues little data for the reader of a stalled %s',
    async (direction, context) => {
      skipIfMissing(context, process.platform === 'linux' ? undefined : 'needs Linux');
      const nextRequest = await addManualInstance();
      const client = connectRaw(fixture.port).socket.pause();
      client.write(GET.replace('\r\n', `\r\nContent-Length: ${2 ** 30}\r\n`));
      client.write('x');
      const [request, response] = await nextRequest();
      const [writer, reader] =
        direction === 'upload' ? [client, request.socket] : [response, client];
      writer.write(Buffer.alloc(64 * 2 ** 20));
      const samples: number[] = [];
      await until(() => {
        samples.push(readUnsentBytes(reader.remotePort, reader.localPort));
        return samples.at(-1) > 0 && samples.at(-1) === samples.at(-10);
      }, 'a full socket');
      expect(Math.max(...samples)).toBeLessThan(512 * 1024);
    },
  );

  test('a client that never reads blocks only its own response, and is disconnected', async () => {
    const nextRequest = await addManualInstance();
    connectRaw(fixture.port).socket.pause().write(GET);
    const [, response] = await nextRequest();
    let sentBytes = 0;
    const sendMore = (): void => {
      sentBytes += 65_536;
      response.write(Buffer.alloc(65_536), (error) => error || setImmediate(sendMore));
    };
    sendMore();
    const other = fixture.send();
    (await nextRequest())[1].end('ok');
    expect((await other).body).toBe('ok');
    await until(async () => {
      await fixture.time.advance(limits.SEND_TIMEOUT_MS);
      return response.destroyed;
    }, 'the disconnect');
    expect(sentBytes).toBeLessThan(64 * 2 ** 20);
    expect(await fixture.readMetric('errors_total', 'slow_client')).toBe(1);
    expect(await fixture.readMetric('attempts_total', 'error')).toBe(0);
  });

  test.each([
    ['too many requests', GET.repeat(limits.PIPELINED_REQUESTS_MAX + 1)],
    ['CONNECT behind a request', `${GET}CONNECT web.localhost:80 HTTP/1.1\r\n\r\n${GET}`],
  ])('a client that pipelines %s is disconnected', async (_, requests) => {
    await addManualInstance();
    const raw = connectRaw(fixture.port);
    raw.socket.write(requests);
    expect(await raw.closed).toBe('');
  });

  test('a connection beyond the limit gets 503', async () => {
    for (let i = 0; i < limits.CONNECTIONS_MAX; i++)
      await once(connectRaw(fixture.port).socket, 'connect');
    expect(await connectRaw(fixture.port).closed).toMatch(/^HTTP\/1.1 503.*overloaded/s);
  });

  test('requests for unknown names leave bounded subscriptions and no series, and idle ones are released', async () => {
    await addInstance(echoRequest);
    await fixture.send();
    for (let i = 0; i < limits.SERVICES_MAX + 5; i++)
      await fixture.send({ headers: { host: `unknown-${i}.localhost` } });
    const countViews = () => fixture.context.client.describe().discoveries.length;
    expect(countViews()).toBe(limits.SERVICES_MAX);
    expect(await fixture.context.metrics.metrics()).not.toContain('unknown-');
    expect(await fixture.readMetric('attempts_total', 'web')).toBe(1);
    await fixture.time.advance(limits.SERVICE_IDLE_MS + limits.SOCKET_IDLE_MS);
    expect([countViews(), await fixture.readMetric('attempts_total')]).toEqual([0, 0]);
    expect((await fixture.send()).status).toBe(200);
  });

  test('the proxy does not listen on an address that other hosts can reach', async () => {
    await expect(
      startProxy(fixture.context, { catalog: fixture.catalog, listen: '0.0.0.0:0' }),
    ).rejects.toMatchObject({
      code: 'INVALID_ARGUMENT',
    });
  });
});

test.each([
  ['an unknown expectation', 'Host: web.localhost\r\nExpect: nothing\r\n'],
  ['no Host header', ''],
])('an upgrade behind a request with %s closes only its connection', async (_, headers) => {
  await addInstance(echoRequest);
  const raw = connectRaw(fixture.port);
  const upgrade = 'Host: web.localhost\r\nConnection: upgrade\r\nUpgrade: websocket\r\n';
  raw.socket.write(`GET / HTTP/1.1\r\n${headers}\r\nGET / HTTP/1.1\r\n${upgrade}\r\n`);
  expect(await raw.closed).not.toContain('200 OK');
  expect((await fixture.send()).status).toBe(200);
});
