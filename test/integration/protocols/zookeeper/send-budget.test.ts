/**
 * Tests that unread ZooKeeper responses count against the send budget that all clients of the
 * member share.
 */
import { connect } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { startZooKeeperServer } from '../../../../src/protocols/zookeeper/server.js';
import { createFakeMemberContext } from '../../../support/protocols/fake-member.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import {
  create,
  get,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

const MEGABYTE = 1_000_000;

test('unread ZooKeeper responses count against the send budget until the client reads them or disconnects', async () => {
  const harness = await Harness.start();
  onTestFinished(() => harness.stop());
  const { service } = harness.member;
  const server = await startZooKeeperServer({ ...createFakeMemberContext({}), service });
  onTestFinished(() => server.close(0));
  const { sendBufferBudget } = service.connections;
  const [host, port] = server.address.split(':');
  for (const resumesReading of [true, false]) {
    const socket = connect(Number(port), host);
    const connection = new ZooKeeperWireClient(socket);
    await connection.handshake({});
    await connection.do(...create('/large', 'x'.repeat(MEGABYTE)));
    socket.pause();
    for (let i = 0; i < 100; i++) connection.sendRequests(get('/large'));
    await expect
      .poll(() => sendBufferBudget.used, { timeout: 10_000 })
      .toBeGreaterThan(MEGABYTE / 2);
    if (resumesReading) socket.resume();
    else socket.destroy();
    await expect.poll(() => sendBufferBudget.used, { timeout: 10_000 }).toBe(0);
    socket.destroy();
  }
});
