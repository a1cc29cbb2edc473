/** Tests that deleted values can be found and restored whole, through the CLI and the SDK. */
import { afterAll, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { errorWith } from '../../support/assertions/errors.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { connect } from '../../support/client/connect.js';
import { ConsulHarness } from '../../support/protocols/consul/harness.js';
import { KvClient } from '../../support/protocols/consul/kv.js';

let consul: ConsulHarness;
let admin: ReturnType<typeof connect>;
let kv: KvClient;
let token: string;

beforeAll(async () => {
  consul = await ConsulHarness.start();
  token = await consul.client.admin.access.createToken('admin', { roles: ['admin'] });
  admin = connect(consul.harness.address, { token });
  kv = new KvClient(new URL(consul.base).host, { 'x-consul-token': token });
  const risks = { allowUnauthenticatedPeers: true, allowDeregistrations: true };
  await admin.admin.access.setMode('enforce', risks);
});
afterAll(async () => {
  await admin.close();
  await consul.stop();
});

function tree(...args: string[]): Promise<string> {
  vi.stubEnv('ROLLCALL_TOKEN', token);
  onTestFinished(() => void vi.unstubAllEnvs());
  return runInProcess(consul.harness.address, ['tree', ...args].join(' '));
}

const create = (path: string, data = 'x') => admin.create(path, data, { parents: true });
const removeAll = (path: string) => admin.delete(path, { recursive: true, actor: 'ann' });
const listPaths = async (client: typeof admin, path: string) =>
  (await client.admin.deletedNodes(path)).map((node) => node.path);

test('a restored Consul key has its flags, and its parents are no keys', async () => {
  await kv.put('app/db/url?flags=42', 'one');
  await tree('remove', '-r', '/kv/app');
  const [value] = await admin.history('/kv/app/db/url');
  const restore = () => tree('restore', '/kv/app/db/url', String(value!.revision));
  await restore();
  expect((await kv.get('app?recurse')).body).toMatchObject([{ Key: 'app/db/url', Flags: 42 }]);
  await kv.put('app/db/url?flags=7', 'one');
  await restore();
  expect((await kv.get('app/db/url')).body).toMatchObject([{ Flags: 42 }]);
});

test('tree restore -r undoes exactly one deletion, and overwrites nothing', async () => {
  for (const name of ['old', 'a', 'a/b', 'c', 'd']) await create(`/team/${name}`, name);
  await removeAll('/team/old');
  const { revision } = await removeAll('/team');
  await expect(tree('history', '/team')).rejects.toThrow('5 deleted nodes below it');
  expect(await tree('history', '-r', '/team')).toMatch(RegExp(`/team/a/b +3 B +${revision}`));
  await create('/team/d', 'new');
  const restore = (...flags: string[]) => tree('restore', '-r', '/team', `${revision}`, ...flags);
  expect(await restore('--dry-run')).toContain('/team/c would be restored');
  expect(await restore()).toContain('3 nodes restored');
  const read = async (name: string) => (await admin.get(`/team/${name}`))?.data.toString();
  const values = await Promise.all(['old', 'a', 'a/b', 'c', 'd'].map(read));
  expect(values).toEqual([undefined, 'a', 'a/b', 'c', 'new']);
  await expect(restore()).rejects.toThrow('is left to restore');
});

test('a restore fails if the node is not at the expected revision', async () => {
  const { revision } = await create('/guarded');
  await tree('set', '/guarded', 'y');
  for (const ifRevision of [0, revision])
    await expect(admin.admin.restoreValue('/guarded', revision, { ifRevision })).rejects.toEqual(
      errorWith('BAD_VERSION'),
    );
});

test('the deleted nodes are listed across pages, and the audit log has their deletion once', async () => {
  const paths = Array.from({ length: 1_002 }, (_, i) => `/many/${1_000 + i}`);
  await admin.transact((t) => void ['/many', ...paths].map((path) => t.create(path, 'x')));
  const { revision } = await removeAll('/many');
  expect(await listPaths(admin, '/many')).toEqual(['/many', ...paths]);
  const findEntries = async (values: boolean) =>
    (await Array.fromAsync(admin.admin.audit({ values }))).filter((it) => it.revision === revision);
  expect(await findEntries(true)).toMatchObject([{ subject: '/many and 1002 more' }]);
  expect(await findEntries(false)).toEqual([]);
});

test('a client sees only the deleted nodes of its namespace that its roles and their ACLs allow', async () => {
  await admin.admin.createNamespace('staging');
  await admin.admin.access.setRole('reader', ['read /shared/open']);
  const readerToken = await admin.admin.access.createToken('reader', { roles: ['reader'] });
  const reader = connect(consul.harness.address, { token: readerToken });
  const staging = connect(consul.harness.address, { token, namespace: 'staging' });
  onTestFinished(() => Promise.all([reader.close(), staging.close()]).then(() => {}));
  for (const path of ['/shared/open/a', '/shared/secret']) await create(path);
  const acl = [{ scheme: 'ip', id: '192.0.2.1', permissions: 31 }];
  await admin.create('/shared/open/acl', 'x', { acl });
  await removeAll('/shared');
  await staging.create('/staged', 'x');
  await staging.delete('/staged', { actor: 'ann' });
  expect(await listPaths(reader, '/')).toEqual(['/shared/open/a']);
  expect(await listPaths(staging, '/')).toEqual(['/staged']);
  expect((await listPaths(admin, '/')).join()).not.toContain('staged');
});

test('tree remove --dry-run warns of a value that the history will not keep', async () => {
  await create('/jobs/plain');
  expect(await tree('remove', '-r', '/jobs', '--dry-run')).not.toContain('warning');
  await admin.create('/jobs/job-', 'x', { sequential: true });
  expect(await tree('remove', '-r', '/jobs', '--dry-run')).toContain('cannot be undone');
});

test('tree remove names the program whose lock it takes, and no waiter', async () => {
  await using holder = connect(consul.harness.address, { token, label: 'report pid 7 on host-a' });
  await holder.lock('/locks/report').acquire();
  const waiter = await holder.session();
  await waiter.create('/locks/report/waiter', '', { kind: 'ephemeral' });
  const warning = 'warning: report pid 7 on host-a holds the lock /locks/report';
  expect(await tree('remove', '-r', '/locks', '--dry-run')).toContain(warning);
  expect(await tree('remove', '/locks/report/waiter')).not.toContain('warning');
  const [node] = (await admin.list('/locks/report')).nodes;
  expect(await tree('remove', node!.path)).toContain(warning);
});

test('tree set names the holder of the node, and warns of a value that is lost', async () => {
  await using holder = connect(consul.harness.address, { token, label: 'backup pid 7 on host-a' });
  await holder.lock('/locks/backup').acquire();
  const [node] = (await admin.list('/locks/backup')).nodes;
  expect(await tree('set', '/locks/backup', 'note')).not.toContain('warning');
  expect(await tree('set', node!.path, 'x')).toContain(
    'warning: backup pid 7 on host-a holds the lock /locks/backup',
  );
  expect(await tree('set', node!.path, 'y')).toContain('cannot be undone');
  await kv.put(`leader?acquire=${await kv.createSession()}`, 'a');
  expect(await tree('set', '/kv/leader', 'b')).toMatch(/warning: .* holds the lock \/kv\/leader/);
});

test('tree restore warns if the value that it replaces is lost', async () => {
  const { revision } = await create('/large');
  await admin.transact((t) => t.set('/large', 'x'.repeat(300 * 1024)), { actor: 'ann' });
  expect(await tree('restore', '/large', `${revision}`)).toContain('cannot be undone');
});

test('tree restore -r --until undoes a removal that took several writes', async () => {
  for (const name of ['before', 'a', 'b', 'after']) await create(`/batches/${name}`);
  await removeAll('/batches/before');
  const first = (await removeAll('/batches/a')).revision;
  const last = (await removeAll('/batches/b')).revision;
  await removeAll('/batches/after');
  await tree('restore', '-r', '/batches', `${first}`, '--until', `${last}`);
  expect(await listPaths(admin, '/batches')).toEqual(['/batches/after', '/batches/before']);
});
