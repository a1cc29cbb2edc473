/** Tests what limits `rollcall apply`: the guard against deregistrations, and a narrow token. */
import { expect, test, vi } from 'vitest';
import { instance, setUp, toYaml } from './apply-setup.js';

const service = (name: string, policy = 'random') => ({ kind: 'Service', name, policy });
const role = (name: string, ...grants: string[]) => ({ kind: 'Role', name, grants });
const instances = (count: number) => Array.from({ length: count }, (_, i) => instance(`db/${i}`));

async function setUpEnforced() {
  const site = await setUp();
  const token = await site.admin.access.createToken('root', { roles: ['admin'] });
  const client = site.cluster.connect({ token });
  await client.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  vi.stubEnv('ROLLCALL_TOKEN', token);
  /** Returns a function that runs a command with a new token that has this role. */
  const signIn = async (name: string, namespace = 'default') => {
    const { access } = site.cluster.connect({ token, namespace }).admin;
    const narrowToken = await access.createToken(name, { roles: [name] });
    return (command: () => Promise<string>) => {
      vi.stubEnv('ROLLCALL_TOKEN', narrowToken);
      return command().finally(() => vi.stubEnv('ROLLCALL_TOKEN', token));
    };
  };
  return { ...site, client, admin: client.admin, signIn };
}

test('--prune needs --force to delete over 30 % of a service, and otherwise changes nothing', async () => {
  const { apply, run } = await setUp();
  await apply(toYaml(...instances(10)));
  const exported = await run('export');
  for (const flags of ['--prune', '--prune --dry-run'])
    await expect(apply(toYaml(service('web'), ...instances(6)), flags)).rejects.toThrow(
      'would deregister 4 of 10 instances of db',
    );
  expect(await run('export')).toBe(exported);
  expect((await apply(toYaml(...instances(7)), '--prune')).match(/deleted/g)).toHaveLength(3);
  expect((await apply(toYaml(service('db')), '--prune --force')).match(/deleted/g)).toHaveLength(7);
});

test('the guard counts healthy instances, servers and replacements', async () => {
  const { client, admin, apply } = await setUp();
  await apply(toYaml(instance('db/old')));
  expect(await apply(toYaml(...instances(4)), '--prune')).toContain('deleted Instance db/old');
  for (const id of '012') await admin.drain('db', id);
  const prune = () => apply(toYaml(...instances(3)), '--prune');
  await expect(prune()).rejects.toThrow('1 of 1 healthy instances of db');
  for (const port of [2, 3, 4]) await client.register('db', { address: '10.0.0.1', port });
  expect(await prune()).toBe('deleted Instance db/3\n');
});

test.each(['instance', 'host'])(
  'a replacement that the drain of its %s covers is no capacity',
  async (kind) => {
    const { admin, apply } = await setUp();
    const [old, next] = ['old', 'new'].map((id, i) =>
      toYaml({ ...instance(`db/${id}`), address: `10.0.0.${i + 1}` }),
    );
    await apply(old!);
    if (kind === 'host') await admin.drainHost('10.0.0.1', { force: true });
    else await admin.drain('db', 'old', { force: true });
    await apply(next!, '--prune');
    await expect(apply(old!, '--prune')).rejects.toThrow('1 of 1 healthy instances of db');
    await (kind === 'host' ? admin.undrainHost('10.0.0.1') : admin.undrain('db', 'old'));
    expect(await apply(old!, '--prune')).toContain('deleted Instance db/new');
  },
);

test('a grant moves between two roles in both directions without a deregistration', async () => {
  const { cluster, admin, apply } = await setUpEnforced();
  const roles = (holder: string) =>
    toYaml(
      ...['a', 'b'].map((name) =>
        role(name, 'read db', ...(name === holder ? ['register db'] : [])),
      ),
    );
  await apply(roles('a'));
  const token = await admin.access.createToken('db', { roles: ['a', 'b'] });
  await cluster.connect({ token }).register('db', { address: '10.0.0.2', port: 1 });
  expect(await apply(roles('b'))).toBe('updated Role b\nupdated Role a\n');
  expect(await apply(roles('a'))).toBe('updated Role a\nupdated Role b\n');
});

test('the guard adds up what deletions and several rules deregister', async () => {
  const { cluster, admin, apply } = await setUpEnforced();
  const roles = (grant: string) => [role('a', grant), role('b', grant)];
  await apply(toYaml(...roles('register db'), ...instances(8)));
  for (const id of ['a', 'b']) {
    const token = await admin.access.createToken(id, { roles: [id] });
    await cluster.connect({ token }).register('db', { address: '10.0.0.2', port: 1 }, { id });
  }
  const files = toYaml(...roles('read db'), ...instances(6));
  await expect(apply(files, '--prune')).rejects.toThrow('4 of 10 instances of db');
  expect(await admin.access.rules()).toContainEqual(
    expect.objectContaining({ name: 'b', grants: ['register db'] }),
  );
  expect(await apply(files, '--prune --force')).toContain('updated Role b');
});

const STAGING = { namespace: 'staging' };
const CLUSTER = toYaml(
  { kind: 'StorageQuota', name: 'cluster', bytes: 2 ** 30 },
  { kind: 'Namespace', name: 'staging' },
  role('web', 'operate web', 'read web', 'read api', 'operate db'),
  { ...role('team', 'operate web', 'read *'), ...STAGING },
  { kind: 'Quota', name: '/services', nodes: 1000 },
  ...['web', 'api', 'db'].flatMap((name) => [service(name), { ...service(name), ...STAGING }]),
  ...['web/1', 'api/1', 'db/1'].map((name) => instance(name)),
);

const listNames = (text: string) => text.match(/(?<=^name: ).*/gm)?.join(' ');

test.each([
  ['operator', 'default', 'cluster staging /services api db web api/1 db/1 web/1', 7],
  ['web', 'default', 'web web/1', 1],
  ['operator', 'staging', 'api db web', 2],
  ['team', 'staging', 'web', 0],
])('%s in %s exports, applies and prunes only %s', async (name, namespace, names, deletions) => {
  const { apply, run, signIn } = await setUpEnforced();
  await apply(CLUSTER);
  const asToken = await signIn(name, namespace);
  const [notice, ...lines] = (await asToken(() => run('export'))).split('\n');
  expect(notice).toContain('may not operate');
  const exported = lines.join('\n');
  expect(listNames(exported)).toBe(names);
  expect(await asToken(() => apply(exported, '--prune --dry-run'))).toBe('no changes\n');
  const files = toYaml(service('web', 'p2c'));
  await expect(asToken(() => apply(files, '--dry-run'))).rejects.toMatchObject({ code: 5 });
  const output = await asToken(() => apply(files, '--prune --force'));
  expect(output).toContain('updated Service web');
  expect(output.match(/^deleted/gm) ?? []).toHaveLength(deletions);
  // The administrator finds that nothing else is missing.
  expect((await apply(CLUSTER)).match(/^created/gm) ?? []).toHaveLength(deletions);
});

test('a resource that the token may not read or operate is an error, and nothing is changed', async () => {
  const { client, apply, run, signIn } = await setUpEnforced();
  await apply(CLUSTER);
  await client.setAcl('/services/web/1', [{ scheme: 'ip', id: '10.9.9.9', permissions: 31 }]);
  const exported = await run('export');
  const tokens = { web: await signIn('web'), operator: await signIn('operator') };
  for (const [name, resource] of [
    ['web', service('api', 'p2c')],
    ['web', service('db')],
    ['web', instance('db/1')],
    ['web', instance('web/1')],
    ['web', { kind: 'Quota', name: '/services', nodes: 1 }],
    ['web', { kind: 'StorageQuota', name: 'cluster', bytes: 2 ** 31 }],
    ['operator', role('web', 'read *')],
    ['operator', { ...service('web'), ...STAGING }],
    ['operator', { ...service('web'), namespace: 'new' }],
  ] as const) {
    const files = toYaml(service('web', 'p2c'), resource, { kind: 'Namespace', name: 'new' });
    await expect(tokens[name](() => apply(files))).rejects.toThrow(
      `a.yaml:3: cannot apply ${resource.kind} ${resource.name}`,
    );
  }
  expect(await run('export')).toBe(exported);
});
