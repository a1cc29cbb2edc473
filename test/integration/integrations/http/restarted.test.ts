/**
 * Tests rolling restarts, in which servers drain, deregister and are replaced, under non-idempotent
 * requests that must not be retried.
 */
import { once } from 'node:events';
import { type IncomingMessage, request } from 'node:http';
import { text } from 'node:stream/consumers';
import { afterEach, beforeEach, expect, test } from 'vitest';
import {
  createAgent,
  createDispatcher,
  createFetch,
} from '../../../../src/integrations/http/index.js';
import { HttpFixture, type RequestHandler } from '../../../support/integrations/http/support.js';

let world: HttpFixture;

beforeEach(async () => {
  world = await HttpFixture.start();
});

afterEach(() => world[Symbol.asyncDispose]());

/** Echoes the request body after a short delay. It cannot detect duplicate requests. */
const answer: RequestHandler = (asked, response) => {
  void text(asked).then((said) => setTimeout(() => response.end(said), Math.random() * 5));
};

/**
 * Runs five instances in sequence, each replacing the previous one, while calling the given
 * function continuously. Returns the failures.
 */
async function restartUnder(ask: () => Promise<string>): Promise<readonly string[]> {
  const problems: string[] = [];
  let running = await world.serve('i0', { handler: answer });
  let isOver = false;
  const worker = async () => {
    while (!isOver) {
      const said = await ask().catch((error: unknown) => String(error));
      if (said !== 'said') problems.push(said);
    }
  };
  const workers = Array.from({ length: 10 }, worker);
  for (let i = 1; i < 5; i++) {
    const next = await world.serve(`i${i}`, { handler: answer });
    await running.registration.drain();
    await new Promise((resolve) => running.server.server.close(resolve));
    running = next;
  }
  isOver = true;
  await Promise.all(workers);
  return problems;
}

test('no POST through a dispatcher fails during a rolling restart', async () => {
  const dispatcher = createDispatcher(world.discovery);
  const asked = { origin: 'http://web.rollcall', path: '/', method: 'POST', body: 'said' } as const;
  const problems = await restartUnder(async () => (await dispatcher.request(asked)).body.text());
  expect(problems).toEqual([]);
  await dispatcher.close();
});

test('no POST through fetch fails during a rolling restart', async () => {
  const ask = createFetch(world.discovery);
  const init = { method: 'POST', body: 'said' };
  expect(await restartUnder(async () => (await ask('/', init)).text())).toEqual([]);
});

test('no POST through a node:http Agent fails during a rolling restart', async () => {
  const agent = createAgent(world.discovery);
  const problems = await restartUnder(async () => {
    const asked = request('http://web/', { agent, method: 'POST' });
    asked.end('said');
    const [response] = await once(asked, 'response');
    return text(response as IncomingMessage);
  });
  expect(problems).toEqual([]);
  agent.destroy();
});
