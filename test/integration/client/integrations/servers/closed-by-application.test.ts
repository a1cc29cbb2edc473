/**
 * Tests servers that the application closes itself, bypassing the SDK. Callers are notified first,
 * and the instance is deregistered even if connections remain open.
 */
import { once } from 'node:events';
import { createServer, get, type Server as HttpServer, type IncomingMessage } from 'node:http';
import {
  connect as connectHttp2,
  createServer as createHttp2,
  createSecureServer,
} from 'node:http2';
import { createServer as createHttps, get as getSecurely, Agent as SecureAgent } from 'node:https';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer as createTcp, type Server } from 'node:net';
import { text } from 'node:stream/consumers';
import { createAdaptorServer } from '@hono/node-server';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../../../support/clusters/in-process.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  recordLifecycle,
  useServerFixture,
} from '../../../../support/integrations/servers/setup.js';
import { createAuthority } from '../../../../support/security/certificates.js';

const stage = useServerFixture();
const HOST = '127.0.0.1';
const { certificate: cert, key } = createAuthority('test').issue('localhost');
/** Express ships without type declarations. */
const express: () => { listen(port: number, host: string): Server } = createRequire(
  import.meta.url,
)('express');

// Hono's Node.js server replaces these globals, and other test files share this process, so restore
// them afterwards.
const { Request: originalRequest, Response: originalResponse } = globalThis;
afterAll(() => Object.assign(globalThis, { Request: originalRequest, Response: originalResponse }));

/** A server that receives calls, and the function that the application uses to close it. */
interface Closable {
  readonly server: Server;
  readonly close: () => unknown;
}

async function startListening(server: Server, close: () => unknown = () => server.close()) {
  if (!server.listening) await once(server.listen(0, HOST), 'listening');
  return { server, close };
}

const createHelloServer = () => createServer((_, response) => response.end('hello'));

const SERVER_FACTORIES: Readonly<Record<string, () => Promise<Closable>>> = {
  http: () => startListening(createHelloServer()),
  https: () => startListening(createHttps({ cert, key })),
  http2: () => startListening(createHttp2()),
  'http2 with TLS': () => startListening(createSecureServer({ cert, key })),
  'http2 with HTTP1': () =>
    startListening(createSecureServer({ cert, key, allowHTTP1: true }, () => undefined)),
  net: () => startListening(createTcp()),
  express: () => startListening(express().listen(0, HOST)),
  hono: () => startListening(createAdaptorServer({ fetch: new Hono().fetch }) as Server),
  fastify: async () => {
    const app = Fastify();
    await app.listen({ port: 0, host: HOST });
    return startListening(app.server, () => app.close());
  },
};

const getPort = (server: Server) => (server.address() as AddressInfo).port;

/** Opens a connection that sends no request and stays open. */
async function openIdleConnection(server: Server) {
  const socket = connect({ port: getPort(server), host: HOST, allowHalfOpen: true });
  socket.on('error', () => undefined);
  onTestFinished(() => void socket.destroy());
  await once(socket, 'connect');
  return socket;
}

describe.each(Object.keys(SERVER_FACTORIES))('%s', (kind) => {
  test('closing a registered server drains and deregisters it even while a client stays connected', async () => {
    const { server, close } = await SERVER_FACTORIES[kind]!();
    const service = `closed-${kind.replaceAll(' ', '-')}`;
    const registration = await stage.client.register(service, server);
    const getEvents = await recordLifecycle(stage.client, service);
    await openIdleConnection(server);
    void close();
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    if (!registration.signal.aborted) await once(registration.signal, 'abort');
    expect([registration.state, server.listening]).toEqual(['CLOSED', false]);
  });
});

test('an HTTP/2 server drains its HTTP/1.1 connections too', async () => {
  const body = 'x'.repeat(20_000_000);
  const server = createSecureServer({ cert, key, allowHTTP1: true }, ({ url }, response) =>
    response.end(url === '/large' ? body : 'hello'),
  );
  await startListening(server);
  await stage.client.register('both-versions', server);
  const origin = `https://${HOST}:${getPort(server)}`;
  const agent = new SecureAgent({ keepAlive: true, rejectUnauthorized: false });
  const session = connectHttp2(origin, { rejectUnauthorized: false });
  onTestFinished(() => agent.destroy());
  const send = async (path: string): Promise<IncomingMessage> =>
    (await once(getSecurely(origin + path, { agent }), 'response'))[0];
  const download = await send('/large');
  const stream = session.request({ ':path': '/large' });
  await Promise.all([once(stream, 'response'), text(await send('/'))]);
  const closed = once(server, 'close');
  server.close();
  await once(session, 'goaway');
  // The port is closed now, so this request needs the idle connection.
  const late = await send('/');
  expect([await text(late), late.headers.connection]).toEqual(['hello', 'close']);
  for (const response of [download, stream])
    expect((await text(response)).length).toBe(body.length);
  agent.destroy();
  await closed;
});

/**
 * Each function starts a request that never completes, and resolves when the first bytes of the
 * response arrive.
 */
const ENDLESS_REQUESTS: Readonly<Record<string, (server: HttpServer) => Promise<unknown>>> = {
  'an endless answer': async (server) => {
    server.on('request', (_, response) => void response.write('a'));
    const request = get({ port: getPort(server), host: HOST });
    onTestFinished(() => void request.destroy());
    request.on('error', () => undefined);
    await once(request, 'response');
  },
  'an upgraded connection': async (server) => {
    server.on('upgrade', (_, socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\n\r\n'));
    const socket = await openIdleConnection(server);
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n');
    await once(socket, 'data');
  },
};

test.each(Object.keys(ENDLESS_REQUESTS))(
  'closing a server with %s deregisters it without cutting the connection',
  async (name) => {
    const { server } = await startListening(createServer());
    const service = name.replaceAll(' ', '-');
    await stage.client.register(service, server);
    await ENDLESS_REQUESTS[name]!(server as HttpServer);
    const getEvents = await recordLifecycle(stage.client, service);
    let isClosed = false;
    server.close(() => {
      isClosed = true;
    });
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    expect([isClosed, server.listening]).toEqual([false, false]);
    (server as HttpServer).closeAllConnections();
  },
);

describe('a registered server that the application closes', () => {
  const startRegisteredServer = async (name: string) => {
    const { server } = await startListening(createHelloServer());
    await stage.client.register(name, server as HttpServer);
    return { server: server as HttpServer, url: `http://${HOST}:${getPort(server)}` };
  };
  const closeServer = (server: Server) =>
    new Promise<Error | undefined>((resolve) => server.close(resolve));

  test('a closing server still responds, with "Connection: close", to clients that have not yet learned that it is draining', async () => {
    const { server, url } = await startRegisteredServer('answers');
    const getEvents = await recordLifecycle(stage.client, 'answers');
    const closed = closeServer(server);
    const response = await fetch(url);
    expect([await response.text(), response.headers.get('connection')]).toEqual(['hello', 'close']);
    expect(await closed).toBeUndefined();
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    await expect(fetch(url)).rejects.toThrow();
  });

  test('close() on a registered server sets listening to false immediately, and a second close() fails with ERR_SERVER_NOT_RUNNING', async () => {
    const { server } = await startRegisteredServer('twice');
    const firstClose = closeServer(server);
    expect(server.listening).toBe(false);
    const secondClose = closeServer(server);
    expect(await firstClose).toBeUndefined();
    expect(await secondClose).toMatchObject({ code: 'ERR_SERVER_NOT_RUNNING' });
    expect(await stage.find('twice')).toBeUndefined();
  });

  test('closeAllConnections() after close() ends an endless response so that the server can close', async () => {
    const { server } = await startRegisteredServer('cut');
    server.removeAllListeners('request');
    await ENDLESS_REQUESTS['an endless answer']!(server);
    const closed = closeServer(server);
    server.closeAllConnections();
    expect(await closed).toBeUndefined();
  });

  test('a closed server can listen again immediately and be registered again', async () => {
    const { server, url } = await startRegisteredServer('again');
    const getEvents = await recordLifecycle(stage.client, 'again');
    server.close();
    await once(server.listen(getPort(server), HOST), 'listening');
    expect(await (await fetch(url)).text()).toBe('hello');
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
    await stage.client.register('again', server);
    expect(await stage.find('again')).toMatchObject({ state: 'UP' });
    const response = await fetch(url);
    expect([await response.text(), response.headers.get('connection')]).toEqual([
      'hello',
      'keep-alive',
    ]);
    server.closeIdleConnections();
    expect(await closeServer(server)).toBeUndefined();
    expect(await stage.find('again')).toBeUndefined();
  });
});

test.each(Object.keys(SERVER_FACTORIES))(
  '%s: another server can listen on the port immediately after close()',
  async (kind) => {
    const { server, close } = await SERVER_FACTORIES[kind]!();
    const service = `next-to-${kind.replaceAll(' ', '-')}`;
    await stage.client.register(service, server);
    const getEvents = await recordLifecycle(stage.client, service);
    const port = getPort(server);
    void close();
    const nextServer = createHelloServer().listen(port, HOST);
    onTestFinished(() => void nextServer.close());
    await once(nextServer, 'listening');
    expect(await (await fetch(`http://${HOST}:${port}`)).text()).toBe('hello');
    expect(await getEvents()).toEqual(['DRAINING', 'closed']);
  },
);

test('closing a server that is registered under two services deregisters both', async () => {
  const { server } = await startListening(createHelloServer());
  await stage.client.register('one-name', server);
  await stage.client.register('other-name', server);
  const eventGetters = [
    await recordLifecycle(stage.client, 'one-name'),
    await recordLifecycle(stage.client, 'other-name'),
  ];
  server.close();
  for (const getEvents of eventGetters) expect(await getEvents()).toEqual(['DRAINING', 'closed']);
});

test('the SDK restores a server’s original close method when its registration ends', async () => {
  const { server } = await startListening(createHelloServer());
  const registration = await stage.client.register('ended', server);
  await registration.close();
  expect(Object.hasOwn(server, 'close')).toBe(false);
});

test('a closing Fastify app keeps responding while it drains, even if only its underlying app.server was registered', async () => {
  const app = Fastify();
  app.get('/', async () => 'hello');
  await app.listen({ port: 0, host: HOST });
  await stage.client.register('by-server', app.server);
  const closed = app.close();
  const response = await fetch(`http://${HOST}:${getPort(app.server)}`);
  expect([response.status, await response.text()]).toEqual([200, 'hello']);
  await closed;
  expect(await stage.find('by-server')).toBeUndefined();
});

test('a closing Fastify app responds on an idle connection after it has been deregistered', async () => {
  const app = Fastify();
  app.post('/', async () => 'hello');
  await app.listen({ port: 0, host: HOST });
  const registration = await stage.client.register('kept', app.server);
  const socket = await openIdleConnection(app.server);
  const response = text(socket);
  const closed = app.close();
  await once(registration.signal, 'abort');
  await registration.close();
  expect(await stage.find('kept')).toBeUndefined();
  socket.write('POST / HTTP/1.1\r\nHost: a\r\n\r\n');
  expect(await response).toContain('200 OK');
  await closed;
});

test('a registered server can close while the cluster is unreachable', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const { server } = await startListening(createHelloServer());
  await client.register('alone', server);
  await cluster.kill('r1');
  await until(() => client.state !== 'READY', 'the client detects the outage');
  const startMs = performance.now();
  await new Promise((resolve) => server.close(resolve));
  expect(performance.now() - startMs).toBeLessThan(5_000);
});

test('the application’s first close() succeeds after the SDK has already stopped the server', async () => {
  const { server } = await startListening(createHelloServer());
  const registration = await stage.register('late-author', server as HttpServer);
  await registration.shutdown();
  const close = () => new Promise<Error | undefined>((resolve) => server.close(resolve));
  expect(await close()).toBeUndefined();
  expect(await close()).toMatchObject({ code: 'ERR_SERVER_NOT_RUNNING' });
});

test('a server that is registered again after its registration ended still drains on close()', async () => {
  const { server } = await startListening(createHelloServer());
  await (await stage.client.register('second-time', server)).close();
  await stage.client.register('second-time', server);
  const getEvents = await recordLifecycle(stage.client, 'second-time');
  server.close();
  expect(await getEvents()).toEqual(['DRAINING', 'closed']);
});
