/**
 * Tests the import writer: imported nodes keep their data, ACLs and counters, and a second run
 * completes an interrupted import without repeating it. Uses an in-process cluster, which also acts
 * as the source ZooKeeper through its ZooKeeper protocol adapter.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ImportStats, type PortableNode } from '../../../../src/cli/import/ndjson.js';
import { TreeWriter, ZooKeeperTree } from '../../../../src/cli/import/run.js';
import { ZooKeeperConnection } from '../../../../src/cli/import/zookeeper/connection.js';
import type { Client } from '../../../../src/client/index.js';
import { Secret } from '../../../../src/lib/secret.js';
import { startTestCluster, type TestCluster } from '../../../support/test-cluster.js';

/** An empty secret: the client connects without a user or password. */
const NOBODY = new Secret('');

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
  client = cluster.connect();
});
afterAll(() => cluster.close());

const READERS = [
  { scheme: 'world', id: 'anyone', permissions: 1 },
  { scheme: 'ip', id: '10.0.0.0/8', permissions: 31 },
];

function node(path: string, changes: Partial<PortableNode> = {}): PortableNode {
  const plain = { kind: 'persistent', ttlMs: 0, acl: [], version: 0, createCount: 0 } as const;
  return { path, data: Buffer.from(path), ...plain, ...changes };
}

/** The nonzero counters of `tally`. */
function countsOf({ outcomeCounts, ephemerals, skipped }: ImportStats): Record<string, number> {
  const counts = Object.entries({ ...outcomeCounts, ephemerals, leftOut: skipped });
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}

async function write(nodes: readonly PortableNode[], overwrite = false): Promise<ImportStats> {
  const stats = new ImportStats();
  const writer = new TreeWriter(client, { stats, overwrite });
  for (const each of nodes) await writer.add(each);
  await writer.end();
  return stats;
}

/** Returns a queue node with 20 jobs, more than fit into one transaction. */
const queue = (top: string): PortableNode[] => [
  node(top, { createCount: 1_000, version: 7 }),
  ...Array.from({ length: 20 }, (_, i) =>
    node(`${top}/job-${String(i + 300).padStart(10, '0')}`, { data: Buffer.alloc(20_000, i) }),
  ),
];

test('after an import, sequential names and versions continue from the imported counters', async () => {
  expect(countsOf(await write(queue('/queue')))).toEqual({ created: 21 });
  const { path } = await client.create('/queue/job-', '', { sequential: true });
  expect(path).toBe('/queue/job-0000001000');
  expect((await client.get('/queue'))?.stat.version).toBe(7);
});

test('a second import run completes an interrupted one, and a third run writes nothing', async () => {
  const nodes = queue('/cut');
  const stats = new ImportStats();
  const cut = new TreeWriter(client, { stats, overwrite: false });
  for (const each of nodes.slice(0, 18)) await cut.add(each);
  const there = stats.outcomeCounts.created;
  expect(there).toBeGreaterThan(0);
  expect(countsOf(await write(nodes))).toEqual({ created: 21 - there, there });
  expect((await client.get('/cut'))?.stat.createCount).toBe(1_000);
  const { revision } = await client.list('/');
  expect(countsOf(await write(nodes))).toEqual({ there: 21 });
  expect((await client.list('/')).revision).toBe(revision);
});

test('an imported ACL that forbids creating children is applied only after the last child is created', async () => {
  const nodes = [node('/listed', { acl: READERS }), node('/listed/a', { acl: READERS })];
  expect(countsOf(await write(nodes))).toEqual({ created: 2 });
  for (const { path } of nodes) expect((await client.acl(path))?.acl).toEqual(READERS);
  expect(countsOf(await write(nodes))).toEqual({ there: 2 });
  const more = [...nodes, node('/listed/b'), node('/beside')];
  expect((await write(more)).describe()).toMatchInlineSnapshot(
    `"1 node created, 2 there already, 1 left out"`,
  );
});

test('an import keeps an existing node that differs, unless --overwrite is given', async () => {
  await write([node('/differs'), node('/differs/a')]);
  const other = [node('/differs'), node('/differs/a', { data: null, version: 9 })];
  expect((await write(other)).describe()).toMatchInlineSnapshot(
    `"0 nodes created, 1 there already, 1 differ and were kept (--overwrite replaces them)"`,
  );
  expect((await write(other, true)).describe()).toMatchInlineSnapshot(
    `"0 nodes created, 1 replaced, 1 there already"`,
  );
  expect(await client.get('/differs/a')).toMatchObject({ isNull: true, stat: { version: 9 } });
});

test('an import creates missing parent nodes, as needed for a subtree or a filtered export', async () => {
  const picked = ['/deep/er/a', '/deep/er/b', '/deep/x/y/z', '/deep/er/c'].map((path) =>
    node(path),
  );
  expect(countsOf(await write(picked))).toEqual({ created: 4 });
  expect((await client.get('/deep/x/y'))?.data).toHaveLength(0);
});

async function* fromZooKeeper(top: string, tally: ImportStats): AsyncGenerator<PortableNode> {
  const connection = await ZooKeeperConnection.open([cluster.zookeeper], NOBODY);
  try {
    yield* new ZooKeeperTree(connection, tally).read(top);
  } finally {
    connection.close();
  }
}

async function copy(from: string, to: string): Promise<ImportStats> {
  const stats = new ImportStats();
  const writer = new TreeWriter(client, { stats, overwrite: false });
  for await (const each of fromZooKeeper(from, stats))
    await writer.add({ ...each, path: to + each.path.slice(from.length) });
  await writer.end();
  return stats;
}

test('an import from a live ZooKeeper copies ACLs and counters, and skips ephemeral nodes', async () => {
  await write([node('/zk'), ...queue('/zk/queue'), node('/zk/secret', { acl: READERS })]);
  await client.create('/zk/nobody', 'x', { acl: [{ ...READERS[1]!, permissions: 31 }] });
  await using session = await client.session();
  await session.create('/zk/held', '', { kind: 'ephemeral' });
  expect((await copy('/zk', '/moved')).describe()).toMatchInlineSnapshot(
    `"23 nodes created, 1 ephemeral, not copied, 1 left out"`,
  );
  const { path } = await client.create('/moved/queue/job-', '', { sequential: true });
  expect(path).toBe('/moved/queue/job-0000001000');
  expect((await client.acl('/moved/secret'))?.acl).toEqual(READERS);
});

test('an import fails promptly, naming the cause, if ZooKeeper is down, is no ZooKeeper or lacks the path', async () => {
  const other = await startTestCluster({ members: 1, zookeeper: true });
  const connection = await ZooKeeperConnection.open([other.zookeeper], NOBODY);
  const reading = new ZooKeeperTree(connection, new ImportStats()).read('/');
  await reading.next();
  await other.close();
  await expect(reading.next()).rejects.toThrow(other.zookeeper);
  await expect(ZooKeeperConnection.open([other.zookeeper], NOBODY)).rejects.toThrow('ECONNREFUSED');
  await expect(ZooKeeperConnection.open(cluster.endpoints, NOBODY)).rejects.toThrow(
    cluster.endpoints[0],
  );
  await expect(copy('/no/such', '/x')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[Exit: ZooKeeper has no node /no/such]`,
  );
});
