/**
 * Tests HTTP retries when server processes are killed under load while the catalog still lists them
 * as UP.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { createDispatcher, createFetch } from '../../../../src/client/integrations/http/index.js';
import { HttpFixture } from '../../../support/integrations/http/support.js';

const PROGRAM = `
  let requestCount = 0;
  const server = require('node:http').createServer((request, response) => {
    request.resume();
    setTimeout(() => response.end('ok'), requestCount++ % 10);
  });
  server.listen(0, '127.0.0.1', () => console.log(server.address().port));
`;

let world: HttpFixture;
const children: ChildProcess[] = [];

beforeEach(async () => {
  world = await HttpFixture.start();
});

afterEach(async () => {
  for (const child of children.splice(0)) child.kill('SIGKILL');
  await world[Symbol.asyncDispose]();
});

async function startChild(name: string): Promise<ChildProcess> {
  const child = spawn(process.execPath, ['-e', PROGRAM], { stdio: ['ignore', 'pipe', 'inherit'] });
  children.push(child);
  const [line] = (await once(child.stdout!, 'data')) as [Buffer];
  await world.register(name, { port: Number(line.toString()) });
  return child;
}

/**
 * Sends `total` requests, twenty at a time, and returns the failures. Runs `actions[n]` once, just
 * before request number `n`.
 */
async function runLoad(
  sendRequest: () => Promise<unknown>,
  total: number,
  actions: Readonly<Record<number, () => void>>,
): Promise<readonly string[]> {
  const failures: string[] = [];
  let startedCount = 0;
  const worker = async () => {
    while (startedCount < total) {
      actions[startedCount++]?.();
      await sendRequest().catch((error: unknown) => failures.push(String(error)));
    }
  };
  await Promise.all(Array.from({ length: 20 }, worker));
  return failures;
}

test('no idempotent request through the undici dispatcher fails when servers are killed under load', async () => {
  const victims = [await startChild('a'), await startChild('b')];
  await startChild('c');
  const dispatcher = createDispatcher(world.discovery);
  const sendRequest = async () => {
    const request = { origin: 'http://web.rollcall', path: '/', method: 'GET' as const };
    const { statusCode, body } = await dispatcher.request(request);
    expect([statusCode, await body.text()]).toEqual([200, 'ok']);
  };
  const failures = await runLoad(sendRequest, 1_500, {
    300: () => victims[0]!.kill('SIGKILL'),
    800: () => victims[1]!.kill('SIGKILL'),
  });
  expect(failures).toEqual([]);
  await dispatcher.close();
});

test('no request through createFetch fails when a server is killed under load', async () => {
  const victim = await startChild('a');
  await startChild('b');
  const sendRequest = createFetch(world.discovery);
  const failures = await runLoad(
    async () => expect(await (await sendRequest('/')).text()).toBe('ok'),
    600,
    {
      200: () => victim.kill('SIGKILL'),
    },
  );
  expect(failures).toEqual([]);
});
