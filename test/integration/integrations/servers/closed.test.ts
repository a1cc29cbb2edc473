/**
 * Tests servers that the application closes itself, bypassing the SDK. Callers are notified first,
 * and the instance is deregistered even if connections remain open.
 */
import { once } from 'node:events';
import { createServer, get, type Server as HttpServer } from 'node:http';
import { createServer as createHttp2, createSecureServer } from 'node:http2';
import { createServer as createHttps } from 'node:https';
import { createRequire } from 'node:module';
import { type AddressInfo, connect, createServer as createTcp, type Server } from 'node:net';
import { createAdaptorServer } from '@hono/node-server';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../../../src/testing/index.js';
import { createAuthority } from '../../../support/certificates.js';
import { until } from '../../../support/drill.js';
import { recordLifecycle, useServeFixture } from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();
const HOST = '127.0.0.1';
const { certificate: cert, key } = createAuthority('test').issue('localhost');
/** Express ships without type declarations. */
const express: () => { listen(port: number, host: string): Server } = createRequire(
  import.meta.url,
)('express');

// Hono's Node.js server replaces these globals, and other test files share this process, so restore
// them afterwards.
const { Request: ownRequest, Response: ownResponse } = globalThis;
afterAll(() => Object.assign(globalThis, { Request: ownRequest, Response: ownResponse }));

/** A server that receives calls, and the function that the application uses to close it. */
interface Closable {
  readonly server: Server;
  readonly close: () => unknown;
}

async function listening(server: Server, close: () => unknown = () => server.close()) {
  if (!server.listening) await once(server.listen(0, HOST), 'listening');
  return { server, close };
}

const hello = () => createServer((_, response) => response.end('hello'));

const KINDS: Readonly<Record<string, () => Promise<Closable>>> = {
  http: () => listening(hello()),
  https: () => listening(createHttps({ cert, key })),
  http2: () => listening(createHttp2()),
  'http2 with TLS': () => listening(createSecureServer({ cert, key })),
  net: () => listening(createTcp()),
  express: () => listening(express().listen(0, HOST)),
  hono: () => listening(createAdaptorServer({ fetch: new Hono().fetch }) as Server),
  fastify: async () => {
    const app = Fastify();
    await app.listen({ port: 0, host: HOST });
    return listening(app.server, () => app.close());
  },
};

const portOf = (server: Server) => (server.address() as AddressInfo).port;

/** Opens a connection that sends no request and stays open. */
async function stayConnected(server: Server) {
  const socket = connect({ port: portOf(server), host: HOST, allowHalfOpen: true });
  socket.on('error', () => undefined);
  onTestFinished(() => void socket.destroy());
  await once(socket, 'connect');
  return socket;
}

describe.each(Object.keys(KINDS))('%s', (kind) => {
  test('closing a registered server drains and deregisters it even while a client stays connected', async () => {
    const { server, close } = await KINDS[kind]!();
    const service = `closed-${kind.replaceAll(' ', '-')}`;
    const registration = await stage.client.register(service, server);
    const told = await recordLifecycle(stage.client, service);
    await stayConnected(server);
    void close();
    expect(await told()).toEqual(['DRAINING', 'closed']);
    if (!registration.signal.aborted) await once(registration.signal, 'abort');
    expect([registration.state, server.listening]).toEqual(['CLOSED', false]);
  });
});

/**
 * Each function starts a request that never completes, and resolves when the first bytes of the
 * response arrive.
 */
const ENDLESS: Readonly<Record<string, (server: HttpServer) => Promise<unknown>>> = {
  'an endless answer': async (server) => {
    server.on('request', (_, response) => void response.write('a'));
    const request = get({ port: portOf(server), host: HOST });
    onTestFinished(() => void request.destroy());
    request.on('error', () => undefined);
    await once(request, 'response');
  },
  'an upgraded connection': async (server) => {
    server.on('upgrade', (_, socket) => socket.write('HTTP/1.1 101 Switching Protocols\r\n\r\n'));
    const socket = await stayConnected(server);
    socket.write('GET / HTTP/1.1\r\nHost: a\r\nConnection: Upgrade\r\nUpgrade: x\r\n\r\n');
    await once(socket, 'data');
  },
};

test.each(Object.keys(ENDLESS))('closing a server with %s deregisters it without cutting the connection', async (what) => {
  const { server } = await listening(createServer());
  const service = what.replaceAll(' ', '-');
  await stage.client.register(service, server);
  await ENDLESS[what]!(server as HttpServer);
  const told = await recordLifecycle(stage.client, service);
  let isClosed = false;
  server.close(() => {
    isClosed = true;
  });
  expect(await told()).toEqual(['DRAINING', 'closed']);
  expect([isClosed, server.listening]).toEqual([false, false]);
  (server as HttpServer).closeAllConnections();
});

/** The ways to register a server. */
const WAYS: Readonly<Record<string, (service: string, server: HttpServer) => Promise<unknown>>> = {
  register: (service, server) => stage.client.register(service, server),
  serve: (service, server) => stage.serve(service, server),
};

describe.each(Object.keys(WAYS))('a server that the application closes after %s', (way) => {
  const open = async (what: string) => {
    const { server } = await listening(hello());
    await WAYS[way]!(`${way}-${what}`, server as HttpServer);
    return { server: server as HttpServer, url: `http://${HOST}:${portOf(server)}` };
  };
  const ended = (server: Server) =>
    new Promise<Error | undefined>((resolve) => server.close(resolve));

  test('a closing server still responds, with "Connection: close", to callers that have not been notified yet', async () => {
    const { server, url } = await open('answers');
    const told = await recordLifecycle(stage.client, `${way}-answers`);
    const closed = ended(server);
    const answer = await fetch(url);
    expect([await answer.text(), answer.headers.get('connection')]).toEqual(['hello', 'close']);
    expect(await closed).toBeUndefined();
    expect(await told()).toEqual(['DRAINING', 'closed']);
    await expect(fetch(url)).rejects.toThrow();
  });

  test('close() sets listening to false immediately, and a second close() fails as in Node.js', async () => {
    const { server } = await open('twice');
    const first = ended(server);
    expect(server.listening).toBe(false);
    const second = ended(server);
    expect(await first).toBeUndefined();
    expect(await second).toMatchObject({ code: 'ERR_SERVER_NOT_RUNNING' });
    expect(await stage.find(`${way}-twice`)).toBeUndefined();
  });

  test('closeAllConnections() after close() ends an endless response so that the server can close', async () => {
    const { server } = await open('cut');
    server.removeAllListeners('request');
    await ENDLESS['an endless answer']!(server);
    const closed = ended(server);
    server.closeAllConnections();
    expect(await closed).toBeUndefined();
  });

  test('a closed server can listen again immediately and be registered again', async () => {
    const { server, url } = await open('again');
    const told = await recordLifecycle(stage.client, `${way}-again`);
    server.close();
    await once(server.listen(portOf(server), HOST), 'listening');
    expect(await (await fetch(url)).text()).toBe('hello');
    expect(await told()).toEqual(['DRAINING', 'closed']);
    await WAYS[way]!(`${way}-again`, server);
    expect(await stage.find(`${way}-again`)).toMatchObject({ state: 'UP' });
    const answer = await fetch(url);
    expect([await answer.text(), answer.headers.get('connection')]).toEqual([
      'hello',
      'keep-alive',
    ]);
    expect(await ended(server)).toBeUndefined();
    expect(await stage.find(`${way}-again`)).toBeUndefined();
  });
});

test.each(Object.keys(KINDS))('%s: another server can listen on the port immediately after close()', async (kind) => {
  const { server, close } = await KINDS[kind]!();
  const service = `next-to-${kind.replaceAll(' ', '-')}`;
  await stage.client.register(service, server);
  const told = await recordLifecycle(stage.client, service);
  const port = portOf(server);
  void close();
  const next = hello().listen(port, HOST);
  onTestFinished(() => void next.close());
  await once(next, 'listening');
  expect(await (await fetch(`http://${HOST}:${port}`)).text()).toBe('hello');
  expect(await told()).toEqual(['DRAINING', 'closed']);
});

test('closing a server that is registered under two services deregisters both', async () => {
  const { server } = await listening(hello());
  await stage.client.register('one-name', server);
  await stage.client.register('other-name', server);
  const told = [
    await recordLifecycle(stage.client, 'one-name'),
    await recordLifecycle(stage.client, 'other-name'),
  ];
  server.close();
  for (const each of told) expect(await each()).toEqual(['DRAINING', 'closed']);
});

test('the SDK restores a server’s original close method when its registration ends', async () => {
  const { server } = await listening(hello());
  const registration = await stage.client.register('ended', server);
  await registration.close();
  expect(Object.hasOwn(server, 'close')).toBe(false);
});

test('a closing Fastify app keeps responding until callers are notified, even if only app.server was registered', async () => {
  const app = Fastify();
  app.get('/', async () => 'hello');
  await app.listen({ port: 0, host: HOST });
  await stage.client.register('by-server', app.server);
  const closed = app.close();
  const answer = await fetch(`http://${HOST}:${portOf(app.server)}`);
  expect([answer.status, await answer.text()]).toEqual([200, 'hello']);
  await closed;
  expect(await stage.find('by-server')).toBeUndefined();
});

test('a registered server can close while the cluster is unreachable', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const { server } = await listening(hello());
  await client.register('alone', server);
  await cluster.kill('r1');
  await until(() => client.state !== 'READY', 'the client detects the outage');
  const startMs = performance.now();
  await new Promise((resolve) => server.close(resolve));
  expect(performance.now() - startMs).toBeLessThan(5_000);
});

test('the application’s first close() succeeds after the SDK has already stopped the server', async () => {
  const { server } = await listening(hello());
  const served = await stage.serve('late-author', server as HttpServer);
  await served.stop();
  const close = () => new Promise<Error | undefined>((resolve) => server.close(resolve));
  expect(await close()).toBeUndefined();
  expect(await close()).toMatchObject({ code: 'ERR_SERVER_NOT_RUNNING' });
});
