/** The targets that all HTTP integrations accept, and what a retry of the Agent preserves. */
import { once } from 'node:events';
import { type ClientRequest, get, request } from 'node:http';
import { createServer } from 'node:net';
import { json } from 'node:stream/consumers';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import {
  type AgentOptions,
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../src/client/integrations/http/index.js';
import { echoRequest, getResponse, listen } from '../../../support/agent/proxy.js';
import {
  HttpFixture,
  type HttpServer,
  spyOnPicks,
} from '../../../support/integrations/http/support.js';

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
      const acquire = world.discovery.acquire.bind(world.discovery);
      world.discovery.acquire = (options) =>
        acquire({ ...options, prefer: `bad-${options?.attempt}` });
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
