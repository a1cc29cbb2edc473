/**
 * Tests the port helpers, which detect whether a port has a listener. Uses loopback sockets on
 * ports that the OS assigns.
 */
import { createSocket } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server } from 'node:net';
import { afterEach, expect, it, onTestFinished } from 'vitest';
import {
  acceptsConnections,
  findFreePort,
  waitForOpenPort,
} from '../../../src/cli/commands/register/arguments.js';
import { receivesDatagrams } from '../../../src/cli/commands/register/udp-ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';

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

it.for([
  ['127.0.0.1', ['127.0.0.1']],
  ['0.0.0.0', ['127.0.0.1', '127.0.0.2']],
  ['::1', ['::1']],
  ['::ffff:127.0.0.1', ['127.0.0.1']],
  ['::', ['127.0.0.1', '127.0.0.2', '::1']],
] as const)(
  'a UDP socket on %s receives the datagrams for %j',
  async ([address, hosts], context) => {
    skipIfMissing(context, process.platform === 'linux' ? undefined : 'needs Linux');
    const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4').bind(0, address);
    onTestFinished(() => void socket.close());
    await once(socket, 'listening').catch(() => skipIfMissing(context, 'needs IPv6'));
    const reached: string[] = [];
    for (const host of ['127.0.0.1', '127.0.0.2', '::1'])
      if (await receivesDatagrams(host, socket.address().port)) reached.push(host);
    expect(reached).toEqual(hosts);
  },
);
