/**
 * Tests the exit codes of `rollcall lock`. Exit code 1 means only "the lock is held elsewhere", so
 * a script such as a cron job on every machine can ignore that code without hiding other failures.
 */
import { expect, it, onTestFinished } from 'vitest';
import {
  findDeniedIdentity,
  LockHeldError,
  rejectNumericLockName,
  toLockFailure,
} from '../../../../src/cli/commands/lock.js';
import { CAUSES, describeFailure, Exit } from '../../../../src/cli/errors.js';
import type { Client } from '../../../../src/client/index.js';
import { ERROR_CODES, RollcallError } from '../../../../src/common/model/errors.js';
import { errorWith, mentioning } from '../../../support/assertions/errors.js';
import { startTestCluster } from '../../../support/clusters/in-process.js';

const PATH = '/locks/nightly';
const describeLockFailure = (error: unknown) =>
  describeFailure(toLockFailure(error, PATH), 'r1:8655');

/** Returns what the lock command reports when the cluster denies `client` the lock. */
async function describeDenial(client: Client, path: string) {
  const error = await client
    .lock(path)
    .acquire()
    .catch((reason: unknown) => reason);
  expect(error).toEqual(errorWith('DENIED'));
  return describeFailure(
    toLockFailure(error, path, await findDeniedIdentity(client, error, path)),
    '',
  );
}

it('rollcall lock exits with 1, or the configured conflict code, when the lock is held elsewhere', () => {
  expect(describeLockFailure(new LockHeldError(1, 'held')).exitCode).toBe(1);
  expect(describeLockFailure(new LockHeldError(99, 'held')).exitCode).toBe(99);
});

it.each(ERROR_CODES)('rollcall lock exits with a code above 1 for the error %s', (code) => {
  expect(describeLockFailure(new RollcallError(code, 'because')).exitCode).toBeGreaterThan(1);
});

it.each([new Exit(1, 'no namespace'), new TypeError('a bug')])(
  'rollcall lock exits with 125 for the unrelated error %s',
  (error) => {
    expect(describeLockFailure(error)).toMatchObject({
      exitCode: 125,
      message: expect.stringMatching(/no|bug/),
    });
  },
);

it('rollcall lock exits with 3 without a quorum, and names the endpoints that are unreachable', () => {
  expect(describeLockFailure(new RollcallError('NO_QUORUM', 'x')).exitCode).toBe(3);
  expect(describeLockFailure(new RollcallError('UNAVAILABLE', 'x')).message).toContain('r1:8655');
});

it("a denied lock suggests grants for the lock's path, not for its generated sequential node", async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const { access } = cluster.connect().admin;
  const admin = cluster.connect({ token: await access.createToken('ann', { roles: ['admin'] }) });
  const web = cluster.connect({ token: await access.createToken('web', { roles: ['caller'] }) });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  expect(await describeDenial(web, PATH)).toEqual({
    exitCode: 125,
    message: mentioning('token:web', PATH),
    hint: mentioning(
      "rollcall access role set locker:locks 'read /locks' 'write /locks'",
      'grant token:web locker:locks --add',
    ),
  });
  expect((await describeDenial(web, PATH)).message).not.toContain('lock-');
  expect((await describeDenial(web, '/own/place')).hint).toContain(
    "locker:own:place 'read /own/place' 'write /own/place'",
  );
  expect(await describeDenial(cluster.connect(), PATH)).toEqual({
    exitCode: 125,
    message: mentioning('ip:127.0.0.1', PATH),
    hint: CAUSES.noCredentials.hint,
  });
});

it('a lock denied by an ACL keeps the original error and suggests no role', async () => {
  await using cluster = await startTestCluster({ members: 1 });
  const client = cluster.connect();
  await client.create('/private', '', { acl: [{ scheme: 'world', id: 'anyone', permissions: 1 }] });
  expect(await describeDenial(client, '/private')).toEqual({
    exitCode: 125,
    message: mentioning('DENIED', '/private'),
    hint: expect.not.stringContaining('locker'),
  });
});

it('an invalid argument exits with 2 and the --help hint', async () => {
  const cluster = await startTestCluster({ members: 1 });
  onTestFinished(() => cluster.close());
  const client = cluster.connect();
  const invalid = await client
    .lock(PATH)
    .acquire({ timeoutMs: -1 })
    .catch((error) => error);
  expect(describeLockFailure(invalid)).toMatchObject({ exitCode: 2, hint: mentioning('--help') });
});

it('rollcall lock -n 3 is rejected with an explanation, because -n does not set a limit', () => {
  const check = (path: string, nonblock?: true) => () =>
    rejectNumericLockName({ path, flags: { conflictExitCode: 1, ...(nonblock && { nonblock }) } });
  expect(check('/locks/3', true)).toThrowErrorMatchingInlineSnapshot(
    `[Exit: -n 3: -n takes no value and means "fail immediately if the lock is held"]`,
  );
  for (const name of ['/locks/render', '/shards/3']) expect(check(name, true)).not.toThrow();
  expect(check('/locks/3')).not.toThrow();
});
