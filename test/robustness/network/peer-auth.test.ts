/**
 * Tests that members with peer authentication bootstrap a cluster and replace a lost disk as usual,
 * and that unauthenticated peers cannot join. Uses real processes with certificates and a join
 * secret, and a joining member with the wrong secret.
 */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import {
  CertificateDir,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { Process } from '../../support/system/processes.js';

/** Starts a member that must not be admitted, and resolves once its log matches `reason`. */
async function expectJoinRejected(
  cluster: ProcessCluster,
  env: NodeJS.ProcessEnv,
  reason: RegExp,
): Promise<void> {
  const [client, peer, http] = await freePorts(3);
  const ports = ['--client-port', `${client}`, '--peer-port', `${peer}`, '--http-port', `${http}`];
  const joinAddress = `127.0.0.1:${cluster.member('r1').peerPort}`;
  const data = join(cluster.dir, `unauthenticated-${peer}`);
  const args = ['serve', '--name', 'r4', '--data-dir', data, '--join', joinAddress, ...ports];
  const joiningMember = new Process(args, { ...process.env, ...env });
  onTestFinished(async () => {
    joiningMember.kill('SIGKILL');
    await joiningMember.ended;
  });
  await joiningMember.until(({ err }) => (reason.test(err) ? true : undefined), 40_000);
}

/**
 * Creates the members' credentials. Returns their environment, and the same environment with a
 * different join secret.
 */
async function createCredentials(): Promise<{
  readonly validEnv: NodeJS.ProcessEnv;
  readonly wrongSecretEnv: NodeJS.ProcessEnv;
  /** Path of the members' CA certificate, for their clients. */
  readonly ca: string;
}> {
  const certDir = new CertificateDir();
  onTestFinished(() => certDir[Symbol.dispose]());
  const authority = await mintAuthority('rollcall', 1);
  const memberCertificate = await issueMemberCertificate(authority, 'any', { cluster: 'rollcall' });
  const { cert, key, ca } = certDir.files(memberCertificate, authority.cert);
  const tls = { ROLLCALL_TLS_CERT: cert, ROLLCALL_TLS_KEY: key, ROLLCALL_TLS_CA: ca };
  const envWithSecret = (name: string) => ({
    ...tls,
    ROLLCALL_JOIN_SECRET_FILE: certDir.write(name, `${name}-${'x'.repeat(32)}\n`),
  });
  return { validEnv: envWithSecret('right'), wrongSecretEnv: envWithSecret('wrong'), ca };
}

const WRONG_SECRET = /\br4\b.*\br1\b.*--join-secret-file/;

test('G1: members with certificates and a join secret replace a lost disk and reject a member with the wrong secret', async () => {
  const { validEnv, wrongSecretEnv, ca } = await createCredentials();
  const cluster = await ProcessCluster.start({ launch: { env: validEnv } });
  const client = connect(cluster.endpoints, { tls: { ca } });
  onTestFinished(() => client.close());
  await client.put('/kept', 'yes');
  await cluster.kill('r2');
  cluster.rejoinWithEmptyDisk('r2');
  await Promise.all([
    cluster.untilReady('r2', 30_000),
    expectJoinRejected(cluster, wrongSecretEnv, WRONG_SECRET),
  ]);
  const members = await client.members();
  expect(members.map(({ name }) => name).sort()).toEqual(['r1', 'r2', 'r3']);
  expect(cluster.member('r1').log).toMatch(WRONG_SECRET);
});
