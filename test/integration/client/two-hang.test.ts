/** Of three members one is well: whoever dials the other two first finds it within its time all the same. */
import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { startTestCluster } from '../../../src/testing/index.js';

/** Enough for some of them to dial both others first. */
const CLIENTS = 20;

/** The kernel takes connections for a process that hangs. */
async function hung(): Promise<string> {
  const server = createServer((socket) => void socket.on('error', () => {})).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return `127.0.0.1:${(server.address() as AddressInfo).port}`;
}

test('a question is answered by the only member that does not hang', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const endpoints = [await hung(), await hung(), ...cluster.endpoints];
  const asked = Array.from({ length: CLIENTS }, async () => {
    const client = connect(endpoints, { learnMembers: false });
    onTestFinished(() => client.close());
    return (await client.status()).hasQuorum;
  });
  expect(await Promise.all(asked)).toEqual(asked.map(() => true));
});
