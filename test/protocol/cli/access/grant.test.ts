/** Tests that a change of the access rules takes no role, lock or group away by accident. */
import { once } from 'node:events';
import { expect, onTestFinished, test, vi } from 'vitest';
import { grantRoles } from '../../../../src/cli/commands/access/binding.js';
import { createToken, revokeToken } from '../../../../src/cli/commands/access/token.js';
import { errorWith, mentioning } from '../../../support/assertions/errors.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';

async function setUp() {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster[Symbol.asyncDispose]());
  const token = await cluster.connect().admin.access.createToken('ann', { roles: ['admin'] });
  const admin = cluster.connect({ token });
  const { access } = admin.admin;
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await access.setRole('flags', ['read /config/flags']);
  const worker = cluster.connect({ token: await access.createToken('jobs', { service: 'jobs' }) });
  const streams = [process.stdout, process.stderr];
  const spies = streams.map((stream) => vi.spyOn(stream, 'write').mockReturnValue(true));
  onTestFinished(() => void vi.restoreAllMocks());
  const takeOutput = () =>
    spies.flatMap(({ mock }) => mock.calls.splice(0).map(([text]) => text)).join('');
  const readRoles = async (name: string) =>
    (await access.rules()).find((rule) => rule.name === name && rule.kind !== 'role')?.roles;
  return { admin, access, worker, takeOutput, readRoles };
}

test.each([
  ['token:jobs', 'jobs'],
  ['cert:jobs', 'cert:jobs'],
])('a grant takes a role from %s only with --replace', async (identity, rule) => {
  const { admin, readRoles, takeOutput } = await setUp();
  await grantRoles(admin, { identity, roles: ['service:jobs'] });
  for (const flags of [{}, { force: true }] as const)
    await expect(grantRoles(admin, { identity, roles: ['flags'], ...flags })).rejects.toMatchObject(
      {
        message: mentioning(identity, 'service:jobs'),
        hint: mentioning(`grant ${identity} flags --add`, '--replace'),
      },
    );
  expect(await readRoles(rule)).toEqual(['service:jobs']);
  for (let i = 0; i < 2; i++) await grantRoles(admin, { identity, roles: ['flags'], add: true });
  expect(await readRoles(rule)).toEqual(['service:jobs', 'flags']);
  await grantRoles(admin, { identity, roles: ['flags'], replace: true });
  expect(await readRoles(rule)).toEqual(['flags']);
  expect(takeOutput()).toContain('no longer service:jobs');
});

test('concurrent grants with --add keep the roles of each other', async () => {
  const { admin, readRoles } = await setUp();
  const added = ['caller', 'flags', 'service:web'];
  await Promise.all(
    added.map((role) => grantRoles(admin, { identity: 'token:jobs', roles: [role], add: true })),
  );
  expect((await readRoles('jobs'))!.toSorted()).toEqual([...added, 'service:jobs'].sort());
});

test('a change that takes a group or a lock from its client needs --force', async () => {
  const { admin, access, worker, takeOutput } = await setUp();
  const participation = await worker.group('/groups/jobs/workers').join();
  const started = Promise.withResolvers<void>();
  participation
    .share(['a'], async ({ signal }) => {
      started.resolve();
      await once(signal, 'abort');
    })
    .catch(() => {});
  await started.promise;
  await worker.lock('/locks/jobs/report').acquire();
  const grant = { identity: 'token:jobs', roles: ['flags'] };
  const refusal = errorWith('CONFIRMATION_REQUIRED');
  await expect(grantRoles(admin, { ...grant, replace: true })).rejects.toEqual(refusal);
  expect(takeOutput().match(/(?<=^ {2})\/.*/gm)).toEqual([
    '/groups/jobs/workers',
    '/locks/jobs/report',
  ]);
  await expect(revokeToken(admin, 'jobs', {})).rejects.toEqual(refusal);
  await access.setRole('work', ['read /', 'write /groups', 'write /locks']);
  await grantRoles(admin, { ...grant, roles: ['work'], replace: true });
  await expect(access.setRole('work', ['read /', 'write /groups'])).rejects.toEqual(refusal);
  await expect(access.remove('role', 'work')).rejects.toEqual(refusal);
  await grantRoles(admin, { ...grant, add: true });
  await revokeToken(admin, 'jobs', { force: true });
});

test('revoking a token lists the static instances that it could change', async () => {
  const { admin, access, takeOutput } = await setUp();
  await access.setRole('db', ['operate db']);
  await access.createToken('ci', { roles: ['db'] });
  for (const service of ['db', 'cache'])
    await admin.register(service, { address: '10.0.0.1', port: 1 }, { id: 'a', static: true });
  await admin.register('db', { address: '10.0.0.2', port: 1 }, { id: 'live' });
  const takeListed = () => takeOutput().match(/\b(db|cache)\/\w+/g);
  await createToken(admin, { name: 'ci', replace: true });
  await revokeToken(admin, 'jobs', {});
  expect(takeListed()).toBeNull();
  await createToken(admin, { name: 'ci', leaked: true });
  expect(takeListed()).toEqual(['db/a']);
  await revokeToken(admin, 'ci', {});
  expect(takeListed()).toEqual(['db/a']);
});

test('taking a role from a token lists the static instances that it could change until then', async () => {
  const { admin, access, takeOutput } = await setUp();
  for (const service of ['db', 'cache']) {
    await access.setRole(service, [`operate ${service}`]);
    await admin.register(service, { address: '10.0.0.1', port: 1 }, { id: 'a', static: true });
  }
  await admin.create('/services/db/notes', 'not an instance');
  await access.createToken('ci', { roles: ['db', 'cache'] });
  await grantRoles(admin, { identity: 'token:ci', roles: ['cache'], replace: true });
  expect(takeOutput().match(/\b(db|cache)\/\w+/g)).toEqual(['db/a']);
});

test("a change that takes a permit of kazoo's semaphore from its client needs --force", async () => {
  const { admin, worker } = await setUp();
  const session = await worker.session();
  await session.create(`/locks/jobs/pool/${'ab'.repeat(16)}`, '', {
    kind: 'ephemeral',
    parents: true,
  });
  await expect(revokeToken(admin, 'jobs', {})).rejects.toEqual(errorWith('CONFIRMATION_REQUIRED'));
});

test('replacing a leaked token names the locks that its clients lose, and needs no --force', async () => {
  const { admin, worker, takeOutput } = await setUp();
  await worker.lock('/locks/jobs/report').acquire();
  await createToken(admin, { name: 'jobs', replace: true });
  expect(takeOutput()).not.toContain('/locks/jobs/report');
  await createToken(admin, { name: 'jobs', leaked: true });
  expect(takeOutput()).toContain('/locks/jobs/report');
});
