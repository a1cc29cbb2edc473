/** ZooKeeper session expiry in a cluster, in real time. */
import { expect, it } from 'vitest';
import { NO_NODE, OK } from '../../../../src/protocols/zookeeper/jute/error-codes.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import {
  EXPIRED_SESSION_RESPONSE,
  existsAfterSync,
} from '../../../support/protocols/zookeeper/sessions.js';
import {
  create,
  PING,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

const EPHEMERAL = 1;

it('a pinging ZooKeeper client keeps its session, and an idle one is disconnected when its session expires', async () => {
  await using cluster = await startTestCluster({ zookeeper: true });
  const [firstAddress, secondAddress] = cluster.members.map(({ zookeeper }) => zookeeper) as [
    string,
    string,
  ];
  const [pingingClient, idleClient] = await Promise.all(
    ['/lively', '/silent'].map(async (path) => {
      const connection = await ZooKeeperWireClient.begin(secondAddress, { timeoutMs: 2_000 });
      await connection.do(...create(path, '', EPHEMERAL));
      return connection;
    }),
  );
  let pongs = 0;
  while (!idleClient!.isClosed) {
    const { xid } = await pingingClient!.do(...PING);
    expect(xid).toBe(-2);
    pongs++;
  }
  expect(pongs).toBeGreaterThan(3);
  expect(await existsAfterSync(firstAddress, '/silent')).toBe(NO_NODE);
  expect(await existsAfterSync(firstAddress, '/lively')).toBe(OK);
  const reconnected = await ZooKeeperWireClient.begin(firstAddress, idleClient!.connectResponse);
  expect(reconnected.connectResponse).toMatchObject(EXPIRED_SESSION_RESPONSE);
  pingingClient!.close();
});
