/**
 * Tests importing a tree from a real ZooKeeper with its data, ACLs, versions and sequence counters,
 * and exporting it to a file and importing it again. If ZooKeeper is killed, the import only has to
 * be run again.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { mentioning } from '../../support/errors.js';
import { skipIfMissing } from '../../support/needs.js';
import { extractNumbers } from '../../support/process-output.js';
import { Processes } from '../../support/processes.js';
import type { ZkAclEntry, ZkRequest } from '../../support/zookeeper/asks.js';
import { findMissingJavaTools } from '../../support/zookeeper/java.js';
import { RawClient } from '../../support/zookeeper/raw-client.js';
import { startStandalone } from '../../support/zookeeper/standalone.js';

const JOBS = 3_000;
const OPEN: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'world', id: 'anyone' }];
const OWN: readonly ZkAclEntry[] = [{ perms: 31, scheme: 'auth', id: '' }];
const SEQUENTIAL = 2;
const EPHEMERAL = 1;
const CONTAINER = 4;

const create = (
  path: string,
  data: string | null = '',
  more: { flags?: number; acl?: readonly ZkAclEntry[] } = {},
): ZkRequest => ({
  op: more.flags === CONTAINER ? 'createContainer' : 'create',
  path,
  data,
  acl: OPEN,
  flags: 0,
  ...more,
});
const remove = (path: string): ZkRequest => ({ op: 'delete', path, version: -1 });
const number = (n: number): string => String(n).padStart(10, '0');

/**
 * Creates the test tree in ZooKeeper. The returned client stays connected, so that its ephemeral
 * node remains.
 */
async function fill(port: number): Promise<RawClient> {
  const failed: unknown[] = [];
  const client = new RawClient(port, {
    nameSession: String,
    onObservation: (heard) =>
      void (heard.what !== 'answer' || heard.kind !== 0 ? failed.push(heard) : 0),
  });
  const password = Buffer.alloc(16);
  await client.sendHandshake({
    session: 0n,
    password,
    timeoutMs: 600_000,
    lastZxid: 0n,
    isReadOnly: false,
  });
  const ask = (asks: readonly ZkRequest[]): Promise<void> => client.ask(asks, () => 0n);
  await ask([{ op: 'auth', scheme: 'digest', credential: 'ann:secret' }]);
  await ask(['/app', '/app/jobs', '/app/config'].map((path) => create(path, path)));
  await ask(
    Array.from({ length: JOBS }, (_, i) => create('/app/jobs/job-', `${i}`, { flags: SEQUENTIAL })),
  );
  await ask([0, 1, JOBS - 1].map((i) => remove(`/app/jobs/job-${number(i)}`)));
  await ask([create('/app/config/none', null), create('/app/config/own', 'x', { acl: OWN })]);
  await ask([create('/app/config/own/below', 'y', { acl: OWN })]);
  await ask([1, 2, 3].map(() => ({ op: 'setData', path: '/app/config', data: '3', version: -1 })));
  await ask([
    create('/app/box', '', { flags: CONTAINER }),
    create('/app/box/held', '', { flags: EPHEMERAL }),
  ]);
  expect(failed).toEqual([]);
  return client;
}

test('tree import copies a ZooKeeper tree, fails clearly when ZooKeeper is down, and round-trips through a file', async (context) => {
  skipIfMissing(context, findMissingJavaTools());
  const [{ port, stop }, cluster] = await Promise.all([
    startStandalone(),
    TestCluster.start({ members: 1 }),
  ]);
  onTestFinished(stop);
  const filler = await fill(port);
  onTestFinished(() => filler.abandon());
  const processes = new Processes();
  processes.endpoints = cluster.endpoints;
  onTestFinished(() => processes.stopAll());
  await using client = connect(cluster.endpoints);

  const plain = await processes.run('tree', 'import', '--from', `zk://127.0.0.1:${port}/app`);
  expect(plain.code).toBe(1);
  expect(extractNumbers(plain.out)).toEqual([JOBS + 2, 1, 1]);
  expect(plain.err).toContain('/app/config/own');
  const whole = await processes.run(
    'tree',
    'import',
    '--from',
    `zk://ann:secret@127.0.0.1:${port}/app`,
  );
  expect(whole.code).toBe(0);
  expect(extractNumbers(whole.out)).toEqual([2, JOBS + 2, 1]);
  const { path } = await client.create('/app/jobs/job-', '', { sequential: true });
  expect(path).toBe(`/app/jobs/job-${number(JOBS)}`);
  expect(await client.get('/app/config')).toMatchObject({ stat: { version: 3 } });
  expect(await client.get('/app/config/none')).toMatchObject({ isNull: true });

  await stop();
  const gone = await processes.run('tree', 'import', '--from', `zk://127.0.0.1:${port}/app`);
  expect(gone).toMatchObject({
    code: 1,
    err: mentioning(`127.0.0.1:${port}`),
  });

  const exported = await processes.run('tree', 'export', '/app/jobs');
  expect([exported.code, extractNumbers(exported.err)]).toEqual([0, [JOBS - 1]]);
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-import-'));
  onTestFinished(() => rmSync(folder, { recursive: true, force: true }));
  const file = join(folder, 'jobs.jsonl');
  writeFileSync(file, exported.out);
  const copied = await processes.run('tree', 'import', file, '--to', '/copy');
  expect([copied.code, extractNumbers(copied.out)]).toEqual([0, [JOBS - 1]]);
  const again = await processes.run('tree', 'export', '/copy');
  expect(again.out.replaceAll('"/copy', '"/app/jobs')).toBe(exported.out);
}, 120_000);
