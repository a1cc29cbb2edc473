/**
 * Tests that `rollcall apply` undoes no change that the files do not own. Every exported field is
 * classified in `FIELDS`, and every operation is checked against that classification.
 */
import { generateKeyPairSync } from 'node:crypto';
import { isDeepStrictEqual } from 'node:util';
import { expect, test } from 'vitest';
import { parseAllDocuments } from 'yaml';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { RESOURCE } from '../../../src/cli/commands/apply/resources.js';
import type { Client } from '../../../src/client/index.js';
import { FIELD_NAMES } from '../../../src/common/codec/balancing-fields.js';
import { DEFAULT_REGION, LOCAL_ONLY } from '../../../src/common/model/regions.js';
import { instance, setUp, toYaml } from './apply-setup.js';

/**
 * By kind, the fields that change only with an edit of the configuration, and those that an
 * operation changes too. The latter need a rule in `ownership.ts`, and an entry in `OPERATIONS`.
 * `name` stands for the existence of a resource, and `fields.GROUP` for all settings of a group.
 */
const FIELDS = {
  StorageQuota: { files: 'name bytes', operations: '' },
  Namespace: { files: 'name', operations: '' },
  Issuer: {
    files: 'name audience username-claim groups-claim sign-in-scopes sign-in-prompt',
    operations: 'issuer keys',
  },
  Role: { files: 'name grants', operations: '' },
  RoleBinding: { files: 'name roles', operations: '' },
  Quota: { files: 'name nodes bytes', operations: '' },
  Service: {
    files: `name policy minimum-healthy fields.overprovisioning fields.slowStartMs fields.subset
      fields.ejection fields.breaker fields.serviceBreaker fields.limits fields.retry fields.proxy
      fields.boundedLoad fields.failover fields.failOpen fields.suspectTimeoutMs fields.expected
      fields.minDrainWaitMs`,
    operations: 'fields.regions fields.regionMinimum',
  },
  Instance: {
    files: 'protocol base-path weight named-ports',
    operations: 'name tags address port zone host',
  },
};

const listFields = (owner: 'files' | 'operations') =>
  Object.entries(FIELDS).flatMap(([kind, owners]) =>
    (owners[owner].match(/\S+/g) ?? []).map((field) => `${kind} ${field}`),
  );

function createKeys(): string {
  const { publicKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' });
  return JSON.stringify({ keys: [publicKey.export({ format: 'jwk' })] });
}

const ISSUER = { issuer: 'https://ci.invalid', audience: 'rollcall' };
const POD_ISSUER = { issuer: 'https://k8s.test', audience: 'rollcall', keys: 'kubernetes' };
const [HOME, AWAY] = [`${DEFAULT_REGION},west`, `west,${DEFAULT_REGION}`];
const [PRIMARY, REPLICA] = [{ role: 'primary' }, { role: 'replica' }];
const ADDRESS = { address: '10.0.0.1', port: 1 };

async function setUpSite() {
  const site = await setUp();
  const { client, admin } = site;
  await admin.addRegion('west', { endpoints: ['127.0.0.1:1'], services: ['web', 'api', 'db'] });
  await admin.access.createToken('ci', { roles: ['caller'] });
  await site.apply(
    toYaml(
      { kind: 'Issuer', name: 'ci', ...ISSUER, keys: createKeys() },
      { kind: 'Issuer', name: 'k8s', ...POD_ISSUER },
      { kind: 'Service', name: 'web', fields: { regions: HOME, expected: '2' } },
      instance('db/a', { tags: PRIMARY }),
      instance('db/b', { tags: REPLICA }),
      instance('web/1', { tags: { version: '1' }, host: 'node1' }),
      instance('web/2', { tags: { version: '2' }, host: 'node2' }),
    ),
  );
  const register = (name: string, fields: object, options: object = {}) => {
    const [service, id] = name.split('/') as [string, string];
    const registerOptions = { id, static: true, takeover: true, ...options };
    return client.register(service, { ...ADDRESS, ...fields }, registerOptions);
  };
  const tag = (id: string, tags: Record<string, string>) => register(`db/${id}`, { tags });
  const listDb = async () => (await client.instances('db', LOCAL_ONLY)).instances;
  const listRoles = async () =>
    (await listDb()).map((it) => `${it.id} ${it.annotations?.primary ?? it.tags.role}`).join(', ');
  const failOver = async () => {
    await tag('a', REPLICA);
    await tag('b', PRIMARY);
  };
  return { ...site, register, tag, listDb, listRoles, failOver };
}

type Site = Awaited<ReturnType<typeof setUpSite>>;
type Action = (site: Site) => Promise<unknown>;

interface Operation {
  /** Runs before the export. */
  readonly prepare?: Action;
  readonly run: Action;
  /** The exported fields that it changes. */
  readonly changes?: readonly string[];
}

const cli =
  (...lines: string[]): Action =>
  async ({ run }) => {
    for (const line of lines) await run(line);
  };

const registerOnWeb1 =
  (fields: object, options?: object): Action =>
  ({ register }) =>
    register('web/1', { tags: { version: '1' }, host: 'node1', ...fields }, options);

const OPERATIONS: Readonly<Record<string, Operation>> = {
  'a failover that moves the tag': { run: (site) => site.failOver(), changes: ['Instance tags'] },
  'a promotion that supersedes the former primary': {
    run: (site) => site.tag('b', PRIMARY).then(() => site.admin.promote('db', 'b')),
    changes: ['Instance tags'],
  },
  'a failover with the valueless tag': {
    prepare: (site) => site.tag('a', { primary: '' }),
    run: (site) => site.tag('a', {}).then(() => site.tag('b', { Primary: '' })),
    changes: ['Instance tags'],
  },
  'a promotion among instances that all have the tag': {
    prepare: (site) => site.tag('b', PRIMARY),
    run: cli('promote db/a'),
  },
  'the deregistration of the former primary': {
    prepare: (site) => site.tag('b', PRIMARY),
    run: cli('promote db/b', 'deregister db/a'),
    changes: ['Instance name'],
  },
  'a failover to an instance that the files lack': {
    run: (site) => site.tag('c', PRIMARY).then(() => site.run('deregister db/a')),
    changes: ['Instance name'],
  },
  'a failover that moves the address of the primary': {
    run: ({ register }) =>
      register('db/a', { tags: PRIMARY, address: '10.0.0.9', port: 9, zone: 'b', host: 'node9' }),
    changes: ['Instance address', 'Instance host', 'Instance port', 'Instance zone'],
  },
  'a block': { run: cli('deregister web/1 --for 1h --reason r'), changes: ['Instance name'] },
  'a drain': { run: cli('drain web/1 --reason r --force') },
  'the end of a drain': {
    prepare: cli('drain web/1 --reason r --force'),
    run: cli('undrain web/1'),
  },
  'the drain of a host': { run: ({ admin }) => admin.drainHost('node1', { force: true }) },
  'a reported state': { run: registerOnWeb1({ state: 'DOWN' }) },
  'a failing check': { run: registerOnWeb1({}, { checks: [{ id: 'tcp', status: 'critical' }] }) },
  'a split': { run: cli('split web version=2 --weight 10') },
  'a rollout and its rollback': {
    run: async ({ admin }) => {
      await admin.changeRollout('web', { action: 'start', version: 'version=2' });
      await admin.changeRollout('web', { action: 'undo' }, { force: true });
    },
  },
  'an approved version': { run: cli('services set web --require-rollout version=2') },
  'an evacuation': {
    run: cli(`services set web --regions ${AWAY} --region-minimum 2`),
    changes: ['Service fields.regionMinimum', 'Service fields.regions'],
  },
  'the end of an evacuation': {
    prepare: cli(`services set web --regions ${AWAY}`),
    run: cli(`services set web --regions ${HOME}`),
    changes: ['Service fields.regions'],
  },
  'the evacuation of a service that has no settings': {
    run: cli(`services set db --regions ${AWAY}`),
    changes: ['Service fields.regions'],
  },
  'the rotation of a token': {
    run: ({ admin }) => admin.access.createToken('ci', { roles: ['caller'], overlapMs: 60_000 }),
  },
  'the rotation of pinned keys': {
    run: ({ admin }) => admin.access.setIssuer('ci', { ...ISSUER, keys: createKeys() }),
    changes: ['Issuer keys'],
  },
  'the change from pinned to fetched keys': {
    run: ({ admin }) => admin.access.setIssuer('ci', ISSUER),
    changes: ['Issuer keys'],
  },
  'the pinning of fetched keys after a leak': {
    run: ({ admin }) => admin.access.setIssuer('k8s', { ...POD_ISSUER, keys: createKeys() }),
    changes: ['Issuer keys'],
  },
  'a restore into another Kubernetes cluster': {
    run: ({ admin }) => admin.access.setIssuer('k8s', { ...POD_ISSUER, issuer: 'https://b.test' }),
    changes: ['Issuer issuer'],
  },
  'the registrations of servers, mirrors and other protocols': {
    run: async ({ client, register }) => {
      await register('web/live', {}, { static: false });
      const protocolData = { protocol: 'consul', json: '{}' };
      await register('web/copy', { tags: { 'mirrored-from': 'consul' } }, { protocolData });
      await client.create('/services/web/curator', JSON.stringify(ADDRESS));
    },
  },
};

type Document = Record<string, unknown>;

const parse = (text: string): Document[] => parseAllDocuments(text).map((it) => it.toJS());

function listChangedFields(...exports: readonly [string, string]): string[] {
  const [before, after] = exports.map(
    (text) => new Map(parse(text).map((it) => [`${it.kind} ${it.name}`, it])),
  );
  const flatten = ({ fields = {}, kind: _, name: __, ...others }: Document = {}): Document => ({
    ...others,
    ...Object.fromEntries(Object.entries(fields!).map(([key, it]) => [`fields.${key}`, it])),
  });
  const changed = [...new Map([...before!, ...after!])].flatMap(([key, { kind }]) => {
    // A service without settings is not exported.
    if (kind !== 'Service' && before!.has(key) !== after!.has(key)) return `${kind} name`;
    const [a, b] = [flatten(before!.get(key)), flatten(after!.get(key))];
    const names = Object.keys({ ...a, ...b }).filter((it) => !isDeepStrictEqual(a[it], b[it]));
    return names.map((name) => `${kind} ${name}`);
  });
  return [...new Set(changed)].sort();
}

test('every exported field has an owner, and an operation for each that the files do not own', () => {
  const settings = FIELD_NAMES.map((name) => `fields.${name.split('.')[0]}`);
  const exported = RESOURCE.options.flatMap(({ entries: { kind, namespace: _, ...entries } }) =>
    Object.keys(entries)
      .flatMap((name) => (name === 'fields' ? [...new Set(settings)] : name))
      .map((name) => `${kind.literal} ${name}`),
  );
  expect([...listFields('files'), ...listFields('operations')].sort()).toEqual(exported.sort());
  const changed = Object.values(OPERATIONS).flatMap(({ changes = [] }) => changes);
  expect(new Set(changed)).toEqual(new Set(listFields('operations')));
});

test.each(Object.entries(OPERATIONS))('apply does not undo %s', async (_, operation) => {
  const { prepare, run, changes = [] } = operation;
  const site = await setUpSite();
  await prepare?.(site);
  const files = await site.run('export');
  await run(site);
  const live = await site.run('export');
  expect(listChangedFields(files, live)).toEqual(changes);
  const output = await site.apply(files, '--prune --force');
  expect(output).toMatch(changes.length > 0 ? /^(\w+ \S+: .+\n)+no changes\n$/ : /^no changes\n$/);
  const dryRun = await site.apply(files, '--prune --dry-run').catch((error) => error.code);
  expect(dryRun).toBe(changes.length > 0 ? 5 : 'no changes\n');

  // A change of another field in the same resources has no other effect.
  const observe = async () => {
    const lists = await Promise.all(
      ['db', 'web'].map((it) => site.client.instances(it, LOCAL_ONLY)),
    );
    const instances = lists.flatMap((list) => list.instances);
    const { split, approved, rollout } = (await site.admin.service('web')).release;
    return [
      instances.map((it) => [it.id, it.state, it.tags, it.annotations]),
      split,
      approved,
      rollout,
    ];
  };
  const before = await observe();
  const { instances } = await site.client.instances('web', LOCAL_ONLY);
  const checked = instances.filter(({ checks }) => checks).map(({ id }) => `web/${id}`);
  const edits = { Issuer: { audience: 'b' }, Service: { policy: 'random' }, Instance: { port: 2 } };
  const edited = parse(files).map((it) =>
    checked.includes(it.name as string) ? it : { ...it, ...Reflect.get(edits, it.kind as string) },
  );
  await site.apply(toYaml(...edited), '--prune --force');
  expect(listChangedFields(live, await site.run('export'))).toEqual([
    'Instance port',
    'Issuer audience',
    'Service policy',
  ]);
  expect(await observe()).toEqual(before);
});

test('a primary keeps the role that it has gained if the files change its address', async () => {
  const { tag, apply, listRoles } = await setUpSite();
  await tag('b', PRIMARY);
  await apply(toYaml(instance('db/b', { address: '10.0.0.2', tags: { ...REPLICA, a: 'b' } })));
  expect(await listRoles()).toBe('a superseded, b current');
});

test('the files own other roles, the order of fallback regions, and superseded instances', async () => {
  const { admin, tag, apply, run, listRoles } = await setUpSite();
  await apply(toYaml(instance('db/b', { tags: { role: 'backup' } })));
  expect(await listRoles()).toBe('a current, b backup');
  const service = { kind: 'Service', name: 'web', fields: { regions: HOME, regionMinimum: '2' } };
  expect(await apply(toYaml(service))).toBe('updated Service web\n');
  await tag('b', PRIMARY);
  await admin.promote('db', 'b');
  await apply(toYaml(service), '--prune --force');
  expect(await listRoles()).toBe('b current');
  expect(await run('events audit')).toMatch(/deregister +db\/a/);
});

test('a drained instance is not renamed until its drain ends, because its server would get traffic', async () => {
  const { apply, run, client } = await setUp();
  const toFiles = (id: string) => toYaml(instance(`web/${id}`), instance('web/other', { port: 2 }));
  const list = async () =>
    (await client.instances('web')).instances.map(({ id, state }) => `${id} ${state}`).sort();
  await apply(toFiles('old'));
  await client.admin.drain('web', 'old');
  expect(await apply(toFiles('new'), '--prune')).toContain('rollcall undrain web/old');
  expect(await list()).toEqual(['old DRAINING', 'other UP']);
  await run('undrain web/old');
  await apply(toFiles('new'), '--prune');
  expect(await list()).toEqual(['new UP', 'other UP']);
});

test('a primary is created beside those that the files name, but not beside a successor', async () => {
  const { apply, listRoles } = await setUpSite();
  const added = instance('db/c', { tags: PRIMARY });
  expect(await apply(toYaml(added))).toContain('not created, because a has the primary tag');
  await apply(toYaml(instance('db/a', { tags: PRIMARY }), added));
  expect(await listRoles()).toBe('a current, b replica, c standby');
});

test('a namespace that has a primary is not pruned', async () => {
  const { apply, admin } = await setUp();
  const primary = instance('db/a', { namespace: 'b', tags: PRIMARY });
  await apply(toYaml({ kind: 'Namespace', name: 'b' }, primary));
  await expect
    .poll(() => admin.namespaces(), { timeout: 60_000 })
    .toMatchObject([{}, { sessions: 0 }]);
  const files = toYaml({ kind: 'Service', name: 'web' });
  await expect(apply(files, '--prune --force')).rejects.toThrow('it has 1 node');
}, 120_000);

/** Runs a command, and runs `event` before its first call of a method of the client. */
function interleave(
  method: (client: Client) => [object, string],
  event: () => Promise<unknown>,
  command: () => Promise<string>,
): Promise<string> {
  const deps = getCommandDeps();
  let pending: Promise<unknown> | undefined;
  const connect: typeof deps.connect = async (...args) => {
    const client = await deps.connect(...args);
    const [owner, name] = method(client);
    const original = Reflect.get(owner, name);
    Reflect.set(owner, name, async (...values: unknown[]) => {
      pending ??= event();
      await pending;
      return original.apply(owner, values);
    });
    return client;
  };
  return commandDepsStorage.run({ ...deps, connect }, command);
}

/** Applies the documents, with `event` between the plan and their changes. */
function applyWithEvent(
  site: Site,
  event: () => Promise<unknown>,
  documents: object[],
  flags = '',
) {
  const files = toYaml({ kind: 'Namespace', name: 'first' }, ...documents);
  return interleave(
    ({ admin }) => [admin, 'createNamespace'],
    event,
    () => site.apply(files, flags),
  );
}

test('an update does not undo what has happened since the plan', async () => {
  const site = await setUpSite();
  const { keys } = parse(await site.run('export'))[0]!;
  const newKeys = createKeys();
  const event = async () => {
    await site.failOver();
    await site.admin.setService('web', { fields: { regions: AWAY } });
    await site.admin.access.setIssuer('ci', { ...ISSUER, keys: newKeys });
  };
  await applyWithEvent(site, event, [
    { kind: 'Issuer', name: 'ci', ...ISSUER, audience: 'b', keys },
    { kind: 'Service', name: 'web', policy: 'random', fields: { regions: HOME } },
    instance('db/a', { weight: 5, tags: PRIMARY }),
    instance('db/b', { weight: 5, tags: REPLICA }),
  ]);
  expect(parse(await site.run('export')).slice(0, 6)).toMatchObject([
    { kind: 'Namespace' },
    { audience: 'b', keys: newKeys },
    POD_ISSUER,
    { policy: 'random', fields: { regions: AWAY } },
    { weight: 5, tags: REPLICA },
    { weight: 5, tags: PRIMARY },
  ]);
});

test('a deletion or a creation fails if there was a failover since the plan', async () => {
  const site = await setUpSite();
  const pruning = applyWithEvent(site, site.failOver, [], '--prune --force');
  await expect(pruning).rejects.toThrow('db/b: not deleted');
  expect(await site.listRoles()).toBe('a replica, b current');
  await site.admin.removeNamespace('first');
  const event = () => site.register('cache/b', { tags: PRIMARY });
  const creating = applyWithEvent(site, event, [instance('cache/a', { tags: PRIMARY })]);
  await expect(creating).rejects.toThrow('cache/a: not created');
});

test('an update fails if the instance gains the tag just before the write', async () => {
  const site = await setUpSite();
  const registration = await site.tag('b', REPLICA);
  const applying = interleave(
    (client) => [client, 'updateStatic'],
    () => registration.set({ tags: PRIMARY }),
    () => site.apply(toYaml(instance('db/b', { weight: 5, tags: REPLICA }))),
  );
  await expect(applying).rejects.toMatchObject({ code: 'BAD_VERSION' });
  expect(await site.listRoles()).toBe('a superseded, b current');
});
