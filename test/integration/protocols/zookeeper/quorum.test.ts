/** Tests how ZooKeeper clients are affected when members are partitioned or killed. */
import { expect, it, onTestFinished } from 'vitest';
import { NOT_READ_ONLY, OK } from '../../../../src/protocols/zookeeper/jute/codes.js';
import {
  startTestCluster,
  type TestCluster,
  type TestMember,
} from '../../../../src/testing/index.js';
import {
  CLOSE,
  create,
  exists,
  get,
  PING,
  set,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/talk.js';

const EPHEMERAL = 1;

async function begin(): Promise<{ cluster: TestCluster; leader: TestMember; other: TestMember }> {
  const cluster = await startTestCluster({ zookeeper: true });
  onTestFinished(() => cluster.close());
  const name = await cluster.leader();
  const leader = cluster.members.find((member) => member.name === name)!;
  return { cluster, leader, other: cluster.members.find((member) => member.name !== name)! };
}

it('a ZooKeeper session and its ephemeral nodes survive the loss of the leader that opened it', async () => {
  const { cluster, leader, other } = await begin();
  const before = await ZooKeeperWireClient.begin(leader.zookeeper);
  const { zxid } = await before.do(...create('/stays', 'x', EPHEMERAL));
  await cluster.kill(leader.name);
  await before.ended();
  await cluster.leader();
  const after = await ZooKeeperWireClient.begin(other.zookeeper, {
    ...before.connectResponse,
    lastZxid: zxid,
  });
  expect(after.connectResponse.session).toBe(before.connectResponse.session);
  expect((await after.do(...get('/stays'))).code).toBe(OK);
  after.close();
});

it('a member without a leader disconnects read-write ZooKeeper clients and accepts read-only ones', async () => {
  const { cluster, other } = await begin();
  const writer = await ZooKeeperWireClient.begin(other.zookeeper, { isReadOnly: false });
  await writer.do(...create('/known', 'x'));
  cluster.isolate(other.name);
  await writer.ended();
  await expect(ZooKeeperWireClient.begin(other.zookeeper)).rejects.toThrow('instead of an answer');

  const reader = await ZooKeeperWireClient.begin(other.zookeeper, { isReadOnly: true });
  expect(reader.connectResponse).toMatchObject({ isReadOnly: true, timeoutMs: 10_000 });
  reader.sendRequests(get('/known', true), set('/known', ''), PING, exists('/none'));
  const heard = [];
  while (heard.length < 4) heard.push(await reader.readReply());
  expect(heard.map(({ code }) => code)).toEqual([OK, NOT_READ_ONLY, OK, -101]);
  const second = await ZooKeeperWireClient.begin(other.zookeeper, { isReadOnly: true });
  expect((await second.do(...CLOSE)).code).toBe(OK);
  await second.ended();

  cluster.heal();
  await reader.ended();
  const again = await ZooKeeperWireClient.begin(other.zookeeper, { isReadOnly: true });
  expect(again.connectResponse).toMatchObject({ isReadOnly: false });
  again.close();
});
