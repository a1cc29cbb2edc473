/**
 * Tests importing a tree from a real ZooKeeper with its data, ACLs, versions and sequence counters.
 * Also tests a round trip through an export file, and that an import fails with a clear error when
 * ZooKeeper is down.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { mentioning } from '../../support/assertions/errors.js';
import { extractNumbers } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { Processes } from '../../support/system/processes.js';
import { findMissingJavaTools } from '../../support/zookeeper/java.js';
import { RawClient } from '../../support/zookeeper/raw-client.js';
import type { ZkAclEntry, ZkRequest } from '../../support/zookeeper/requests.js';
import { startStandalone } from '../../support/zookeeper/standalone.js';

const JOBS = 3_000;
const OPEN_ACL: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'world', id: 'anyone' }];
const CREATOR_ACL: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'auth', id: '' }];
const SEQUENTIAL = 2;
const EPHEMERAL = 1;
const CONTAINER = 4;

const create = (
  path: string,
  data: string | null = '',
  overrides: { flags?: number; acl?: readonly ZkAclEntry[] } = {},
): ZkRequest => ({
  op: overrides.flags === CONTAINER ? 'createContainer' : 'create',
  path,
  data,
  acl: OPEN_ACL,
  flags: 0,
  ...overrides,
});
const remove = (path: string): ZkRequest => ({ op: 'delete', path, version: -1 });
const formatSequence = (n: number): string => String(n).padStart(10, '0');

/**
 * Creates the test tree in ZooKeeper. The returned client stays connected, so that its ephemeral
 * node remains.
 */
async function populateZooKeeper(port: number): Promise<RawClient> {
  const failures: unknown[] = [];
  const client = new RawClient(port, {
    nameSession: String,
    onObservation: (message) =>
      void (message.what !== 'answer' || message.kind !== 0 ? failures.push(message) : 0),
  });
  const password = Buffer.alloc(16);
  await client.sendHandshake({
    session: 0n,
    password,
    timeoutMs: 600_000,
    lastZxid: 0n,
    isReadOnly: false,
  });
  const send = (requests: readonly ZkRequest[]): Promise<void> => client.ask(requests, () => 0n);
  await send([{ op: 'auth', scheme: 'digest', credential: 'ann:secret' }]);
  await send(['/app', '/app/jobs', '/app/config'].map((path) => create(path, path)));
  await send(
    Array.from({ length: JOBS }, (_, i) => create('/app/jobs/job-', `${i}`, { flags: SEQUENTIAL })),
  );
  await send([0, 1, JOBS - 1].map((i) => remove(`/app/jobs/job-${formatSequence(i)}`)));
  await send([
    create('/app/config/none', null),
    create('/app/config/own', 'x', { acl: CREATOR_ACL }),
  ]);
  await send([create('/app/config/own/below', 'y', { acl: CREATOR_ACL })]);
  await send([1, 2, 3].map(() => ({ op: 'setData', path: '/app/config', data: '3', version: -1 })));
  await send([
    create('/app/box', '', { flags: CONTAINER }),
    create('/app/box/held', '', { flags: EPHEMERAL }),
  ]);
  expect(failures).toEqual([]);
  return client;
}

test('tree import copies a ZooKeeper tree, fails clearly when ZooKeeper is down, and round-trips through a file', async (context) => {
  skipIfMissing(context, findMissingJavaTools());
  const [{ port, stop }, cluster] = await Promise.all([
    startStandalone(),
    ProcessCluster.start({ members: 1 }),
  ]);
  onTestFinished(stop);
  const zkClient = await populateZooKeeper(port);
  onTestFinished(() => zkClient.abandon());
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  onTestFinished(() => processes.stopAll());
  await using client = connect(cluster.endpoints);

  const anonymousImport = await processes.run(
    'tree',
    'import',
    '--from',
    `zk://127.0.0.1:${port}/app`,
  );
  expect(anonymousImport.code).toBe(1);
  expect(extractNumbers(anonymousImport.out)).toEqual([JOBS + 2, 1, 1]);
  expect(anonymousImport.err).toContain('/app/config/own');
  const authenticatedImport = await processes.run(
    'tree',
    'import',
    '--from',
    `zk://ann:secret@127.0.0.1:${port}/app`,
  );
  expect(authenticatedImport.code).toBe(0);
  expect(extractNumbers(authenticatedImport.out)).toEqual([2, JOBS + 2, 1]);
  const { path } = await client.create('/app/jobs/job-', '', { sequential: true });
  expect(path).toBe(`/app/jobs/job-${formatSequence(JOBS)}`);
  expect(await client.get('/app/config')).toMatchObject({ stat: { version: 3 } });
  expect(await client.get('/app/config/none')).toMatchObject({ isNull: true });

  await stop();
  const failedImport = await processes.run(
    'tree',
    'import',
    '--from',
    `zk://127.0.0.1:${port}/app`,
  );
  expect(failedImport).toMatchObject({
    code: 1,
    err: mentioning(`127.0.0.1:${port}`),
  });

  const exported = await processes.run('tree', 'export', '/app/jobs');
  expect([exported.code, extractNumbers(exported.err)]).toEqual([0, [JOBS - 1]]);
  const dir = mkdtempSync(join(tmpdir(), 'rollcall-import-'));
  onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
  const file = join(dir, 'jobs.jsonl');
  writeFileSync(file, exported.out);
  const copied = await processes.run('tree', 'import', file, '--to', '/copy');
  expect([copied.code, extractNumbers(copied.out)]).toEqual([0, [JOBS - 1]]);
  const reexported = await processes.run('tree', 'export', '/copy');
  expect(reexported.out.replaceAll('"/copy', '"/app/jobs')).toBe(exported.out);
}, 120_000);
