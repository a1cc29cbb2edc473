/**
 * Tests the listen backlog: thousands of clients that connect while a member is busy are queued
 * instead of having to retry.
 */
import { spawnSync } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { listenForClients } from '../../../../src/protocols/client-listener.js';
import { createFakeMemberContext } from '../../../support/protocols/fake-member.js';

const CLIENTS = 1_000;

/**
 * Script that opens the connections and prints how many the kernel accepted, once all are connected
 * or after 5 s.
 */
const CONNECT_SCRIPT = `
  const [port, clients] = process.argv.slice(1).map(Number);
  let connected = 0;
  const end = () => { console.log(connected); process.exit(); };
  for (let i = 0; i < clients; i++)
    require('net').connect(port, '127.0.0.1', () => { if (++connected === clients) end(); });
  setTimeout(end, 5_000);
`;

function readSystemBacklogLimit(): number {
  try {
    return Number(readFileSync('/proc/sys/net/core/somaxconn', 'utf8'));
  } catch {
    return 0;
  }
}

test("the listen backlog accepts 1,000 connections while the member's event loop is blocked", async (context) => {
  if (readSystemBacklogLimit() < CLIENTS)
    return context.skip('net.core.somaxconn is too low on this system');
  const listening = await listenForClients(createFakeMemberContext({}), {
    name: 'client',
    onConnection: ({ socket }) => void socket.on('error', () => undefined).destroy(),
  });
  onTestFinished(() => listening.close());
  const port = listening.address.slice(listening.address.lastIndexOf(':') + 1);
  // `spawnSync` blocks this process's event loop while the clients connect.
  const { stdout } = spawnSync(process.execPath, ['-e', CONNECT_SCRIPT, port, String(CLIENTS)]);
  expect(Number(stdout)).toBe(CLIENTS);
});

test('a dial that the SDK gave up in the accept queue never reaches the protocol adapter', async () => {
  const ports: (number | undefined)[] = [];
  const { address, close } = await listenForClients(createFakeMemberContext({}), {
    name: 'client',
    onConnection: ({ socket }) => {
      ports.push(socket.remotePort);
      socket.destroy();
    },
  });
  onTestFinished(close);
  const script = `
    const client = require('rollcall').connect(process.argv[1]);
    client.ready({ timeoutMs: 1_000 }).catch(() => client.close());
  `;
  expect(spawnSync(process.execPath, ['-e', script, address]).status).toBe(0);
  const socket = connect(Number(address.split(':').at(-1)), '127.0.0.1');
  await once(socket, 'connect');
  const { localPort } = socket;
  await once(socket, 'close');
  expect(ports).toEqual([localPort]);
});
