/**
 * Tests a server whose token file is renewed in place, as Kubernetes does for service accounts. Its
 * streams close when the old token expires, but its session, its registration and its writes are
 * unaffected.
 */
import { mkdir, mkdtemp, rename, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import type { Client, Session } from '../../../src/client/types.js';
import { connect } from '../../support/client/connect.js';
import { eventually, Harness } from '../../support/protocols/grpc/harness.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';

/** Clock skew, in seconds, that members tolerate when they check token expiry. */
const LEEWAY_S = 30;

let harness: Harness;
let issuer: TestIssuer;
let admin: Client;
let tokenDir: string;

beforeAll(async () => {
  [harness, issuer] = await Promise.all([Harness.start(), TestIssuer.start()]);
  await eventually(() => harness.member.service.clusterVersion >= 7);
  admin = connect(harness.address, { token: (await harness.readDataFile('owner.token')).trim() });
  const { access } = admin.admin;
  await access.setIssuer('k8s', { issuer: issuer.url, audience: AUDIENCE });
  await access.setRoles('cert:ann', ['admin']);
  await access.setRoles('jwt:k8s:system:serviceaccount:prod:*', ['operator']);
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  tokenDir = await mkdtemp(join(tmpdir(), 'rollcall-projected-'));
  process.env.ROLLCALL_TOKEN_FILE = join(tokenDir, 'token');
});

afterAll(async () => {
  delete process.env.ROLLCALL_TOKEN_FILE;
  await admin.close();
  await Promise.all([harness.stop(), issuer.stop(), rm(tokenDir, { recursive: true })]);
});

/**
 * Writes a token the way a Kubernetes projected volume does: `token` resolves through a symlink
 * that is swapped. The token expires `seconds` from now.
 */
async function writeProjectedToken(version: string, seconds: number): Promise<string> {
  const exp = Math.floor(Date.now() / 1000) + seconds - LEEWAY_S;
  const token = await issuer.sign({ sub: 'system:serviceaccount:prod:web', exp });
  await mkdir(join(tokenDir, version));
  await writeFile(join(tokenDir, version, 'token'), token);
  await symlink(version, join(tokenDir, '..next'));
  await rename(join(tokenDir, '..next'), join(tokenDir, '..data'));
  return token;
}

/** Writes repeatedly until `stop` aborts, and returns the number of writes. */
async function writeUntilAborted(
  session: Session,
  path: string,
  stop: AbortSignal,
): Promise<number> {
  let count = 0;
  for (; !stop.aborted; count++) await session.set(path, String(count));
  return count;
}

test('a session and its registration survive token renewal, and no write fails', async () => {
  const firstToken = await writeProjectedToken('1', 7);
  await symlink(join('..data', 'token'), join(tokenDir, 'token'));
  await using client = connect(harness.address);
  const session = await client.session({ graceMs: 250 });
  await writeProjectedToken('2', 3_600);
  const paths = ['/a', '/b', '/c', '/d'];
  for (const path of paths) await session.create(path, '', { kind: 'ephemeral' });
  const spec = { address: '10.0.0.1', port: 80 };
  const registration = await client.register('web', spec, { graceMs: 250 });
  const { revision } = registration;

  const stop = new AbortController();
  const writes = Promise.all(paths.map((path) => writeUntilAborted(session, path, stop.signal)));
  await using expiredTokenClient = connect(harness.address, {
    token: firstToken,
    timeoutMs: 1_000,
  });
  const getErrorCode = () =>
    expiredTokenClient.services().then(
      () => false,
      (error) => error.code,
    );
  await expect.poll(getErrorCode, { timeout: 10_000, interval: 100 }).toBe('UNAUTHENTICATED');
  await sleep(1_000);
  stop.abort();

  for (const count of await writes) expect(count).toBeGreaterThan(0);
  expect(await admin.admin.departures('web')).toEqual([]);
  expect(registration.state).toBe('REGISTERED');
  expect(registration.revision).toBe(revision);
  const sessionInfo = await admin.admin.session(session.id);
  expect(sessionInfo).toMatchObject({ nodes: paths.length, epoch: 2 });
});
