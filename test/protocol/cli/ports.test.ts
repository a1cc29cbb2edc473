/**
 * Tests the port helpers, which detect whether a port has a listener. Uses loopback sockets on
 * ports that the OS assigns.
 */
import { createServer, type Server } from 'node:net';
import { afterEach, expect, it } from 'vitest';
import {
  acceptsConnections,
  findFreePort,
  waitForOpenPort,
} from '../../../src/cli/commands/register/arguments.js';

const HOST = '127.0.0.1';
let server: Server | undefined;

afterEach(() => {
  server?.close();
  server = undefined;
});

function listen(port: number): Promise<void> {
  server = createServer((socket) => socket.destroy());
  return new Promise((resolve) => server!.listen(port, HOST, resolve));
}

it('findFreePort returns an unused port that can be bound', async () => {
  const port = await findFreePort();
  expect(await acceptsConnections(HOST, port)).toBe(false);
  await listen(port);
  expect(await acceptsConnections(HOST, port)).toBe(true);
});

it('waiting for an open port resolves as soon as a server listens on it', async () => {
  const port = await findFreePort();
  const waiting = waitForOpenPort([HOST], port, new AbortController().signal);
  await listen(port);
  expect(await waiting).toBe(HOST);
});

it('waiting for an open port resolves when any one of several hosts accepts connections', async () => {
  const port = await findFreePort();
  await listen(port);
  const signal = new AbortController().signal;
  expect(await waitForOpenPort(['host.invalid', HOST], port, signal)).toBe(HOST);
});

it('waiting for an open port resolves to undefined when the wait is aborted', async () => {
  const controller = new AbortController();
  const waiting = waitForOpenPort([HOST], await findFreePort(), controller.signal);
  controller.abort();
  expect(await waiting).toBeUndefined();
});
