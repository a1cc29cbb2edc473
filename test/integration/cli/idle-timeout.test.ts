/** Tests the idle timeout with which the CLI reads the lists of a mirror's source, and metrics. */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { ConsulClient } from '../../../src/cli/commands/mirror/consul-client.js';
import { startHttpServer, startUnresponsiveServer } from '../../support/cli/check/servers.js';

const IDLE_TIMEOUT_MS = 500;

async function readFromConsul(port: number): Promise<unknown> {
  using client = new ConsulClient(`127.0.0.1:${port}`, {});
  return (await client.get('/v1/list', new AbortController().signal, IDLE_TIMEOUT_MS)).body;
}

test('a response may take longer than the timeout while its bytes arrive', async () => {
  const port = await startHttpServer(async (_, response) => {
    for (let i = 0; i < 15; i++) {
      response.write('1');
      await sleep(IDLE_TIMEOUT_MS / 10);
    }
    response.end();
  });
  expect(await readFromConsul(port)).toBe(Number('1'.repeat(15)));
});

test('a server that stops before or within its response times out', async () => {
  const ports = [
    await startUnresponsiveServer(),
    await startHttpServer((_, response) => void response.write('1')),
  ];
  await Promise.all(ports.map((port) => expect(readFromConsul(port)).rejects.toThrow('timed out')));
});
