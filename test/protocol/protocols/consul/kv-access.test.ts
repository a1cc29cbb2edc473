/** Tests that roles, ACLs and namespaces apply to Consul's KV API. */
import { afterAll, beforeAll, expect, test } from 'vitest';
import { NULL_DATA, PERMISSIONS_ALL, READ } from '../../../../src/common/model/node.js';
import { connect } from '../../../support/client/connect.js';
import { ConsulHarness } from '../../../support/protocols/consul/harness.js';
import { KvClient } from '../../../support/protocols/consul/kv.js';
import { eventually } from '../../../support/protocols/grpc/harness.js';

let consul: ConsulHarness;
let admin: ReturnType<typeof connect>;
let root: KvClient;

const withToken = (token: string) =>
  new KvClient(new URL(consul.base).host, { 'x-consul-token': token });

async function withGrants(name: string, ...grants: string[]): Promise<KvClient> {
  await admin.admin.access.setRole(name, grants);
  return withToken(await admin.admin.access.createToken(name, { roles: [name] }));
}

beforeAll(async () => {
  consul = await ConsulHarness.start();
  const token = await consul.client.admin.access.createToken('admin', { roles: ['admin'] });
  admin = connect(consul.harness.address, { token });
  root = withToken(token);
  await admin.admin.createNamespace('staging');
  const risks = { allowUnauthenticatedPeers: true, allowDeregistrations: true };
  await admin.admin.access.setMode('enforce', risks);
});
afterAll(async () => {
  await admin.close();
  await consul.stop();
});

test('a client with grants on one subtree can create, list and delete keys only there', async () => {
  const team = await withGrants('team', 'read /kv/teams/a', 'write /kv/teams/a');
  expect((await team.put('teams/a/x/y', '1')).body).toBe(true);
  await root.put('teams/ab', 'secret');
  for (const prefix of ['teams/a', 'teams/a/'])
    expect((await team.get(`${prefix}?keys`)).body).toEqual(['teams/a/x/y']);
  for (const target of ['teams/ab', 'teams/none', 'teams/?keys', '?recurse'])
    expect([target, (await team.get(target)).status]).toEqual([target, 403]);
  expect((await team.put('teams/b')).status).toBe(403);
  expect((await team.delete('teams/a?recurse')).status).toBe(403);
  const outside = { Verb: 'check-not-exists', Key: 'teams/ab' };
  expect((await team.txn({ Verb: 'set', Key: 'teams/a/z' }, outside)).status).toBe(403);
  await root.delete('teams/ab');
  expect((await team.delete('teams/a/?recurse')).body).toBe(true);
  expect((await root.get('teams?keys')).status).toBe(404);
});

test('a read-only client gets 403 for a write, even one that would change nothing', async () => {
  const reader = await withGrants('reader', 'read /kv');
  await root.put('shared', 'x');
  expect((await reader.get('shared?raw')).body).toBe('x');
  const responses = await Promise.all([
    reader.put('shared', 'y'),
    reader.put('shared', 'x'),
    reader.put('shared?cas=0'),
    reader.delete('none'),
    reader.delete('none/?recurse'),
  ]);
  expect(responses.map(({ status }) => status)).toEqual([403, 403, 403, 403, 403]);
});

test('a listing omits a key whose ACL denies reading', async () => {
  const lister = await withGrants('lister', 'read /kv');
  for (const key of ['acl/open', 'acl/closed', 'acl/closed/below']) await root.put(key, 'x');
  const acl = [{ scheme: 'ip', id: '10.9.9.9', permissions: PERMISSIONS_ALL }];
  await admin.setAcl('/kv/acl/closed', acl);
  expect((await lister.get('acl/?keys')).body).toEqual(['acl/open']);
  expect((await lister.get('acl/closed')).status).toBe(403);
});

test('a blocking query gets 403 when its client loses the permission', async () => {
  const watcher = await withGrants('watcher', 'read /kv/watched');
  await root.put('watched', 'x');
  const response = watcher.get(`watched?index=${(await watcher.get('watched')).index}`);
  await eventually(() => consul.harness.member.service.status().watches > 0);
  await admin.admin.access.setRole('watcher', ['read /kv/other']);
  expect((await response).status).toBe(403);
});

test('each namespace has its own keys', async () => {
  await root.put('env/name', 'default');
  await root.put('env/name?ns=staging', 'staging');
  expect((await root.get('env/name?raw&ns=staging')).body).toBe('staging');
  expect((await root.get('?keys&ns=staging')).body).toEqual(['env/name']);
  await root.delete('?recurse&ns=staging');
  expect((await root.get('env/name?ns=staging')).status).toBe(404);
  expect((await root.get('env/name?raw')).body).toBe('default');
  const outsider = await withGrants('outsider', 'read /kv');
  expect((await outsider.get('env/name?ns=staging')).status).toBe(403);
});

const forLoopback = (permissions: number) => [{ scheme: 'ip', id: '127.0.0.1', permissions }];
const FOR_OTHERS = [{ scheme: 'ip', id: '10.9.9.9', permissions: PERMISSIONS_ALL }];

test('a parent that was created with an ACL keeps it when its last key is deleted', async () => {
  await root.put('first');
  await admin.create('/kv/private', NULL_DATA, { acl: forLoopback(PERMISSIONS_ALL) });
  expect((await root.get('private')).status).toBe(404);
  await root.put('private/a');
  expect((await root.delete('private/a')).body).toBe(true);
  expect(await admin.get('/kv/private')).toBeDefined();
});

test('a key can be deleted when an ACL forbids deleting its empty parent', async () => {
  const writer = await withGrants('writer', 'read /kv', 'write /kv');
  await root.put('fixed/dir/a');
  await admin.setAcl('/kv/fixed', forLoopback(READ));
  expect((await writer.delete('fixed/dir/a')).body).toBe(true);
  expect((await root.get('fixed/dir/a')).status).toBe(404);
});

test('a listing includes empty values when only an ACL above its prefix denies reading', async () => {
  const lister = await withGrants('deep', 'read /kv');
  await root.put('outer/inner/empty');
  await admin.setAcl('/kv/outer', FOR_OTHERS);
  expect((await lister.get('outer/inner/?keys')).body).toEqual(['outer/inner/empty']);
});

test('a listing omits an unreadable key that equals its prefix', async () => {
  const lister = await withGrants('prefix', 'read /kv');
  for (const key of ['same/a', 'same/a/below', 'same/ab']) await root.put(key, 'x');
  await admin.setAcl('/kv/same/a', FOR_OTHERS);
  expect((await lister.get('same/a?keys')).body).toEqual(['same/ab']);
});

test('session/info returns a session only to a client that may read one of its keys', async () => {
  const { access } = admin.admin;
  const owner = await access.createToken('db', { service: 'db' });
  const send = async (token: string, method: string, path: string) => {
    const url = new URL(`/v1/session/${path}`, consul.base);
    return (await fetch(url, { method, headers: { 'x-consul-token': token } })).json();
  };
  const { ID } = (await send(owner, 'PUT', 'create')) as { ID: string };
  await withToken(owner).put(`config/db/leader?acquire=${ID}`);
  for (const [service, count] of [
    ['db', 1],
    ['web', 0],
  ] as const) {
    await access.setRole(`${service}-reader`, [`read /kv/config/${service}`]);
    const token = await access.createToken(`${service}-reader`, { roles: [`${service}-reader`] });
    expect(await send(token, 'GET', `info/${ID}`)).toHaveLength(count);
  }
});

test.each(['service', 'locks'])(
  "a service's token acquires and deletes the locks below %s/NAME, and no others",
  async (prefix) => {
    const name = `${prefix}-user`;
    const token = await admin.admin.access.createToken(name, { service: name });
    const init = { method: 'PUT', headers: { 'x-consul-token': token } };
    const session = await fetch(new URL('/v1/session/create', consul.base), init);
    const { ID } = (await session.json()) as { ID: string };
    const client = withToken(token);
    const key = `${prefix}/${name}/leader`;
    expect((await client.put(`${key}?acquire=${ID}`)).body).toBe(true);
    expect((await client.get(`${prefix}/${name}/?recurse`)).body).toMatchObject([{ Session: ID }]);
    expect((await client.put(`${prefix}/other/leader?acquire=${ID}`)).status).toBe(403);
    expect((await client.put(`${key}?release=${ID}`)).body).toBe(true);
    expect((await client.delete(key)).body).toBe(true);
  },
);
