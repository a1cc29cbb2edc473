/** Tests stopping a Fastify application, and serving an application that is already listening. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import Fastify from 'fastify';
import { expect, test } from 'vitest';
import { serve } from '../../../../src/client/integrations/servers/index.js';
import { errorWith } from '../../../support/assertions/errors.js';
import {
  TEST_SERVE_OPTIONS,
  useServeFixture,
} from '../../../support/integrations/servers/setup.js';

const stage = useServeFixture();

test("Fastify's onClose hooks run only after the instance is deregistered", async () => {
  const app = Fastify();
  const states: (string | undefined)[] = [];
  app.addHook('onClose', async () => {
    states.push((await stage.find('hooked'))?.state);
  });
  const running = await stage.serve('hooked', app);
  await running.stop();
  expect(states).toEqual([undefined]);
});

test('stop() completes at its deadline even if a Fastify onClose hook never finishes', async () => {
  const app = Fastify();
  app.addHook('onClose', () => new Promise(() => undefined));
  const running = await stage.serve('endless', app, { deadlineMs: 100 });
  await running.stop();
  expect(running.registration?.state).toBe('CLOSED');
});

test('a failing Fastify onClose hook rejects stop(), after the server is closed and deregistered', async () => {
  const app = Fastify();
  app.addHook('onClose', async () => {
    throw new Error('not closed');
  });
  const running = await serve(stage.client, 'failing', app, TEST_SERVE_OPTIONS);
  await expect(running.stop()).rejects.toThrow('not closed');
  expect([running.registration?.state, app.server.listening]).toEqual(['CLOSED', false]);
});

test('serve() uses an already listening server as it is, and rejects a conflicting port option', async () => {
  const server = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1');
  await once(server, 'listening');
  await expect(stage.serve('there', server, { port: 1 })).rejects.toThrow(
    errorWith('INVALID_ARGUMENT', '127.0.0.1'),
  );
  const running = await stage.serve('there', server);
  expect(await (await fetch(running.url)).text()).toBe('hello');
  const app = Fastify();
  await app.listen({ port: 0, host: '127.0.0.1' });
  expect((await stage.serve('there-too', app)).url).toBe(app.listeningOrigin);
});
