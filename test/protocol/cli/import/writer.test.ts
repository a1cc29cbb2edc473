/**
 * Tests the import writer: imported nodes keep their data, ACLs and counters, and a second run
 * completes an interrupted import without repeating it. Uses an in-process cluster, which also acts
 * as the source ZooKeeper through its ZooKeeper protocol adapter.
 */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { ImportStats, type PortableNode } from '../../../../src/cli/import/ndjson.js';
import { TreeWriter, ZooKeeperTree } from '../../../../src/cli/import/run-import.js';
import { ZooKeeperConnection } from '../../../../src/cli/import/zookeeper/connection.js';
import type { Client } from '../../../../src/client/index.js';
import { Secret } from '../../../../src/common/lib/secret.js';
import { startTestCluster, type TestCluster } from '../../../support/clusters/in-process.js';

/** An empty secret: the client connects without a user or password. */
const NO_CREDENTIALS = new Secret('');

let cluster: TestCluster;
let client: Client;

beforeAll(async () => {
  cluster = await startTestCluster({ members: 1, zookeeper: true });
  client = cluster.connect();
});
afterAll(() => cluster.close());

const READ_ONLY_ACL = [
  { scheme: 'world', id: 'anyone', permissions: 1 },
  { scheme: 'ip', id: '10.0.0.0/8', permissions: 31 },
];

function node(path: string, changes: Partial<PortableNode> = {}): PortableNode {
  const defaults = { kind: 'persistent', ttlMs: 0, acl: [], version: 0, createCount: 0 } as const;
  return { path, data: Buffer.from(path), ...defaults, ...changes };
}

/** Returns the counters of the import statistics that are not zero. */
function nonzeroCounts({
  outcomeCounts,
  ephemerals,
  skipped,
}: ImportStats): Record<string, number> {
  const counts = Object.entries({ ...outcomeCounts, ephemerals, leftOut: skipped });
  return Object.fromEntries(counts.filter(([, count]) => count > 0));
}

async function write(nodes: readonly PortableNode[], overwrite = false): Promise<ImportStats> {
  const stats = new ImportStats();
  const writer = new TreeWriter(client, { stats, overwrite });
  for (const movedNode of nodes) await writer.add(movedNode);
  await writer.end();
  return stats;
}

/** Returns a queue node with 20 jobs, more than fit into one transaction. */
const queueNodes = (rootPath: string): PortableNode[] => [
  node(rootPath, { createCount: 1_000, version: 7 }),
  ...Array.from({ length: 20 }, (_, i) =>
    node(`${rootPath}/job-${String(i + 300).padStart(10, '0')}`, { data: Buffer.alloc(20_000, i) }),
  ),
];

test('after an import, sequential names and versions continue from the imported counters', async () => {
  expect(nonzeroCounts(await write(queueNodes('/queue')))).toEqual({ created: 21 });
  const { path } = await client.create('/queue/job-', '', { sequential: true });
  expect(path).toBe('/queue/job-0000001000');
  expect((await client.get('/queue'))?.stat.version).toBe(7);
});

test('a second import run completes an interrupted one, and a third run writes nothing', async () => {
  const nodes = queueNodes('/cut');
  const stats = new ImportStats();
  const interruptedWriter = new TreeWriter(client, { stats, overwrite: false });
  for (const movedNode of nodes.slice(0, 18)) await interruptedWriter.add(movedNode);
  const alreadyCreated = stats.outcomeCounts.created;
  expect(alreadyCreated).toBeGreaterThan(0);
  expect(nonzeroCounts(await write(nodes))).toEqual({
    created: 21 - alreadyCreated,
    unchanged: alreadyCreated,
  });
  expect((await client.get('/cut'))?.stat.createCount).toBe(1_000);
  const { revision } = await client.list('/');
  expect(nonzeroCounts(await write(nodes))).toEqual({ unchanged: 21 });
  expect((await client.list('/')).revision).toBe(revision);
});

test('an imported ACL that forbids creating children is applied only after the last child is created', async () => {
  const nodes = [
    node('/listed', { acl: READ_ONLY_ACL }),
    node('/listed/a', { acl: READ_ONLY_ACL }),
  ];
  expect(nonzeroCounts(await write(nodes))).toEqual({ created: 2 });
  for (const { path } of nodes) expect((await client.acl(path))?.acl).toEqual(READ_ONLY_ACL);
  expect(nonzeroCounts(await write(nodes))).toEqual({ unchanged: 2 });
  const extendedNodes = [...nodes, node('/listed/b'), node('/beside')];
  expect((await write(extendedNodes)).describe()).toMatchInlineSnapshot(
    `"1 node created, 2 already present, 1 skipped"`,
  );
});

test('an import keeps an existing node that differs, unless --overwrite is given', async () => {
  await write([node('/differs'), node('/differs/a')]);
  const other = [node('/differs'), node('/differs/a', { data: null, version: 9 })];
  expect((await write(other)).describe()).toMatchInlineSnapshot(
    `"0 nodes created, 1 already present, 1 differ and were kept (--overwrite replaces them)"`,
  );
  expect((await write(other, true)).describe()).toMatchInlineSnapshot(
    `"0 nodes created, 1 replaced, 1 already present"`,
  );
  expect(await client.get('/differs/a')).toMatchObject({ isNull: true, stat: { version: 9 } });
});

test('an import creates missing parent nodes, as needed for a subtree or a filtered export', async () => {
  const selectedNodes = ['/deep/er/a', '/deep/er/b', '/deep/x/y/z', '/deep/er/c'].map((path) =>
    node(path),
  );
  expect(nonzeroCounts(await write(selectedNodes))).toEqual({ created: 4 });
  expect((await client.get('/deep/x/y'))?.data).toHaveLength(0);
});

async function* fromZooKeeper(rootPath: string, tally: ImportStats): AsyncGenerator<PortableNode> {
  const connection = await ZooKeeperConnection.open([cluster.zookeeper], NO_CREDENTIALS);
  try {
    yield* new ZooKeeperTree(connection, tally).read(rootPath);
  } finally {
    connection.close();
  }
}

async function copy(from: string, to: string): Promise<ImportStats> {
  const stats = new ImportStats();
  const writer = new TreeWriter(client, { stats, overwrite: false });
  for await (const movedNode of fromZooKeeper(from, stats))
    await writer.add({ ...movedNode, path: to + movedNode.path.slice(from.length) });
  await writer.end();
  return stats;
}

test('an import from a live ZooKeeper copies ACLs and counters, and skips ephemeral nodes', async () => {
  await write([
    node('/zk'),
    ...queueNodes('/zk/queue'),
    node('/zk/secret', { acl: READ_ONLY_ACL }),
  ]);
  await client.create('/zk/nobody', 'x', { acl: [{ ...READ_ONLY_ACL[1]!, permissions: 31 }] });
  await using session = await client.session();
  await session.create('/zk/held', '', { kind: 'ephemeral' });
  expect((await copy('/zk', '/moved')).describe()).toMatchInlineSnapshot(
    `"23 nodes created, 1 ephemeral, not copied, 1 skipped"`,
  );
  const { path } = await client.create('/moved/queue/job-', '', { sequential: true });
  expect(path).toBe('/moved/queue/job-0000001000');
  expect((await client.acl('/moved/secret'))?.acl).toEqual(READ_ONLY_ACL);
});

test('an import fails promptly and names the cause if the source is down, is not a ZooKeeper server, or lacks the path', async () => {
  const other = await startTestCluster({ members: 1, zookeeper: true });
  const connection = await ZooKeeperConnection.open([other.zookeeper], NO_CREDENTIALS);
  const reading = new ZooKeeperTree(connection, new ImportStats()).read('/');
  await reading.next();
  await other.close();
  await expect(reading.next()).rejects.toThrow(other.zookeeper);
  await expect(ZooKeeperConnection.open([other.zookeeper], NO_CREDENTIALS)).rejects.toThrow(
    'ECONNREFUSED',
  );
  await expect(ZooKeeperConnection.open(cluster.endpoints, NO_CREDENTIALS)).rejects.toThrow(
    cluster.endpoints[0],
  );
  await expect(copy('/no/such', '/x')).rejects.toThrowErrorMatchingInlineSnapshot(
    `[Exit: ZooKeeper has no node /no/such]`,
  );
});
