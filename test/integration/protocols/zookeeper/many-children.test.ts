/** `getChildren` on a znode with tens of thousands of children. */
import { expect, it } from 'vitest';
import { startTestCluster } from '../../../support/clusters/in-process.js';
import {
  children,
  create,
  exists,
  get,
  transaction,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/wire-client.js';

it('getChildren returns all 60,000 children, in order with the other pipelined responses', async () => {
  await using cluster = await startTestCluster({ members: 1, zookeeper: true });
  const connection = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const root = '/test';
  await connection.do(...create(root));
  const names = Array.from({ length: 60_000 }, (_, i) => `log-${String(i).padStart(10, '0')}`);
  for (let i = 0; i < names.length; i += 1_000) {
    const batch = names.slice(i, i + 1_000).map((name) => create(`${root}/${name}`));
    await connection.do(...transaction(...batch));
  }
  const listRequest = children(root);
  const responses = await connection.pipeline([
    get(root),
    listRequest,
    create(`${root}/new`),
    exists(root),
    listRequest,
    listRequest,
  ]);
  expect(responses.map(({ code }) => code)).toEqual([0, 0, 0, 0, 0, 0]);
  const [childrenBefore, childrenAfter, childrenRepeated] = [1, 4, 5].map((i) => {
    const { body } = responses[i]!;
    const childNames = Array.from({ length: body.int() }, () => body.text());
    expect([body.isInvalid, body.remaining]).toEqual([false, 0]);
    return childNames;
  });
  expect(childrenBefore).toEqual(names);
  expect(childrenAfter).toEqual([...names, 'new']);
  expect(childrenRepeated).toEqual(childrenAfter);
});
