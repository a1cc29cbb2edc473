/** Tests that a long-running command names a revoked token, and goes on once it has a valid one. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { commandDepsStorage, getCommandDeps } from '../../../src/cli/command-deps.js';
import { watchService } from '../../../src/cli/commands/watch/service-updates.js';
import { createProgram } from '../../../src/cli/program.js';
import { connect } from '../../support/client/connect.js';
import { NOOP_LOGGER } from '../../support/protocols/grpc/harness.js';
import { FORCE, startRevocationCluster } from '../../support/revocation/cluster.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';

const POLL = { timeout: WAIT_TIMEOUT_MS };

test('`tree watch` prints why the cluster refuses it', async () => {
  const { access, enforce, listeners, time } = await startRevocationCluster();
  const file = join(temporaryDirectory(), 'token');
  writeFileSync(file, await access.createToken('shop', { roles: ['app'] }));
  await enforce();
  vi.stubEnv('ROLLCALL_TOKEN_FILE', file);
  onTestFinished(() => void vi.unstubAllEnvs());
  let printed = '';
  const write = (_, text: string) => {
    printed += text;
  };
  const controller = new AbortController();
  const deps = getCommandDeps();
  const open = (endpoints, options) =>
    deps.connect(endpoints, { ...options, signal: controller.signal });
  const args = ['tree', 'watch', '/', '--endpoints', listeners.grpc];
  const done = commandDepsStorage.run({ ...deps, write, connect: open }, async () =>
    (await createProgram(args)).parseAsync(args, { from: 'user' }),
  );
  onTestFinished(async () => {
    controller.abort();
    await done.catch(() => undefined);
  });
  await expect.poll(() => printed, POLL).not.toBe('');
  await access.remove('token', 'shop', FORCE);
  await expect.poll(() => time.advance(100).then(() => printed), POLL).toContain('UNAUTHENTICATED');
});

test('the updates of `render` and `watch --exec` outlast a revoked token', async () => {
  const { admin, access, enforce, listeners, time } = await startRevocationCluster();
  let token = await access.createToken('first', { roles: ['app'] });
  await enforce();
  const register = (id: string) =>
    admin.register('web', { address: '10.0.0.1', port: 80 }, { id, static: true });
  await register('a');
  await using client = connect(listeners.grpc, { token: () => token, logger: NOOP_LOGGER });
  const updates = watchService(client, 'web', new AbortController().signal);
  await updates.next();
  const next = updates.next();
  const readState = () => time.advance(100).then(() => client.describe().discoveries[0]?.state);
  await access.remove('token', 'first', FORCE);
  await expect.poll(readState, POLL).toBe('STALE');
  token = await access.createToken('second', { roles: ['app'] });
  await register('b');
  expect((await next).value?.instances.length).toBe(2);
  await updates.return();
});
