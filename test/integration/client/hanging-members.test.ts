/**
 * Tests that when two of three members hang, a client that dials those two first still reaches the
 * healthy member before its timeout.
 */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

/** Enough clients that some of them dial both hanging members first. */
const CLIENTS = 20;

/**
 * Simulates a hung process, for which the kernel still accepts connections. Returns its address.
 */
async function startHangingServer(): Promise<string> {
  const server = createServer((socket) => void socket.on('error', () => {})).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a request reaches the only healthy member when the other two hang', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const endpoints = [await startHangingServer(), await startHangingServer(), ...cluster.endpoints];
  const results = Array.from({ length: CLIENTS }, async () => {
    const client = connect(endpoints, { learnMembers: false });
    onTestFinished(() => client.close());
    return (await client.status()).hasQuorum;
  });
  expect(await Promise.all(results)).toEqual(results.map(() => true));
});
