/** Tests the promises of the HTTP integrations against HTTPS instances that also offer HTTP/2. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { constants, type Http2Session } from 'node:http2';
import { createServer } from 'node:net';
import { PassThrough, Readable } from 'node:stream';
import { text } from 'node:stream/consumers';
import { WebSocket } from 'undici';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { Pools } from '../../../../../src/client/integrations/http/connection-pools.js';
import { createDispatcher } from '../../../../../src/client/integrations/http/index.js';
import { DeadPeerDetector } from '../../../../../src/client/integrations/shared/dead-peer-detector.js';
import { listen } from '../../../../support/agent/proxy.js';
import { TestTime } from '../../../../support/client/test-time.js';
import { startTestCluster, type TestCluster } from '../../../../support/clusters/in-process.js';
import {
  ca,
  createHttp2Server,
  HTTP2_CLIENTS,
  INTEGRATIONS,
  own,
} from '../../../../support/integrations/http/http2.js';

const origin = 'http://web.rollcall';
const SECURE = { address: 'localhost', protocol: 'https' } as const;
const { NGHTTP2_REFUSED_STREAM, NGHTTP2_INTERNAL_ERROR } = constants;

let cluster: TestCluster;
beforeAll(async () => {
  cluster = await startTestCluster({ members: 1 });
});
afterAll(() => cluster.close());

/** Registers the servers. A call goes to the first one until it excludes it. */
async function startService(servers, balancing = {}) {
  const client = cluster.connect();
  onTestFinished(() => client.close());
  const registrations = [];
  for (const server of servers)
    registrations.push(await client.register('web', await listen(server), SECURE));
  const view = client.discover('web', { balancing });
  const acquire = view.acquireOrWait.bind(view);
  const prefer = registrations[0].instance.id;
  view.acquireOrWait = (options, tried) => acquire({ ...options, prefer }, tried);
  const results = [];
  view.watchCalls(({ result }) => results.push(result));
  return { view: await view.ready({ min: servers.length }), results, registrations };
}

const serveHandlers = (...handlers) => startService(handlers.map(createHttp2Server));
const respondWith = (body) => (request, response) => request.resume() && response.end(body);
const refuseStream = ({ stream }) => stream.close(NGHTTP2_REFUSED_STREAM);
const createDispatcherFor = (view) => own(createDispatcher(view, { pool: { connect: { ca } } }));

describe.each(Object.entries(HTTP2_CLIENTS))('%s', (_, createSend) => {
  test.each(['GOAWAY', 'REFUSED_STREAM'])(
    'a POST that %s refuses goes to the same instance again, which has not failed',
    async (frame) => {
      const executed = [];
      // undici itself repeats some requests once.
      let refusalsLeft = 2;
      const { view, results } = await serveHandlers(async (request, response) => {
        const { stream, url } = request;
        if (url === '/order' && refusalsLeft-- > 0)
          return frame === 'GOAWAY' && stream.id > 1
            ? stream.session.goaway(0, stream.id - 2)
            : refuseStream(request);
        executed.push(await text(request));
        response.end(request.httpVersion);
      }, respondWith('other'));
      const send = createSend(view);
      const order = Array.from({ length: 30_000 }, (_, i) => i).join();
      expect(await send('POST', '/', 'first')).toBe('2.0');
      expect(await send('POST', '/order', order)).toBe('2.0');
      expect(executed).toEqual(['first', order]);
      expect(results).not.toContain('error');
    },
  );

  test('of two POSTs on a connection that ends, only the one after the GOAWAY is repeated', async () => {
    const executed = [];
    const { promise: isExecuting, resolve } = Promise.withResolvers();
    let session: Http2Session;
    const handle = (request, response) => {
      if (request.url === '/second' && request.stream.session === session) {
        session.goaway(NGHTTP2_INTERNAL_ERROR, request.stream.id - 2);
        return;
      }
      if (executed.push(request.url) > 1) return response.end('done');
      session = request.stream.session;
      session.ping(resolve);
    };
    const send = createSend((await serveHandlers(handle, handle)).view);
    const first = send('POST', '/first', 'a').catch(() => 'failed');
    await isExecuting;
    expect([await send('POST', '/second', 'b'), await first]).toEqual(['done', 'failed']);
    expect(executed).toEqual(['/first', '/second']);
  });

  test('a POST leaves an instance that refuses every stream, and fails if all do', async () => {
    let isRefusing = false;
    const { view } = await serveHandlers(refuseStream, (request, response) =>
      isRefusing ? refuseStream(request) : respondWith('other')(request, response),
    );
    const send = createSend(view);
    expect(await send('POST', '/', 'a')).toBe('other');
    isRefusing = true;
    await expect(send('POST', '/', 'a')).rejects.toThrow();
  });

  test('a POST goes elsewhere if its instance refuses the stream and stops listening', async () => {
    const stopping = createHttp2Server(({ stream, url }, response) => {
      if (url === '/') return response.end();
      stream.session.goaway(0, stream.id - 2);
      stopping.close();
    });
    const { view } = await startService([stopping, createHttp2Server(respondWith('other'))]);
    const send = createSend(view);
    await send('GET', '/');
    expect(await send('POST', '/order', 'a')).toBe('other');
  });

  test('no POST fails or repeats while the SDK shuts down a server', async () => {
    const executed = [];
    const handle = async (request, response) =>
      response.end(`${executed.push(await text(request))}`);
    const server = createHttp2Server(handle).listen(0, '127.0.0.1');
    const client = cluster.connect();
    onTestFinished(() => client.close());
    const registration = await client.register('web', server, SECURE);
    const { view, results } = await serveHandlers(handle);
    const send = createSend(await view.ready({ min: 2 }));
    await send('POST', '/', 'first');
    let [count, isClosed] = [0, false];
    const callers = Array.from({ length: 5 }, async () => {
      while (!isClosed) await send('POST', '/', `${count++}`);
    });
    await Promise.all([registration.shutdown(), once(server, 'close')]);
    isClosed = true;
    await Promise.all(callers);
    expect([executed.length, new Set(executed).size]).toEqual([count + 1, count + 1]);
    expect(results).not.toContain('error');
  });
});

const BREAKS = {
  'resets the stream': ({ stream }) => stream.close(NGHTTP2_INTERNAL_ERROR),
  'cancels the stream': ({ stream }) => stream.close(constants.NGHTTP2_CANCEL),
  'ends the stream': ({ stream }) => stream.close(),
  'fails the session': ({ stream }) => stream.session.goaway(NGHTTP2_INTERNAL_ERROR),
  'closes the connection': ({ stream }) => stream.session.destroy(),
  hangs: () => {},
};

describe.each(Object.entries(INTEGRATIONS))('%s', (_, createSend) => {
  test.each(Object.entries(BREAKS))(
    'if the instance %s, it has failed, and only an idempotent request is repeated',
    async (name, breakRequest) => {
      const { view, results } = await serveHandlers(breakRequest, respondWith('other'));
      const send = createSend(view, name === 'hangs' ? { attemptTimeoutMs: 300 } : {});
      await expect(send('POST', '/', 'a')).rejects.toThrow();
      expect(await send('GET', '/')).toBe('other');
      expect(results).toEqual(['error', 'error', 'ok']);
    },
  );

  test('all requests that wait for a first connection move on when it times out', async () => {
    let connectionCount = 0;
    const silent = createServer(() => connectionCount++);
    const { view } = await startService([silent, createHttp2Server(respondWith('other'))]);
    const send = createSend(view, { pool: { connect: { ca, timeout: 500 } } });
    const responses = await Promise.all([1, 2, 3, 4].map(() => send('POST', '/', 'a')));
    expect([new Set(responses), connectionCount]).toEqual([new Set(['other']), 1]);
  });

  test('streams count against the request limit, and outlast their registration', async () => {
    const responses = [];
    const server = createHttp2Server((_, response) => responses.push(response));
    const { view, registrations } = await startService([server], { limits: { maxRequests: 2 } });
    const send = createSend(view);
    const calls = [send('GET', '/'), send('GET', '/')];
    await expect.poll(() => responses.length).toBe(2);
    const error = await send('GET', '/').catch((it) => it.cause ?? it);
    expect(error.code).toBe('OVERLOADED');
    await registrations[0].close();
    await expect.poll(() => view.instances).toEqual([]);
    const closed = once(responses[0].stream.session, 'close');
    for (const response of responses) response.end('done');
    expect(await Promise.all(calls)).toEqual(['done', 'done']);
    await closed;
  });
});

describe('the dispatcher', () => {
  test('an upgrade and a WebSocket use HTTP/1.1 beside requests over HTTP/2', async () => {
    const server = createHttp2Server(({ httpVersion }, response) => response.end(httpVersion));
    server.on('upgrade', ({ headers }, socket) => {
      const challenge = `${headers['sec-websocket-key']}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`;
      const accept = createHash('sha1').update(challenge).digest('base64');
      socket.write(`HTTP/1.1 101 OK\r\nconnection: upgrade\r\nupgrade: ${headers.upgrade}\r\n`);
      socket.write(`sec-websocket-accept: ${accept}\r\n\r\n`);
      socket.pipe(socket);
    });
    const { view, results } = await startService([server]);
    const dispatcher = createDispatcherFor(view);
    const { body } = await dispatcher.request({ origin, path: '/', method: 'GET' });
    const { socket } = await dispatcher.upgrade({ origin, path: '/', protocol: 'echo' });
    expect([await body.text(), await text(socket.end('hello'))]).toEqual(['2.0', 'hello']);
    await once(new WebSocket('ws://web.rollcall/', { dispatcher }), 'open');
    expect(results).toEqual(['ok', 'ok', 'ok']);
  });

  test.each(['complete', 'truncated'])(
    'a response stays %s if its connection is closed before it is read',
    async (kind) => {
      const { promise: isClosed, resolve } = Promise.withResolvers();
      const server = createHttp2Server(({ stream }, response) => {
        const { session } = stream;
        for (let i = 0; i < 3; i++) response.write(Buffer.alloc(50_000));
        const close = () => session.ping(() => sockets[0].end());
        if (kind === 'complete') response.end('.', close);
        else response.write('.', close);
      });
      const sockets = [];
      server.on('secureConnection', (socket) => sockets.push(socket.on('close', resolve)));
      const dispatcher = createDispatcherFor((await startService([server])).view);
      const { body } = await dispatcher.request({ origin, path: '/', method: 'GET' });
      body.on('error', () => {});
      await isClosed;
      const outcome = await body.bytes().then(
        ({ length }) => length,
        () => 'failed',
      );
      expect(outcome).toBe(kind === 'complete' ? 150_001 : 'failed');
    },
  );

  test('a stream that has ended keeps its length', async () => {
    const { view } = await serveHandlers(({ headers }, it) => it.end(headers['content-length']));
    const request = { origin, path: '/', method: 'POST', body: new PassThrough().end('äb') };
    expect(await (await createDispatcherFor(view).request(request)).body.text()).toBe('3');
  });

  test("a stream that fails is not the instance's fault", async () => {
    const failure = new Error('cannot read the file');
    const body = new Readable({ read() {} });
    const { view, results } = await serveHandlers(() => body.destroy(failure));
    body.push('a');
    const call = createDispatcherFor(view).request({ origin, path: '/', method: 'POST', body });
    await expect(call).rejects.toBe(failure);
    expect(results).toEqual(['cancelled']);
  });

  test('a refused upload that is too large to retain fails, instead of being cut', async () => {
    let requestCount = 0;
    const { view } = await serveHandlers((request) => {
      let bytes = 0;
      requestCount++;
      request.on('data', ({ length }) => {
        bytes += length;
        if (bytes > 2 ** 21) refuseStream(request);
      });
    });
    const body = Readable.from(Array(64).fill(Buffer.alloc(2 ** 16)));
    const call = createDispatcherFor(view).request({ origin, path: '/', method: 'POST', body });
    await expect(call).rejects.toThrow('REFUSED_STREAM');
    expect([requestCount, body.destroyed]).toEqual([1, true]);
  });
});

test('dead peer detection spares a connection while it receives data, and then fails its streams', async () => {
  const responses = [];
  const { view } = await serveHandlers((_, response) => responses.push(response));
  const time = new TestTime();
  const [instance] = view.instances;
  // The instance is in no list, and no probe gets a response.
  const detector = new DeadPeerDetector({ subscribe() {} }, { time, probe: () => () => {} });
  const track = (_, socket) => detector.track(instance, socket, socket);
  const pools = new Pools({ connect: { ca } }, () => {}, track);
  onTestFinished(() => pools.destroy(null));
  const call = pools.poolFor(instance).request({ path: '/', method: 'GET' });
  await expect.poll(() => responses.length).toBe(1);
  await time.advance(100);
  responses[0].write('a');
  const chunks = (await call).body[Symbol.asyncIterator]();
  expect(`${(await chunks.next()).value}`).toBe('a');
  await time.advance(5_500);
  responses[0].write('b');
  expect(`${(await chunks.next()).value}`).toBe('b');
  const failure = chunks.next().catch(({ code }) => code);
  await time.advance(30_000);
  expect([responses[0].req.httpVersion, await failure]).toEqual(['2.0', 'ETIMEDOUT']);
});
