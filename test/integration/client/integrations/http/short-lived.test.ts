/** Tests integrations that are created for each request, as inside a handler. */
import http from 'node:http';
import { text } from 'node:stream/consumers';
import { expect, test } from 'vitest';
import { createAgent } from '../../../../../src/client/integrations/http/agent/index.js';
import {
  createDispatcher,
  createFetch,
} from '../../../../../src/client/integrations/http/index.js';
import { serveHttp, startProxyFixture } from '../../../../support/agent/proxy.js';
import { collectGarbage } from '../../../../support/runner/garbage-collection.js';

/** Longer than a test, so that no socket closes by itself. */
const IDLE_MS = 600_000;
const ORIGIN = 'http://web.rollcall';

async function setUp() {
  const fixture = await startProxyFixture();
  const sockets = new Set();
  const port = await serveHttp(({ socket }, response) => sockets.add(socket) && response.end());
  const registration = await fixture.register('web', port);
  const { client } = fixture;
  return { client, view: await client.discover('web').ready(), sockets, registration };
}

test.each(['view', 'client'])('the fetch functions of a %s share its connections', async (kind) => {
  const { sockets, [kind]: source } = await setUp();
  for (let i = 0; i < 20; i++) await (await createFetch(source)(ORIGIN)).text();
  expect(sockets.size).toBeLessThan(3);
});

/** Each sends one request. It passes `marker` in its options, so its state retains that. */
const USES = {
  'createFetch with pool options': async ({ view }, marker) =>
    (await createFetch(view, { pool: { marker, keepAliveTimeout: IDLE_MS } })(ORIGIN)).text(),
  'createFetch of a client with pool options': async ({ client }, marker) =>
    (await createFetch(client, { pool: { marker, keepAliveTimeout: IDLE_MS } })(ORIGIN)).text(),
  createDispatcher: async ({ view }, marker) => {
    const dispatcher = createDispatcher(view, { pool: { marker, keepAliveTimeout: IDLE_MS } });
    await (await dispatcher.request({ origin: ORIGIN, method: 'GET', path: '/' })).body.text();
  },
  createAgent: ({ view }, marker) =>
    new Promise((resolve) =>
      http.get(ORIGIN, { agent: createAgent(view, { marker, timeout: IDLE_MS }) }, resolve),
    ).then(text),
};

test.each(Object.keys(USES))('a view does not retain an unused %s', async (kind) => {
  const setup = await setUp();
  const markers = Array.from({ length: 10 }, () => new WeakRef({}));
  await Promise.all(markers.map((marker) => USES[kind](setup, marker.deref())));
  for (const socket of setup.sockets) socket.destroy();
  const countRetained = () => collectGarbage() ?? markers.filter((it) => it.deref()).length;
  // Node.js and undici keep their latest parser or timer.
  await expect.poll(countRetained, { timeout: 5_000 }).toBeLessThan(3);
});

test.each(Object.keys(USES))(
  'an unused %s closes its sockets when the instance leaves',
  async (kind) => {
    const setup = await setUp();
    await USES[kind](setup, {});
    await new Promise(setImmediate);
    collectGarbage();
    await setup.registration.close();
    await expect.poll(() => [...setup.sockets].map(({ destroyed }) => destroyed)).toEqual([true]);
  },
);
