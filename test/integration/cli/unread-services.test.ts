/** Tests `status` and `why` when they cannot read a part of their data. */
import { expect, onTestFinished, test, vi } from 'vitest';
import { readServicesStatus } from '../../../src/cli/cluster-status.js';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { createProgram } from '../../../src/cli/program.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { startTestCluster } from '../../support/clusters/in-process.js';

test('the status of the services has the error of a failed read, not an empty list', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  expect(await readServicesStatus(client, true)).toMatchObject({
    servicesError: undefined,
    unhealthy: [],
  });
  await client.close();
  expect(await readServicesStatus(client, true)).toMatchObject({
    servicesError: expect.stringContaining('closed'),
    unhealthy: undefined,
  });
});

test('`why` works for a user who may not read the events', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  const { access } = client.admin;
  await client.register('web', { address: '10.0.0.1', port: 80 }, { id: 'a', static: true });
  const createToken = (role: string) => access.createToken(role, { roles: [role] });
  const caller = await createToken('caller');
  const admin = cluster.connect({ token: await createToken('admin') });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  onTestFinished(() => void vi.unstubAllEnvs());
  const run = async (token: string, ...words: string[]) => {
    vi.stubEnv('ROLLCALL_TOKEN', token);
    const args = [...words, '--endpoints', cluster.members[0]!.endpoint];
    const printed: string[] = [];
    const write = (_: string, text: string) => void printed.push(text);
    await commandDepsStorage.run({ ...getCommandDeps(), write }, async () =>
      (await createProgram(args)).parseAsync(args, { from: 'user' }),
    );
    return printed.join('');
  };
  expect(await run(caller, 'why', 'web/a')).toContain('web/a receives traffic.');
});

test('`status` says which part of the cluster a restricted token sees', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const { access } = cluster.connect().admin;
  const token = await access.createToken('ann', { roles: ['admin'] });
  const { admin } = cluster.connect({ token });
  await admin.access.setRole('web', ['read /services/web']);
  const web = await admin.access.createToken('web', { roles: ['web'] });
  const caller = await admin.access.createToken('caller', { roles: ['caller'] });
  await admin.createNamespace('staging');
  const staging = cluster.connect({ token, namespace: 'staging' }).admin.access;
  const tenant = await staging.createToken('ci', { roles: ['admin'] });
  onTestFinished(() => void vi.unstubAllEnvs());
  const run = (secret: string, line: string) => {
    vi.stubEnv('ROLLCALL_TOKEN', secret);
    return runInProcess(cluster.members[0]!.endpoint, line);
  };
  const readScope = async (secret: string) =>
    /^scope +(.*)/m.exec(await run(secret, 'status'))?.[1];
  expect(await readScope(web)).toBeUndefined();
  await admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  expect(await readScope(token)).toBeUndefined();
  expect(await readScope(web)).toBe('only the services and groups that you may read');
  expect(await readScope(caller)).toBe('only the groups that you may read');
  expect(await readScope(tenant)).toBe('only the namespace staging');
  expect(await run(web, 'status -o json')).toContain('"partial":["services","groups"]');
});
