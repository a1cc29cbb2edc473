/**
 * Runs the examples that are built on nodes, locks and watches. Each example checks its own
 * results.
 */
import { expect, test, vi } from 'vitest';
import { startTestCluster } from '../../support/clusters/in-process.js';
import { runExample } from '../../support/system/example.js';

const EXAMPLES = ['cached-values', 'shard-map', 'jobs', 'hot-keys'];

test.each(EXAMPLES)(
  'the %s example passes its own checks of the documented behavior',
  { timeout: 120_000 },
  async (name) => {
    const output = await runExample(name, []);
    expect(output).toMatch(/^ok: /m);
    expect(output).not.toContain('FAILED');
  },
);

test('a worker of the jobs example rejoins the queue after its sessions are revoked and works until its client is closed', async () => {
  const file = new URL('../../../docs/examples/jobs/jobs.mjs', import.meta.url).href;
  const { Jobs } = await import(file);
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const jobs = new Jobs(client, 'thumbnails', { limit: 1 });
  const completedJobs: string[] = [];
  const workerStopped = expect(
    jobs.work(async (job: string) => void completedJobs.push(job)),
  ).rejects.toMatchObject({
    code: 'CLOSED',
  });
  await jobs.add('before');
  await vi.waitFor(() => expect(completedJobs).toEqual(['before']), 10_000);
  const { admin } = cluster.connect();
  // Ignore failed revocations: when one of the worker's two sessions is revoked, the worker may
  // close the second one before the test revokes it.
  await Promise.allSettled(client.describe().sessions.map(({ id }) => admin.revokeSession(id)));
  await jobs.add('after');
  await vi.waitFor(() => expect(completedJobs).toEqual(['before', 'after']), 10_000);
  await client.close();
  await workerStopped;
});

test('the hot-keys example publishes its keys again after its node is deleted, as after a long outage', async () => {
  const file = new URL('../../../docs/examples/hot-keys/hot-keys.mjs', import.meta.url).href;
  const { HotKeys, top } = await import(file);
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const users = new HotKeys(client, 'users');
  const publishAndReadTop = async () => {
    for (let i = 0; i < 5_000; i++) users.count('ann');
    await users.show();
    return (await top(client, 'users')).map(([key]: [string]) => key);
  };
  expect(await publishAndReadTop()).toEqual(['ann']);
  const { nodes } = await client.list('/hot-keys/users');
  for (const { path } of nodes) await client.delete(path);
  expect(await publishAndReadTop()).toEqual(['ann']);
  await users.close();
  expect(await top(client, 'users')).toEqual([]);
});

test('the shard-map example maps each key to one shard by name, range or hash, and rejects overlapping or incomplete rules', async () => {
  const file = new URL('../../../docs/examples/shard-map/rules.mjs', import.meta.url).href;
  const { parseRules, findShard, listShards } = await import(file);
  const ranges = [
    ['b', 'b to m'],
    ['n', 'n to z'],
  ];
  const mixed = parseRules({ pins: { nina: 'vip' }, ranges, slots: 4 });
  expect(['nina', 'bob', 'nick'].map((key) => findShard(mixed, key))).toEqual([
    'vip',
    'b to m',
    'n to z',
  ]);
  const hashedShards = Array.from({ length: 400 }, (_, i) => findShard(mixed, i));
  expect(new Set(hashedShards)).toEqual(new Set(listShards(mixed).slice(3)));
  expect(() =>
    parseRules({ ranges: ranges.toReversed(), slots: 4 }),
  ).toThrowErrorMatchingInlineSnapshot(`[Error: the range from "b" overlaps the one before it]`);
  expect(() => parseRules({ ranges })).toThrowErrorMatchingInlineSnapshot(
    `[Error: keys before "b" have no shard: add slots, or a range from ""]`,
  );
  expect(() => parseRules({})).toThrow(/slots/);
});
