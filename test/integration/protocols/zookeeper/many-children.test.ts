/** `getChildren` on a znode with tens of thousands of children. */
import { expect, it } from 'vitest';
import { startTestCluster } from '../../../../src/testing/index.js';
import {
  children,
  create,
  exists,
  get,
  transaction,
  ZooKeeperWireClient,
} from '../../../support/protocols/zookeeper/talk.js';

it('getChildren returns all 60,000 children, in order with the other pipelined responses', async () => {
  await using cluster = await startTestCluster({ members: 1, zookeeper: true });
  const talk = await ZooKeeperWireClient.begin(cluster.zookeeper);
  const root = '/test';
  await talk.do(...create(root));
  const names = Array.from({ length: 60_000 }, (_, i) => `log-${String(i).padStart(10, '0')}`);
  for (let i = 0; i < names.length; i += 1_000) {
    const some = names.slice(i, i + 1_000).map((name) => create(`${root}/${name}`));
    await talk.do(...transaction(...some));
  }
  const list = children(root);
  const heard = await talk.pipeline([
    get(root),
    list,
    create(`${root}/new`),
    exists(root),
    list,
    list,
  ]);
  expect(heard.map(({ code }) => code)).toEqual([0, 0, 0, 0, 0, 0]);
  const [before, after, again] = [1, 4, 5].map((i) => {
    const { body } = heard[i]!;
    const found = Array.from({ length: body.int() }, () => body.text());
    expect([body.isInvalid, body.remaining]).toEqual([false, 0]);
    return found;
  });
  expect(before).toEqual(names);
  expect(after).toEqual([...names, 'new']);
  expect(again).toEqual(after);
});
