/** ZooKeeper session expiry in a cluster, in real time. */
import { expect, it } from 'vitest';
import { NO_NODE, OK } from '../../../../src/protocols/zookeeper/jute/codes.js';
import { startTestCluster } from '../../../../src/testing/index.js';
import {
  EXPIRED_SESSION_RESPONSE,
  existsAfterSync,
} from '../../../support/protocols/zookeeper/sessions.js';
import { create, PING, ZooKeeperWireClient } from '../../../support/protocols/zookeeper/talk.js';

const EPHEMERAL = 1;

it('a pinging ZooKeeper client keeps its session, and an idle one is disconnected when its session expires', async () => {
  await using cluster = await startTestCluster({ zookeeper: true });
  const [first, second] = cluster.members.map(({ zookeeper }) => zookeeper) as [string, string];
  const [lively, silent] = await Promise.all(
    ['/lively', '/silent'].map(async (path) => {
      const talk = await ZooKeeperWireClient.begin(second, { timeoutMs: 2_000 });
      await talk.do(...create(path, '', EPHEMERAL));
      return talk;
    }),
  );
  let pongs = 0;
  while (!silent!.isClosed) {
    const { xid } = await lively!.do(...PING);
    expect(xid).toBe(-2);
    pongs++;
  }
  expect(pongs).toBeGreaterThan(3);
  expect(await existsAfterSync(first, '/silent')).toBe(NO_NODE);
  expect(await existsAfterSync(first, '/lively')).toBe(OK);
  const late = await ZooKeeperWireClient.begin(first, silent!.connectResponse);
  expect(late.connectResponse).toMatchObject(EXPIRED_SESSION_RESPONSE);
  lively!.close();
});
