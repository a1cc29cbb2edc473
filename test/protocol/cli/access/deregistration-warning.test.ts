/**
 * Tests that an operator cannot accidentally deregister a third or more of a service's instances
 * with an access rule change that seems harmless.
 */
import { expect, onTestFinished, test, vi } from 'vitest';
import { revokeRoles } from '../../../../src/cli/commands/access/binding.js';
import { runMode } from '../../../../src/cli/commands/access/mode.js';
import { revokeToken } from '../../../../src/cli/commands/access/token.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';

test('an access rule change lists the instances it would deregister, and needs --force if there are many', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const stdout = vi.spyOn(process.stdout, 'write').mockReturnValue(true);
  const stderr = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  onTestFinished(() => void vi.restoreAllMocks());
  const { access } = cluster.connect().admin;
  const ann = cluster.connect({ token: await access.createToken('ann', { roles: ['admin'] }) });
  for (const name of ['web', 'old']) {
    const token = await access.createToken(name, { roles: ['service'] });
    const server = cluster.connect({ token });
    for (let port = 1; port <= (name === 'web' ? 3 : 1); port++)
      await server.register('web', { address: '10.0.0.1', port }, { id: `${name}-${port}` });
  }
  const anonymousClient = cluster.connect();
  await anonymousClient.register('db', { address: '10.0.0.1', port: 1 });
  await expect(runMode(ann, 'enforce', { allowUnauthenticatedPeers: true })).rejects.toMatchObject({
    message: mentioning('db', '--force'),
  });
  expect((await ann.instances('db')).instances).toHaveLength(1);
  // The change was rejected, so the message says "would" and no instance was deregistered.
  expect(stderr.mock.calls.join('')).toMatchInlineSnapshot(`
    "db: 1 of 1 instances would be deregistered
    "
  `);
  await runMode(ann, 'enforce', { force: true, allowUnauthenticatedPeers: true });
  await expect.poll(async () => (await ann.instances('db')).instances.length).toBe(0);
  expect(stderr.mock.calls.join('')).toMatch(
    /db: 1 of 1.*db: 1 of 1.*token ann \(admin\), set by/s,
  );
  stderr.mockClear();
  await revokeToken(ann, 'old', {});
  expect(stderr.mock.calls.join('')).toMatchInlineSnapshot(`
    "web: 1 of 4 instances would be deregistered
    "
  `);
  await expect.poll(async () => (await ann.instances('web')).instances.length).toBe(3);
  await expect(revokeRoles(ann, 'token:web', {})).rejects.toThrowErrorMatchingInlineSnapshot(
    `[RollcallError: CONFIRMATION_REQUIRED: 3 of 3 instances of web would lose permission to register: first grant these servers a role with \`register\`, or accept that they will be deregistered (--force, \`allowDeregistrations\`)]`,
  );
  expect(stdout).toHaveBeenCalled();
});
