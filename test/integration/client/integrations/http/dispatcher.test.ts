/**
 * Tests undici requests addressed to a service by name, against real servers and a real cluster.
 */
import { once } from 'node:events';
import { Readable } from 'node:stream';
import type { Dispatcher } from 'undici';
import { afterEach, beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import type { Discovery } from '../../../../../src/client/index.js';
import {
  createDispatcher,
  type DispatcherOptions,
  type ServiceDispatcher,
} from '../../../../../src/client/integrations/http/index.js';
import { DISPATCHER_SERVICES_MAX } from '../../../../../src/common/model/client-limits.js';
import { errorWith } from '../../../../support/assertions/errors.js';
import { until } from '../../../../support/fault-injection/drill.js';
import {
  countByServer,
  fetchServerName,
  HttpFixture,
  spyOnPicks,
  startServer,
} from '../../../../support/integrations/http/support.js';

let world: HttpFixture;
let discovery: Discovery;
const dispatchers: ServiceDispatcher[] = [];

beforeEach(async () => {
  world = await HttpFixture.start();
  discovery = world.discovery;
});

afterEach(async () => {
  for (const dispatcher of dispatchers.splice(0)) await dispatcher.destroy();
  await world[Symbol.asyncDispose]();
});

function createTestDispatcher(options: DispatcherOptions = {}, source = discovery as never) {
  const dispatcher = createDispatcher(source, options);
  dispatchers.push(dispatcher);
  return dispatcher;
}

describe('instance selection', () => {
  test('the dispatcher waits for the instance list and picks an instance per request', async () => {
    for (const name of ['a', 'b', 'c']) await world.serve(name);
    expect(await countByServer(createTestDispatcher(), 30)).toEqual({ a: 10, b: 10, c: 10 });
  });

  test('a dispatcher created from a client resolves every service and passes other hosts through', async () => {
    const { server } = await world.serve('a');
    const otherServer = await startServer('other');
    await world.client.register('api', { address: '127.0.0.1', port: otherServer.port });
    const dispatcher = createTestDispatcher({}, world.client as never);
    expect(await fetchServerName(dispatcher)).toBe('a');
    expect(await fetchServerName(dispatcher, { origin: 'http://api.rollcall' })).toBe('other');
    expect(await fetchServerName(dispatcher, { origin: `http://127.0.0.1:${server.port}` })).toBe(
      'a',
    );
    expect(
      world.client
        .describe()
        .discoveries.map(({ service }) => service)
        .sort(),
    ).toEqual(['api', 'web', 'web']);
    await dispatcher.close();
    expect(world.client.describe().discoveries).toHaveLength(1);
    await otherServer[Symbol.asyncDispose]();
  });

  test.each([
    ['NODE_USE_ENV_PROXY', '1'],
    ['NODE_OPTIONS', '--no-warnings --use-env-proxy'],
  ])(
    'with %s, the dispatcher applies proxy environment variables to other hosts but not to service instances',
    async (variable, value) => {
      const { server } = await world.serve('a');
      const [proxyUrl, expectedError] = ['http://127.0.0.1:9', { code: 'ECONNREFUSED', port: 9 }];
      for (const name of ['http_proxy', 'https_proxy']) vi.stubEnv(name, proxyUrl);
      vi.stubEnv(variable, value);
      onTestFinished(() => void vi.unstubAllEnvs());
      const dispatcher = createDispatcher(world.client);
      dispatchers.push(dispatcher);
      expect(await fetchServerName(dispatcher)).toBe('a');
      const directRequest = fetchServerName(dispatcher, {
        origin: `http://127.0.0.1:${server.port}`,
      });
      await expect(directRequest).rejects.toMatchObject(expectedError);
    },
  );

  test('a dispatcher that exceeds its limit of cached services stops watching only the least recently used ones', async () => {
    await world.serve('a');
    const dispatcher = createTestDispatcher({}, world.client as never);
    const countDiscoveries = () => world.client.describe().discoveries.length;
    const requestMissingService = (i: number) =>
      fetchServerName(dispatcher, { origin: `http://x${i}.rollcall` });
    for (let i = 0; i < DISPATCHER_SERVICES_MAX + 100; i += 100) {
      const results = await Promise.allSettled(
        Array.from({ length: 100 }, (_, k) => requestMissingService(i + k)),
      );
      expect(results.filter(({ status }) => status !== 'rejected')).toEqual([]);
      expect(await fetchServerName(dispatcher)).toBe('a');
    }
    // Expect one more open service discovery than the dispatcher's limit, because the test fixture
    // has opened one itself.
    await until(
      () => countDiscoveries() === DISPATCHER_SERVICES_MAX + 1,
      'unused discoveries are closed',
    );
    await expect(requestMissingService(0)).rejects.toMatchObject({ code: 'NO_INSTANCE' });
  });

  test('a dispatcher created for one service rejects requests to another service', async () => {
    const pendingResponse = fetchServerName(createTestDispatcher(), {
      origin: 'http://api.rollcall',
    });
    await expect(pendingResponse).rejects.toThrow(errorWith('INVALID_ARGUMENT', 'web', 'api'));
  });

  test('a dispatcher request to a service without instances fails immediately with NO_INSTANCE', async () => {
    await expect(fetchServerName(createTestDispatcher())).rejects.toMatchObject({
      code: 'NO_INSTANCE',
    });
  });

  test('the dispatcher’s pick option derives selection criteria from each request', async () => {
    await world.serve('a');
    await world.serve('b');
    const pick = ({ path }: Dispatcher.DispatchOptions) => ({ exclude: [path.slice(1)] });
    const dispatcher = createTestDispatcher({ pick });
    for (let i = 0; i < 4; i++) expect(await fetchServerName(dispatcher, { path: '/a' })).toBe('b');
  });

  test('the dispatcher prepends the instance’s base path and sets the Host header to the instance’s address', async () => {
    const handler = (request: { url?: string; headers: { host?: string } }, response: never) =>
      (response as { end(text: string): void }).end(`${request.headers.host} ${request.url}`);
    const { server } = await world.serve('a', { basePath: '/v2/', handler: handler as never });
    expect(await fetchServerName(createTestDispatcher(), { path: '/x?y=1' })).toBe(
      `127.0.0.1:${server.port} /v2/x?y=1`,
    );
  });

  test('the dispatcher skips an instance with an invalid address', async () => {
    // Members reject such a registration, but a client that writes to the tree directly can create
    // one.
    const invalidInstance = { name: 'web', id: 'odd', address: 'no host', port: 1 };
    await world.client.create('/services/web/odd', JSON.stringify(invalidInstance), {
      parents: true,
    });
    await world.waitUntilDiscovered('odd');
    await world.serve('a');
    expect(await countByServer(createTestDispatcher(), 4)).toEqual({ a: 4 });
  });
});

describe('retries', () => {
  test('the dispatcher retries a refused connection on another instance, for any method and body', async () => {
    await world.registerDead('dead');
    await world.serve('a');
    const dispatcher = createTestDispatcher();
    for (let i = 0; i < 4; i++) {
      const body = Readable.from(['some ', 'text']);
      expect(await fetchServerName(dispatcher, { method: 'POST', body })).toBe('a');
    }
  });

  test('the dispatcher keeps retrying refused connections when most instances of a service are dead', async () => {
    for (let i = 0; i < 7; i++) await world.registerDead(`dead${i}`);
    await world.serve('a');
    const dispatcher = createTestDispatcher();
    for (let i = 0; i < 8; i++)
      expect(await fetchServerName(dispatcher, { method: 'POST' })).toBe('a');
  });

  test('watchCalls reports the attempt number of each dispatcher request', async () => {
    await world.registerDead('dead');
    await world.serve('a');
    const dispatcher = createTestDispatcher();
    const calls: string[] = [];
    discovery.watchCalls(({ id, result, attempt }) => calls.push(`${attempt} ${id} ${result}`));
    for (let i = 0; i < 20; i++) await fetchServerName(dispatcher);
    const text = `${calls.join(', ')}, `;
    expect(text).toMatch(/^((1 dead error, 2 a ok, )|(1 a ok, ))+$/);
    expect(text).toContain('1 dead error');
  });

  test('the dispatcher retries after a broken connection only for idempotent requests', async () => {
    let requestCount = 0;
    const destroySocket = (request: { socket: { destroy(): void } }) => {
      requestCount++;
      request.socket.destroy();
    };
    await world.serve('broken', { handler: destroySocket as never });
    await world.serve('a');
    const dispatcher = createTestDispatcher();
    for (const method of ['GET', 'PUT', 'DELETE', 'OPTIONS']) {
      for (let i = 0; i < 2; i++) expect(await fetchServerName(dispatcher, { method })).toBe('a');
    }
    const countBefore = requestCount;
    const posts = [1, 2].map(() => fetchServerName(dispatcher, { method: 'POST', body: 'x' }));
    const results = await Promise.allSettled(posts);
    expect(results.map(({ status }) => status).sort()).toEqual(['fulfilled', 'rejected']);
    expect(requestCount).toBe(countBefore + 1);
    const streamedOptions = { method: 'PUT', body: Readable.from(['x']) };
    const puts = await Promise.allSettled([
      fetchServerName(dispatcher, streamedOptions),
      fetchServerName(dispatcher, { method: 'PUT' }),
    ]);
    expect(puts[1]!.status).toBe('fulfilled');
  });

  test('the dispatcher gives up after 10 attempts and returns the last error', async () => {
    for (const name of 'abcdefghijkl') await world.registerDead(name);
    const { reports } = spyOnPicks(discovery);
    await expect(fetchServerName(createTestDispatcher())).rejects.toMatchObject({
      code: 'ECONNREFUSED',
    });
    expect(reports).toHaveLength(10);
    expect(new Set(reports.map(({ id }) => id)).size).toBe(10);
  });
});

describe('call result reporting', () => {
  test('the dispatcher reports 2xx as ok and 5xx as error, unless isFailure overrides it', async () => {
    let status = 200;
    const handler = (_: unknown, response: never) => {
      const typedResponse = response as { statusCode: number; end(text: string): void };
      typedResponse.statusCode = status;
      typedResponse.end('x');
    };
    await world.serve('a', { handler: handler as never });
    const { reports } = spyOnPicks(discovery);
    const defaultDispatcher = createTestDispatcher();
    const customDispatcher = createTestDispatcher({ isFailure: (code) => code === 404 });
    for (status of [200, 404, 503]) {
      await fetchServerName(defaultDispatcher);
      await fetchServerName(customDispatcher);
    }
    const results = reports.map(({ result }) => result);
    expect(results).toEqual(['ok', 'ok', 'client_error', 'error', 'error', 'ok']);
  });

  test('a dispatcher request counts as in flight until its response body ends, but its latency is measured only until the headers arrive', async () => {
    let end = () => {};
    const handler = (_: unknown, response: never) => {
      const typedResponse = response as { write(text: string): void; end(): void };
      typedResponse.write('first');
      end = () => typedResponse.end();
    };
    await world.serve('a', { handler: handler as never });
    const { reports, countInFlight } = spyOnPicks(discovery);
    const startMs = performance.now();
    const { body } = await createTestDispatcher().request({
      origin: 'http://web.rollcall',
      path: '/',
      method: 'GET',
    });
    const headMs = performance.now() - startMs;
    await new Promise((resolve) => setTimeout(resolve, 150));
    expect(countInFlight()).toBe(1);
    end();
    await body.text();
    expect(reports).toMatchObject([{ result: 'ok' }]);
    expect(reports[0]!.latencyMs).toBeLessThanOrEqual(headMs);
  });

  test('the dispatcher reports a truncated response body as an error and does not retry', async () => {
    const handler = (request: never, response: never) => {
      (response as { write(text: string): void }).write('first');
      setTimeout(() => (request as { socket: { destroy(): void } }).socket.destroy(), 20);
    };
    await world.serve('a', { handler: handler as never });
    await world.serve('b', { handler: handler as never });
    const { reports } = spyOnPicks(discovery);
    await expect(fetchServerName(createTestDispatcher())).rejects.toMatchObject({
      code: 'UND_ERR_SOCKET',
    });
    expect(reports.map(({ result }) => result)).toEqual(['error']);
  });

  test('the dispatcher reports an abort as cancelled, both before and after the response headers', async () => {
    let isHeadSent = false;
    let requestCount = 0;
    const handler = (_: unknown, response: never) => {
      requestCount++;
      if (isHeadSent) (response as { write(text: string): void }).write('first');
    };
    await world.serve('a', { handler: handler as never });
    const { reports } = spyOnPicks(discovery);
    const dispatcher = createTestDispatcher();
    for (isHeadSent of [false, true]) {
      const controller = new AbortController();
      const pendingResponse = fetchServerName(dispatcher, { signal: controller.signal });
      const countBefore = requestCount;
      await until(() => requestCount > countBefore, 'the request is in flight');
      setTimeout(() => controller.abort(), 20);
      await expect(pendingResponse).rejects.toThrow(/abort/i);
    }
    expect(reports.map(({ result }) => result)).toEqual(['cancelled', 'cancelled']);
  });

  test('the dispatcher reports a failure to read the caller’s request body as cancelled', async () => {
    await world.serve('a');
    const { reports } = spyOnPicks(world.discovery);
    const body = new Readable({ read: () => undefined });
    const pendingResponse = fetchServerName(createTestDispatcher(), { method: 'POST', body });
    setTimeout(() => body.destroy(new Error('the file is gone')), 20);
    await expect(pendingResponse).rejects.toThrow('the file is gone');
    expect(reports.map(({ result }) => result)).toEqual(['cancelled']);
  });

  test('an abort while the dispatcher waits for the instance list rejects the request immediately', async () => {
    const unloadedDiscovery = world.client.discover('nobody');
    const waitingDispatcher = createDispatcher(unloadedDiscovery);
    dispatchers.push(waitingDispatcher);
    const controller = new AbortController();
    const pendingResponse = fetchServerName(waitingDispatcher, {
      origin: 'http://nobody.rollcall',
      signal: controller.signal,
    });
    controller.abort();
    await expect(pendingResponse).rejects.toThrow(/abort/i);
    await expect(
      fetchServerName(createTestDispatcher(), { signal: AbortSignal.abort() }),
    ).rejects.toThrow(/abort/i);
  });
});

test('an abort while the dispatcher is connecting rejects the request immediately and is reported once', async () => {
  await world.serve('a');
  const { reports } = spyOnPicks(discovery);
  let connect: (() => void) | undefined;
  const pool = {
    connect: (_: object, done: (error: Error, socket: null) => void) => {
      connect = () => done(new Error('refused at last'), null);
    },
  };
  const controller = new AbortController();
  const pendingResponse = fetchServerName(createTestDispatcher({ pool }), {
    signal: controller.signal,
  });
  await until(() => connect !== undefined, 'the dispatcher starts connecting');
  controller.abort();
  await expect(pendingResponse).rejects.toThrow(/abort/i);
  connect!();
  expect(reports.map(({ result }) => result)).toEqual(['cancelled']);
});

describe('connection pools', () => {
  test('the dispatcher reuses a connection across requests', async () => {
    const { server } = await world.serve('a');
    await countByServer(createTestDispatcher({ pool: { connections: 1 } }), 10);
    expect(server.accepted).toBe(1);
  });

  test('the dispatcher closes connections to a draining instance and sends it no new requests', async () => {
    const { server, registration } = await world.serve('a');
    await world.serve('b');
    const dispatcher = createTestDispatcher();
    await countByServer(dispatcher, 4);
    expect(server.sockets).toBeGreaterThan(0);
    await registration.setState('DRAINING');
    await until(() => server.sockets === 0, 'its socket was closed');
    expect(await countByServer(dispatcher, 4)).toEqual({ b: 4 });
  });

  test('the dispatcher closes connections to an instance that deregisters or changes its role', async () => {
    const a = await world.serve('a', { tags: { role: 'primary' } });
    const b = await world.serve('b');
    await countByServer(createTestDispatcher(), 4);
    await a.registration.set({ tags: { role: 'replica' } });
    await until(() => a.server.sockets === 0, 'the socket to a was closed');
    await b.registration.close();
    await until(() => b.server.sockets === 0, 'the socket to b was closed');
  });

  test('an in-flight dispatcher request completes when its instance deregisters', async () => {
    let finish = () => {};
    const handler = (_: unknown, response: never) => {
      const typedResponse = response as { write(text: string): void; end(text: string): void };
      typedResponse.write('one ');
      finish = () => typedResponse.end('two');
    };
    const { server, registration } = await world.serve('a', { handler: handler as never });
    const dispatcher = createTestDispatcher();
    const request = { origin: 'http://web.rollcall', path: '/', method: 'GET' as const };
    const { body } = await dispatcher.request(request);
    await registration.close();
    await until(() => discovery.instances.length === 0, 'the instance is deregistered');
    expect(server.sockets).toBe(1);
    finish();
    expect(await body.text()).toBe('one two');
    await until(() => server.sockets === 0, 'its socket was closed');
  });

  test('closing the dispatcher waits for in-flight requests and rejects new ones', async () => {
    let finish: (() => void) | undefined;
    const handler = (_: unknown, response: never) => {
      finish = () => (response as { end(text: string): void }).end('done');
    };
    await world.serve('a', { handler: handler as never });
    const dispatcher = createTestDispatcher();
    const pendingResponse = fetchServerName(dispatcher);
    await until(() => finish !== undefined, 'the server receives the request');
    const closed = dispatcher.close();
    await expect(fetchServerName(dispatcher)).rejects.toMatchObject({ code: 'UND_ERR_CLOSED' });
    setTimeout(() => finish?.(), 50);
    expect(await pendingResponse).toBe('done');
    await closed;
  });

  test('closing the service discovery also closes the dispatcher that uses it, and its sockets', async () => {
    const { server } = await world.serve('a');
    const dispatcher = createTestDispatcher();
    await fetchServerName(dispatcher);
    await discovery.close();
    await until(() => server.sockets === 0, 'its socket was closed');
    await expect(fetchServerName(dispatcher)).rejects.toMatchObject({ code: 'UND_ERR_CLOSED' });
  });
});

test('the dispatcher passes an HTTP upgrade through and reports it as ok', async () => {
  const { server } = await world.serve('a');
  server.server.on('upgrade', (_request, socket) => {
    socket.write(
      'HTTP/1.1 101 Switching Protocols\r\nupgrade: echo\r\nconnection: upgrade\r\n\r\n',
    );
    socket.pipe(socket);
  });
  const { reports } = spyOnPicks(discovery);
  const options = { origin: 'http://web.rollcall', path: '/', protocol: 'echo' };
  const { socket } = await createTestDispatcher().upgrade(options as never);
  socket.write('hello');
  const [chunk] = (await once(socket, 'data')) as [Buffer];
  expect(chunk.toString()).toBe('hello');
  expect(reports).toMatchObject([{ result: 'ok' }]);
  socket.destroy();
});
