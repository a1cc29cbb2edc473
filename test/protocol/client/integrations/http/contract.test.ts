/** The targets that all HTTP integrations accept, and what a retry of the Agent preserves. */
import { once } from 'node:events';
import { type ClientRequest, get, request } from 'node:http';
import { get as getSecurely } from 'node:https';
import { createServer, type Socket } from 'node:net';
import { json } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { RequestControl } from '../../../../../src/client/integrations/http/attempt.js';
import {
  type AgentOptions,
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../../src/client/integrations/http/index.js';
import {
  wasConnectFailure,
  wasConnectionBroken,
} from '../../../../../src/common/model/error-classification.js';
import { echoRequest, getResponse, listen, serveHttp } from '../../../../support/agent/proxy.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import {
  HttpFixture,
  type HttpServer,
  spyOnPicks,
} from '../../../../support/integrations/http/support.js';
import { TEST_TIMEOUT_MS } from '../../../../support/runner/timeouts.js';

let world: HttpFixture;
let server: HttpServer;

beforeEach(async () => {
  world = await HttpFixture.start();
  ({ server } = await world.serve('live', {
    basePath: 'v2',
    handler: (incoming, response) => incoming.url === '/v2/hang' || echoRequest(incoming, response),
  }));
});
afterEach(() => world[Symbol.asyncDispose]());

const readJson = async (outgoing: ClientRequest) => json(await getResponse(outgoing));

const SENDERS: Record<string, (origin: string, headers: { host: string }) => Promise<unknown>> = {
  createAgent: (origin, headers) =>
    readJson(get(origin, { agent: createAgent(world.discovery), headers })),
  createDispatcher: (origin, headers) =>
    createDispatcher(world.discovery)
      .request({ origin, headers, path: '/', method: 'GET' })
      .then(({ body }) => body.json()),
  createFetch: async (origin, headers) =>
    (await createFetch(world.discovery)(origin, { headers })).json(),
};

test.each(Object.entries(SENDERS))(
  '%s accepts only the names of its service, whatever the Host header',
  async (_, send) => {
    for (const host of [
      'pay',
      'pay.rollcall',
      'web.example',
      'a.web.rollcall',
      `127.0.0.1:${server.port}`,
      '[::1]',
    ])
      await expect(send(`http://${host}`, { host: 'web' })).rejects.toMatchObject({
        code: 'INVALID_ARGUMENT',
      });
    expect(server.accepted).toBe(0);
    for (const host of ['web', 'web.rollcall', 'WEB:8080'])
      expect(await send(`http://${host}`, { host: 'pay' })).toMatchObject({ url: '/v2/' });
  },
);

test('the Agent adds the base path to a request that ended before the list was loaded', async () => {
  const agent = createAgent(world.client.discover('web'));
  expect(await readJson(get('http://web/a', { agent }))).toMatchObject({
    url: '/v2/a',
    headers: { host: `127.0.0.1:${server.port}` },
  });
});

test('a request that waits for the list can be aborted', async () => {
  await world.cluster.kill('r1');
  const agent = createAgent(world.client.discover('web'));
  const reason = new Error('no longer needed');
  await expect(readJson(get('http://web/', { agent }).destroy(reason))).rejects.toBe(reason);
});

describe.each(['refuse', 'end the TLS handshake', 'have no route'])(
  'if the first two instances %s',
  (fault) => {
    beforeEach(async () => {
      const target =
        fault === 'end the TLS handshake'
          ? {
              port: await listen(createServer((socket) => socket.resume().end())),
              protocol: 'https',
            }
          : // TCP to a multicast address fails in the system call, and sends nothing.
            { port: 2, address: fault === 'refuse' ? '127.0.0.1' : '224.0.0.1' };
      await world.register('bad-1', { ...target, basePath: 'v1' });
      await world.register('bad-2', target);
      const acquire = world.discovery.acquireOrWait.bind(world.discovery);
      world.discovery.acquireOrWait = (options, tried) =>
        acquire({ ...options, prefer: `bad-${options?.attempt}` }, tried);
    });
    const agentWith = (options?: AgentOptions) => createAgent(world.discovery, options);

    test('the Agent sends queued POST requests to the third, with its Host and base path', async () => {
      const { reports, countInFlight } = spyOnPicks(world.discovery);
      const agent = agentWith({ maxSockets: 1 });
      const bodies = ['ä', 'b', 'c'];
      const post = (body: string) =>
        readJson(request('http://web/v1', { agent, method: 'POST' }).end(body));
      const headers = { host: `127.0.0.1:${server.port}` };
      expect(await Promise.all(bodies.map(post))).toMatchObject(
        bodies.map((body) => ({ url: '/v2/v1', headers, body })),
      );
      await expect.poll(countInFlight).toBe(0);
      expect(reports.filter(({ result }) => result === 'ok')).toHaveLength(3);
    });

    test('a header can be set in the socket event, and the timeout still expires', async () => {
      const outgoing = request('http://web/hang', { agent: agentWith() }).setTimeout(20);
      outgoing.on('socket', () => outgoing.setHeader('x-late', 'a'));
      setImmediate(() => outgoing.end());
      const [[incoming]] = await Promise.all([
        once(server.server, 'request'),
        once(outgoing, 'timeout'),
      ]);
      expect(incoming.headers['x-late']).toBe('a');
      await once(outgoing.destroy(), 'error');
    });

    test('a request that is aborted between attempts fails with its own error', async () => {
      const { countInFlight } = spyOnPicks(world.discovery);
      const reason = new Error('no longer needed');
      const outgoing = get('http://web/', { agent: agentWith() });
      world.discovery.watchCalls(() => queueMicrotask(() => outgoing.destroy(reason)));
      await expect(readJson(outgoing)).rejects.toBe(reason);
      expect([countInFlight(), server.accepted]).toEqual([0, 0]);
    });
  },
);

test('the Agent keeps an idle socket for less than the offered time, and does not time out a request', async () => {
  server.server.keepAliveTimeout = 4_000;
  const agent = createAgent(world.discovery);
  const first = get('http://web/', { agent });
  await Promise.all([readJson(first), once(agent, 'free')]);
  expect(first.socket!.timeout).toBe(3_000);
  const second = get('http://web/', { agent });
  expect([second.reusedSocket, first.socket!.timeout]).toEqual([true, 0]);
  await readJson(second);
});

test('an idle socket gives its slot of maxTotalSockets to another instance', async () => {
  const other = await world.serve('other', { handler: echoRequest });
  const agent = createAgent(world.discovery, { maxTotalSockets: 1, timeout: TEST_TIMEOUT_MS });
  for (let i = 0; i < 4; i++)
    await Promise.all([readJson(get('http://web/', { agent })), once(agent, 'free')]);
  expect([server.accepted, other.server.accepted]).toEqual([2, 2]);
});

test('the Agent follows a chain of external redirects, to the default port of HTTPS', async () => {
  const port = await serveHttp(({ url }, response) => {
    const location = url === '/a' ? 'b' : 'https://files.example/c?d';
    response.writeHead(302, { location }).end();
  });
  const origin = `http://127.0.0.1:${port}`;
  await world.serve('other', {
    handler: (_, response) => response.writeHead(302, { location: `${origin}/a` }).end(),
  });
  const agent = createAgent(world.discovery, { pick: () => ({ exclude: ['live'] }) });
  for (const url of ['http://web/', `${origin}/a`, `${origin}/b`])
    (await getResponse(get(url, { agent }))).resume();
  agent.createConnection = (options) => {
    throw new Error(`connecting to ${options.host}:${options.port}`);
  };
  await expect(getResponse(getSecurely('https://files.example/c?d', { agent }))).rejects.toThrow(
    'files.example:443',
  );
});

test.each(['createAgent', 'createFetch'])(
  '%s moves its whole queue after one failed connection to a departed instance',
  async (name) => {
    const sockets: Socket[] = [];
    const port = await listen(
      createServer((socket) => sockets.push(socket) > 1 && socket.destroy()),
    );
    const registration = await world.register('gone', { port, protocol: 'https' });
    const pick = () => ({ exclude: [], prefer: 'gone' });
    const agent = createAgent(world.discovery, { pick, maxSockets: 1 });
    const send = createFetch(world.discovery, {
      pick,
      pool: { connections: 1, connectTimeout: 0 },
    });
    const calls = Array.from({ length: 5 }, () =>
      name === 'createAgent'
        ? readJson(get('http://web/', { agent }))
        : send('/').then((it) => it.json()),
    );
    await expect.poll(() => sockets).toHaveLength(1);
    await registration.close();
    await expect.poll(() => world.discovery.instances).toHaveLength(1);
    sockets[0]!.destroy();
    await Promise.all(calls);
    expect(sockets).toHaveLength(1);
  },
);

test.each(['ETIMEDOUT', 'EHOSTUNREACH', 'ENETUNREACH'])(
  '%s from a read is a broken connection, whose request was sent',
  (code) => {
    const error = { cause: { code, syscall: 'read' } };
    expect([wasConnectionBroken(error), wasConnectFailure(error)]).toEqual([true, false]);
  },
);

test("createFetch passes on `redirect: 'error'`, without which Node.js retains a whole upload", async () => {
  await world.serve('live', {
    handler: ({ url }, response) =>
      response.writeHead(url === '/moved' ? 302 : 200, { location: '/' }).end(),
  });
  const spy = vi.spyOn(globalThis, 'fetch');
  onTestFinished(() => spy.mockRestore());
  const serviceFetch = createFetch(world.discovery);
  await (await serviceFetch('/', { method: 'PUT', body: 'a', redirect: 'error' })).text();
  expect(spy.mock.lastCall![1]).toMatchObject({ redirect: 'error', window: null });
  await expect(serviceFetch('/moved', { redirect: 'error' })).rejects.toMatchObject({
    cause: { message: 'unexpected redirect' },
  });
});

test('the headers of HTTP/2, which undici 8 provides as an object, reach the handler of `fetch`', () => {
  const control = new RequestControl(() => undefined);
  const rawHeaders = { ':status': 302, location: '/v2/a', 'set-cookie': ['a=1', 'b=2'] };
  control.setCurrentAttempt({ rawHeaders, rawTrailers: { sum: '1' } } as never);
  control.rewriteLocation = (location) => location.slice('/v2'.length);
  expect(String(control.rawHeaders)).toBe('location,/a,set-cookie,a=1,set-cookie,b=2');
  expect(String(control.rawTrailers)).toBe('sum,1');
});

test('a dispatcher rejects the handler of undici 7, which would never receive a response', () => {
  const dispatcher = createDispatcher(world.discovery);
  onTestFinished(() => dispatcher.close());
  const handler = { onConnect() {}, onHeaders() {}, onData() {}, onComplete() {}, onError() {} };
  expect(() =>
    dispatcher.dispatch({ origin: 'http://web', method: 'GET', path: '/' }, handler as never),
  ).toThrow(errorWith('INVALID_ARGUMENT'));
});

test("Deno's error for a TLS connection that ends without close_notify is a broken connection", () => {
  const cause = new Error(
    'peer closed connection without sending TLS close_notify: see the manual',
  );
  expect(wasConnectionBroken(new TypeError('fetch failed', { cause }))).toBe(true);
});
