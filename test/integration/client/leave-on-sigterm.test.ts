/**
 * Tests graceful shutdown of a registered server on SIGTERM: callers lose no requests, and the
 * server does not wait for a caller that keeps its connection busy.
 */
import { once } from 'node:events';
import { Agent, createServer, get, type IncomingMessage } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';

/** Sends one request over the agent's keep-alive connection and reads the response. */
async function sendRequest(agent: Agent, port: number): Promise<IncomingMessage> {
  const [response] = (await once(get({ agent, port, host: '127.0.0.1' }), 'response')) as [
    IncomingMessage,
  ];
  await once(response.resume(), 'end');
  return response;
}

test('on SIGTERM a server sends "Connection: close" to a busy keep-alive caller, deregisters and stops', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const server = createServer((_, response) => response.end('hello')).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  const registration = await cluster.connect().register('web', server);
  const agent = new Agent({ keepAlive: true });
  const { port } = server.address() as AddressInfo;
  await sendRequest(agent, port);
  const startMs = performance.now();
  process.emit('SIGTERM');
  while ((await sendRequest(agent, port)).headers.connection !== 'close');
  if (!registration.signal.aborted) await once(registration.signal, 'abort');
  expect(registration.state).toBe('CLOSED');
  expect(server.listening).toBe(false);
  expect(performance.now() - startMs).toBeLessThan(3_000);
});
