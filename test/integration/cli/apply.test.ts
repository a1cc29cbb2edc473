/** Tests `rollcall apply` and `rollcall export` on real clusters, with the file of their document. */
import { readFileSync, symlinkSync } from 'node:fs';
import { join } from 'node:path';
import { Ajv } from 'ajv';
import { expect, onTestFinished, test, vi } from 'vitest';
import { parseAllDocuments } from 'yaml';
import type { Client } from '../../../src/client/index.js';
import { findShellBlock } from '../../support/docs/blocks.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';
import { readCodeBlocks } from '../../support/system/languages.js';
import { setUp } from './apply-setup.js';

const BLOCKS = readCodeBlocks('docs/operations/apply.md');
const DOCUMENTED = BLOCKS.find(({ language }) => language === 'yaml')!.text;
/** Members fetch the keys of an issuer, so its name must be one that is never resolved. */
const EXAMPLE = DOCUMENTED.replace('ci.example', 'ci.invalid');
const role = (name: string, grant = 'read *') =>
  `kind: Role\nname: ${name}\ngrants: [${grant}]\n---\n`;
const binding = (name: string, roles: string) =>
  `kind: RoleBinding\nname: ${name}\nroles: [${roles}]\n---\n`;

test('an export gives an empty cluster the same export, and a second apply writes nothing', async () => {
  const [source, target] = [await setUp(), await setUp()];
  await expect(source.apply(EXAMPLE, '--dry-run')).rejects.toMatchObject({ code: 5 });
  expect((await source.apply(EXAMPLE)).match(/^created /gm)).toHaveLength(8);
  expect(await source.apply(EXAMPLE, '--prune')).toBe('no changes\n');
  for (const line of findShellBlock('docs/operations/apply.md', 'rollcall export')
    .trim()
    .split('\n'))
    await source.run(line.replace('rollcall ', '').replace('config', target.dir));
  await target.run(`apply -f ${target.dir}`);
  const exported = await target.run('export');
  expect(exported).toBe(await source.run('export'));
  const toValues = (text: string) => parseAllDocuments(text).map((document) => document.toJS());
  expect(toValues(exported)).toEqual(toValues(EXAMPLE));
  const { revision } = await target.client.list('/');
  expect(await target.run(`apply -f ${target.dir} --prune`)).toBe('no changes\n');
  expect((await target.client.list('/')).revision).toBe(revision);
  const isValid = new Ajv().compile(
    JSON.parse(readFileSync(join(target.dir, 'rollcall.schema.json'), 'utf8')),
  );
  for (const value of toValues(EXAMPLE))
    expect([isValid(value), isValid({ ...value, other: 1 })]).toEqual([true, false]);
  await expect(source.run(`export ${target.dir}`)).rejects.toThrow('is not empty');
});

test('an invalid file changes nothing, and the error has its line', async () => {
  const { apply, run } = await setUp();
  const instance = 'kind: Instance\nname: a/b\naddress: db\n';
  for (const [text, error] of [
    ['kind: Role\nname: b\ngrant: [read *]', ':7: unknown key "grant"'],
    ['kind: Role\nname: b', ':5: the key "grants" is missing'],
    ['kind: Role\nname: b\nname: c', ':7: the key "name" appears twice'],
    [`namespace:\n${role('b')}`, ':5: the namespace "" is not defined'],
    ['kind: Token\nname: b', ':5: kind'],
    ['text', ':5: a document must be a map'],
    ['kind: Role\nname: *b', ':6: unknown alias'],
    [role('a'), ':5: Role a is already defined at'],
    [role('b', 'fly *'), ':5: Role: "fly *"'],
    [`namespace: none\n${role('b')}`, ':5: the namespace "none" is not defined'],
    [binding('cert:ann', 'b'), ':5: the role "b" is not defined'],
    [binding('token:ci', 'a'), ':5: RoleBinding: the roles of a token'],
    ['kind: Service\nname: web\nfields: { rollout: x }', ':5: Service: unknown field rollout'],
    ...[-1, 1.5, 2 ** 32].map((it) => [`${instance}port: 1\nweight: ${it}`, ':9: weight']),
    [`${instance.replace('a/b', 'a/@east:b')}port: 1`, ':5: Instance: '],
    [`${instance.replace('a/b', '_hosts/b')}port: 1`, ':5: Instance: the service "_hosts"'],
    [`${instance}port: 70000`, ':5: Instance: '],
    [`${instance}port: 1\ntags: { version: [1] }`, ':9: tags.version: must be text'],
    [`${instance}port: 1\ntags: [a]`, ':9: tags must be a map'],
    [`${instance}port: 1\ntags: { constructor: a }`, ':9: "constructor" cannot be a key'],
  ])
    await expect(apply(role('a') + text), text).rejects.toThrow(`a.yaml${error}`);
  await expect(apply('# nothing', '--prune')).rejects.toThrow('has no resources');
  expect((await run('export')).trim()).toBe('');
});

test('only --prune deletes, and it leaves secrets, splits, drains and live instances', async () => {
  const { client, admin, apply, run } = await setUp();
  await apply(EXAMPLE);
  await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'live' });
  const protocolData = { protocol: 'consul', json: '{}' } as const;
  await client.register(
    'web',
    { address: '10.0.0.2', port: 80 },
    { static: true, protocolData, tags: { 'mirrored-from': 'consul' } },
  );
  await admin.access.createToken('ci', { roles: ['caller'] });
  await admin.access.setRoles('digest:ann:YWJj', ['caller']);
  await admin.drain('db', 'db-1', { force: true });
  const { release } = await admin.setSplit('web', { version: 'v=2', weight: 0 });
  await admin.setService('web', { fields: { expected: '9' } });
  expect(await apply(EXAMPLE.replace('5432', '5433'))).toBe(
    'updated Service web\nupdated Instance db/db-1\n',
  );
  expect((await client.instances('db')).instances).toMatchObject([
    { port: 5433, state: 'DRAINING' },
  ]);
  await admin.undrain('db', 'db-1');
  expect((await client.instances('db')).instances).toMatchObject([{ state: 'UP' }]);
  expect(await apply(role('a'))).toBe('created Role a\n');
  await apply(role('a'), '--prune --force');
  expect(await run('export')).toBe('kind: Role\nname: a\ngrants:\n  - read *\n');
  const web = await admin.service('web');
  expect([web.settings.fields, web.release]).toEqual([{}, release]);
  expect((await client.instances('web')).instances).toHaveLength(2);
  expect((await admin.access.rules()).map(({ name }) => name)).toEqual([
    'digest:ann:YWJj',
    'a',
    'ci',
  ]);
  await admin.access.createToken('ci', { roles: ['a'] });
  await expect(apply(role('b'), '--prune')).rejects.toThrow('the token ci has it');
});

test('apply does not displace a live instance, and continues when it is repeated', async () => {
  const { client, apply } = await setUp();
  const live = await client.register('db', { address: '10.0.0.9', port: 5432 }, { id: 'db-1' });
  await expect(apply(EXAMPLE)).rejects.toMatchObject({ code: 'ID_IN_USE' });
  await live.close();
  expect(await apply(EXAMPLE)).toBe('created Instance db/db-1\n');
  const checks = [{ id: 'tcp', status: 'critical' }] as const;
  await client.register(
    'db',
    { address: '10.0.0.9', port: 1 },
    { id: 'db-1', static: true, takeover: true, checks },
  );
  await expect(apply(EXAMPLE)).rejects.toThrow('has health checks');
});

test('a change that would lock out its author is refused, but admin may move to another role', async () => {
  const { admin, apply } = await setUp();
  const [other, self] = [binding('cert:ann', 'admin'), 'ip:127.0.0.0/8'];
  await apply(other + role('a', 'admin /') + binding(self, 'a'));
  await admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  for (const text of ['', binding(self, 'operator'), role('a') + binding(self, 'a')])
    await expect(apply(other + text, '--prune')).rejects.toThrow('could lock out');
  expect(await apply(role('a') + role('b', 'admin /') + binding(self, 'b'))).toBe(
    `created Role b\nupdated RoleBinding ${self}\nupdated Role a\n`,
  );
});

test('in a namespace, apply changes and prunes only that namespace', async () => {
  const { apply } = await setUp();
  await apply(`${EXAMPLE}\n---\n{ kind: Quota, namespace: staging, name: /a, nodes: 1 }`);
  vi.stubEnv('ROLLCALL_NAMESPACE', 'staging');
  await expect(apply(`namespace: default\n${role('a')}`)).rejects.toThrow(
    'limited to the namespace',
  );
  const output = await apply(role('a'), '--prune');
  expect(output).not.toContain('Quota / in');
  expect(output).toMatch(/^(.* in staging\n){4}$/);
});

test('an export applies although the cluster has what a file cannot hold', async () => {
  const [{ client, admin, apply, run }, target] = [await setUp(), await setUp()];
  await apply(role('a') + role('b') + binding('cert:ann', 'a, b') + binding('cert:bob', 'b'));
  await admin.access.remove('role', 'b');
  const tags = { prototype: 'yes' };
  await client.register('db', { address: 'db', port: 1 }, { static: true, tags });
  await client.create('/services/db/edited', '{"address":"db","port":0,"basePath":""}');
  expect((await run(`export ${target.dir}`)).match(/skipped /g)).toHaveLength(2);
  expect(await target.run(`apply -f ${target.dir}`)).toBe(
    'created Role a\ncreated RoleBinding cert:ann\n',
  );
  await run(`apply -f ${target.dir} --prune`);
  expect(await run(`apply -f ${target.dir} --prune`)).toContain('no changes');
  expect((await client.instances('db')).instances).toHaveLength(2);
});

test('pruning deletes a binding before its role, whose removal would take it along', async () => {
  const { apply } = await setUp();
  await apply(role('a') + role('z') + binding('cert:ann', 'z'));
  expect(await apply(role('a'), '--prune')).toBe('deleted RoleBinding cert:ann\ndeleted Role z\n');
});

test('a persistent Curator registration is neither exported, replaced nor pruned', async () => {
  const { client, apply, run } = await setUp();
  const json = {
    name: 'db',
    id: 'db-1',
    address: '10.0.0.9',
    port: 5432,
    serviceType: 'PERMANENT',
  };
  await client.create('/services/db/db-1', JSON.stringify(json), { parents: true });
  expect((await run('export')).trim()).toBe('');
  expect(await apply(role('a'), '--prune')).toBe('created Role a\n');
  await expect(apply(EXAMPLE)).rejects.toMatchObject({ code: 'ID_IN_USE' });
});

test('an error of the file system names the path and the cause', async () => {
  const { dir, apply, run } = await setUp();
  await apply('');
  await expect(run(`apply -f ${dir}/none`)).rejects.toThrow(
    `cannot read ${dir}/none: no such file`,
  );
  for (const path of [`${dir}/a.yaml`, `${dir}/a.yaml/b`])
    await expect(run(`export ${path}`)).rejects.toThrow(`cannot export to ${path}: `);
  symlinkSync('none', join(dir, 'b.yaml'));
  await expect(apply(role('a'))).rejects.toThrow(`cannot read ${dir}/b.yaml: no such file`);
});

test('--namespace default leaves the other namespaces alone', async () => {
  const { apply } = await setUp();
  await apply(EXAMPLE);
  vi.stubEnv('ROLLCALL_NAMESPACE', 'default');
  expect(await apply(role('a'), '--prune --force')).not.toContain('staging');
  await expect(apply('{ kind: Namespace, name: b }')).rejects.toThrow('limited to the namespace');
});

test('--prune removes a namespace that has only resources, and names its tokens', async () => {
  const { cluster, admin, apply, run } = await setUp();
  await apply(EXAMPLE.replace(/kind: (Service|Instance)/g, '$&\nnamespace: staging'));
  // The session that registered the static instance is left to expire.
  await expect
    .poll(() => admin.namespaces(), { timeout: 60_000 })
    .toMatchObject([{}, { sessions: 0 }]);
  const inStaging = async (action: (client: Client) => Promise<unknown>) => {
    const client = cluster.connect({ namespace: 'staging' });
    await action(client);
    await client.close();
  };
  const exported = await run('export');
  const expectRefusal = async (text: string) => {
    await expect(apply(role('a'), '--prune')).rejects.toThrow(`staging: it has ${text}`);
    expect(await run('export')).toBe(exported);
  };
  await inStaging(async (client) => {
    await client.admin.access.createToken('deploy', { roles: ['deployer'] });
    await client.create('/services/empty', '');
    await expectRefusal('1 session');
  });
  for (const path of ['/value', '/services/web/curator']) {
    await inStaging((client) => client.create(path, '{"address":"web","port":80}'));
    await expectRefusal('1 node');
    await inStaging((client) => client.delete(path));
  }
  await expect(apply(role('a'), '--prune')).rejects.toThrow('1 of 1 instances of staging/db');
  await expect(apply(role('a'), '--prune --force --dry-run')).rejects.toMatchObject({ code: 5 });
  expect(await apply(role('a'), '--prune --force')).toContain(
    'deleted Namespace staging\n  with Role deployer\n  with RoleBinding jwt:ci:deploy\n  with Quota /\n  with token deploy\n',
  );
  expect(await admin.namespaces()).toMatchObject([{ name: 'default' }]);
}, 120_000);

test('the storage quota is a resource, and needs --force to leave no reserve', async () => {
  const { client, apply, run } = await setUp();
  const quota = (bytes: number) => `kind: StorageQuota\nname: cluster\nbytes: ${bytes}\n`;
  await apply(role('a') + quota(2 ** 30));
  expect(await run('export')).toContain(quota(2 ** 30));
  await expect(apply(quota(1).replace('cluster', 'b'))).rejects.toThrow('a.yaml:1: ');
  await expect(apply(`${quota(1)}namespace: b`)).rejects.toThrow('whole cluster');
  await expect(apply(quota(1), '--dry-run')).rejects.toThrow('could reject registrations');
  await apply(quota(1), '--force');
  expect((await client.status()).storage).toMatchObject({ limitBytes: 1 });
  const service = '{ kind: Service, name: web, policy: p2c-ewma }';
  expect(await apply(role('a') + service, '--prune')).toBe(
    'deleted StorageQuota cluster\ncreated Service web\n',
  );
  expect((await client.status()).storage).toMatchObject({ isConfigured: false });
});

test('the holder of a JWT cannot lock itself out', async () => {
  const { admin, apply } = await setUp();
  const provider = await TestIssuer.start();
  onTestFinished(() => provider.stop());
  const issuer = (name: string, audience = AUDIENCE) =>
    `kind: Issuer\nname: ${name}\nissuer: ${provider.url}\naudience: ${audience}\n---\n`;
  const [other, self] = [binding('cert:ann', 'admin'), binding('jwt:ci:web', 'admin')];
  await apply(other + self + issuer('ci') + binding('ip:127.0.0.0/8', 'admin'));
  await admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  vi.stubEnv('ROLLCALL_TOKEN', await provider.sign());
  await apply(other + self + issuer('ci'), '--prune');
  for (const text of [self, issuer('ci'), self + issuer('ci', 'other'), self + issuer('renamed')])
    await expect(apply(other + text, '--prune')).rejects.toThrow('could lock out jwt:ci:web');
  await expect(apply(issuer('a'))).rejects.toThrow('could lock out jwt:ci:web');
  await apply(issuer('a', 'other'));
  expect(await apply(role('a'))).toBe('created Role a\n');
});

test('apply and grant report a binding whose issuer does not exist', async () => {
  const { apply, run } = await setUp();
  const issuer = 'kind: Issuer\nname: corp\nissuer: https://a.invalid\naudience: a\n---\n';
  expect(await apply(issuer + binding('group:corp:a', 'caller'))).not.toContain('no effect');
  for (const [identity, isUnknown] of [
    ['group:crop:dev', true],
    ['jwt:crop:*', true],
    ['jwt:corp:ann', false],
    ['jwt:co*', false],
    ['cert:crop', false],
  ] as const)
    for (const output of [
      await apply(binding(identity, 'caller')),
      await run(`access grant ${identity} caller`),
    ])
      expect(/no effect.*did you mean corp\?/.test(output), output).toBe(isUnknown);
  await run('namespaces create team');
  vi.stubEnv('ROLLCALL_NAMESPACE', 'team');
  expect(await apply(binding('group:corp:a', 'caller'))).not.toContain('no effect');
  expect(await run('access grant group:corp:b caller')).not.toContain('no effect');
  vi.unstubAllEnvs();
  expect(await apply(binding('group:corp:a', 'caller'), '--prune')).toContain('no effect');
});
