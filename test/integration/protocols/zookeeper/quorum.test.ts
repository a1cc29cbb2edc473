/** Tests how ZooKeeper clients are affected when members are partitioned or killed. */
import { expect, it, onTestFinished } from 'vitest';
import { NOT_READ_ONLY, OK } from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import type { TestMember } from '../../../../src/testing/index.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';
import {
  CLOSE,
  create,
  exists,
  get,
  PING,
  set,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

const EPHEMERAL = 1;

async function setUp(): Promise<{
  cluster: TestCluster;
  leader: TestMember;
  follower: TestMember;
}> {
  const cluster = await startTestCluster({ zookeeper: true });
  onTestFinished(() => cluster.close());
  const name = await cluster.leader();
  const leader = cluster.members.find((member) => member.name === name)!;
  return { cluster, leader, follower: cluster.members.find((member) => member.name !== name)! };
}

it('a ZooKeeper session and its ephemeral nodes survive the loss of the leader that opened it', async () => {
  const { cluster, leader, follower } = await setUp();
  const oldConnection = await ZooKeeperWireClient.begin(leader.zookeeper);
  const { zxid } = await oldConnection.do(...create('/stays', 'x', EPHEMERAL));
  await cluster.kill(leader.name);
  await oldConnection.ended();
  await cluster.leader();
  const newConnection = await ZooKeeperWireClient.begin(follower.zookeeper, {
    ...oldConnection.connectResponse,
    lastZxid: zxid,
  });
  expect(newConnection.connectResponse.session).toBe(oldConnection.connectResponse.session);
  expect((await newConnection.do(...get('/stays'))).code).toBe(OK);
  newConnection.close();
});

it('a member without a leader disconnects read-write ZooKeeper clients and accepts read-only ones', async () => {
  const { cluster, follower } = await setUp();
  const writer = await ZooKeeperWireClient.begin(follower.zookeeper, { isReadOnly: false });
  await writer.do(...create('/known', 'x'));
  cluster.isolate(follower.name);
  await writer.ended();
  await expect(ZooKeeperWireClient.begin(follower.zookeeper)).rejects.toThrow(
    'before the connect response',
  );

  const reader = await ZooKeeperWireClient.begin(follower.zookeeper, { isReadOnly: true });
  expect(reader.connectResponse).toMatchObject({ isReadOnly: true, timeoutMs: 10_000 });
  reader.sendRequests(get('/known', true), set('/known', ''), PING, exists('/none'));
  const responses = [];
  while (responses.length < 4) responses.push(await reader.readReply());
  expect(responses.map(({ code }) => code)).toEqual([OK, NOT_READ_ONLY, OK, -101]);
  const secondReader = await ZooKeeperWireClient.begin(follower.zookeeper, { isReadOnly: true });
  expect((await secondReader.do(...CLOSE)).code).toBe(OK);
  await secondReader.ended();

  cluster.heal();
  await reader.ended();
  const reconnected = await ZooKeeperWireClient.begin(follower.zookeeper, { isReadOnly: true });
  expect(reconnected.connectResponse).toMatchObject({ isReadOnly: false });
  reconnected.close();
});
