/**
 * Tests each real web framework: the app responds at its registered address and shuts down without
 * losing a request.
 */

import { once } from 'node:events';
import { createServer } from 'node:http';
import { createServer as createSecureServer, get } from 'node:https';
import { createRequire } from 'node:module';
import Fastify from 'fastify';
import { Hono } from 'hono';
import { afterAll, describe, expect, test } from 'vitest';
import type { App, ExpressLike } from '../../../../src/integrations/servers/index.js';
import { createAuthority } from '../../../support/certificates.js';
import { recordLifecycle, useServeFixture } from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();

// Hono's Node.js server replaces these globals, and other test files share this process, so restore
// them afterwards.
const { Request: ownRequest, Response: ownResponse } = globalThis;
afterAll(() => Object.assign(globalThis, { Request: ownRequest, Response: ownResponse }));

/** Handler for `/slow` that holds the request until the test releases it. */
class Slow {
  go: () => void = () => undefined;
  reach: () => void = () => undefined;
  readonly reached = new Promise<void>((resolve) => {
    this.reach = resolve;
  });
  readonly #gone = new Promise<void>((resolve) => {
    this.go = resolve;
  });

  readonly answer = async (): Promise<string> => {
    this.reach();
    await this.#gone;
    return 'slow';
  };
}

/** Minimal typings, because Express ships without type declarations. */
interface ExpressResponse {
  send(text: string): void;
}
const express: () => ExpressLike & {
  get(path: string, answer: (request: object, response: ExpressResponse) => unknown): void;
} = createRequire(import.meta.url)('express');

const APPS: Readonly<Record<string, (slow: Slow) => App>> = {
  express: ({ answer }) => {
    const app = express();
    app.get('/', (_, response) => response.send('hello'));
    app.get('/slow', async (_, response) => response.send(await answer()));
    return app;
  },
  fastify: ({ answer }) => {
    const app = Fastify();
    app.get('/', async () => 'hello');
    app.get('/slow', answer);
    return app;
  },
  hono: ({ answer }) => {
    const app = new Hono();
    app.get('/', (c) => c.text('hello'));
    app.get('/slow', async (c) => c.text(await answer()));
    return app;
  },
  'http.Server': ({ answer }) =>
    createServer(async (request, response) => {
      response.end(request.url === '/slow' ? await answer() : 'hello');
    }),
};

describe.each(Object.keys(APPS))('%s', (name) => {
  test('a served app responds at its registered URL and finishes in-flight requests on graceful shutdown', async () => {
    const held = new Slow();
    const service = `in-order-${name}`;
    const served = await stage.serve(service, APPS[name]!(held));
    const found = await stage.find(service);
    expect(found).toMatchObject({ url: served.url, state: 'UP', protocol: 'http' });
    expect(await (await fetch(served.url)).text()).toBe('hello');

    const told = await recordLifecycle(stage.client, service);
    const answer = fetch(new URL('/slow', served.url));
    await held.reached;
    const stopped = served.stop();
    // The server still accepts requests, because callers may not have been notified yet.
    const last = await fetch(served.url);
    expect([last.status, last.headers.get('connection')]).toEqual([200, 'close']);
    held.go();
    expect(await (await answer).text()).toBe('slow');
    await stopped;
    expect(await told()).toEqual(['DRAINING', 'closed']);
    await expect(fetch(served.url)).rejects.toThrow();
  });
});

test('an https.Server is registered with an https URL and sends "Connection: close" while draining', async () => {
  const authority = createAuthority('test');
  const { certificate, key } = authority.issue('localhost');
  const server = createSecureServer({ cert: certificate, key }, (_, response) => {
    response.end('hello');
  });
  const served = await stage.serve('secure', server);
  expect(served.url).toMatch(/^https:/);
  const ask = async () => {
    const request = get(served.url, { ca: authority.certificate });
    const [response] = await once(request, 'response');
    response.resume();
    return response.headers.connection;
  };
  expect(await ask()).toBe('keep-alive');
  const stopped = served.stop();
  expect(await ask()).toBe('close');
  await stopped;
});
