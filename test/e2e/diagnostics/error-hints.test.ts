/**
 * Tests that each CLI error comes with the hint that matches its cause. Every error cause in the
 * `CAUSES` table is reproduced with real members, certificates and disks. Adding a cause without a
 * reproduction here is a compile error.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { acceptsConnections } from '../../../src/cli/commands/register/arguments.js';
import { CAUSES } from '../../../src/cli/errors.js';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { SmallDisk, tmpfsMissing } from '../../support/fault-injection/small-disk.js';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import {
  CertificateDir,
  type CertKeyPair,
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { AUDIENCE, TestIssuer } from '../../support/security/issuer.js';
import { Processes, type ProcessResult } from '../../support/system/processes.js';

const TIMEOUT_MS = 60_000;
const DAY_MS = 86_400_000;

interface CertificateOptions {
  readonly hosts?: string[];
  readonly validForMs?: number;
}

/** A cluster without TLS and without access enforcement. */
let plaintextCluster: ProcessCluster;
/** A cluster with TLS. */
let tlsCluster: ProcessCluster;
let authority: CertKeyPair;
const cleanups: (() => Promise<void>)[] = [];
const files = new CertificateDir();
const processes = new Processes();

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => void cleanups.push(close);
  authority = await mintAuthority('demo', 1);
  await writeMemberCertificate(files);
  const flags = ['--cluster', 'demo', '--tls-dir', files.path];
  plaintextCluster = await ProcessCluster.start({ members: 1, onEnd });
  tlsCluster = await ProcessCluster.start({ members: 1, flags, onEnd });
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.stopAll();
  for (const close of cleanups) await close();
  files[Symbol.dispose]();
});

const runAgainst = ({ endpoints }: ProcessCluster, ...args: string[]): Promise<ProcessResult> =>
  processes.run('--endpoints', endpoints.join(), ...args);
const runWithCa = (...args: string[]): Promise<ProcessResult> =>
  runAgainst(tlsCluster, '--ca', join(files.path, 'ca.crt'), ...args);

/**
 * Starts a separate member whose certificate has the given hosts and validity, and runs a command
 * against it: immediately, or after the certificate has expired if a validity is given.
 */
async function runAgainstMemberWith({
  hosts,
  validForMs,
}: CertificateOptions): Promise<ProcessResult> {
  using certDir = new CertificateDir();
  const expiresAt = Date.now() + (validForMs ?? 0);
  await writeMemberCertificate(certDir, { hosts, days: (validForMs ?? DAY_MS) / DAY_MS });
  const flags = ['--cluster', 'demo', '--tls-dir', certDir.path];
  const cluster = await ProcessCluster.create({ members: 1, flags });
  cluster.start('r1');
  await untilListening(cluster.endpoints[0]!);
  await sleep(expiresAt - Date.now());
  return await runAgainst(cluster, '--ca', join(certDir.path, 'ca.crt'), 'services');
}

async function writeMemberCertificate(
  certDir: CertificateDir,
  options?: Parameters<typeof issueMemberCertificate>[2],
) {
  const { cert, key } = await issueMemberCertificate(authority, 'r1', options);
  certDir.write('ca.crt', authority.cert);
  certDir.write('r1.crt', cert);
  certDir.write('r1.key', key);
}

async function untilListening(endpoint: string): Promise<void> {
  const [host, port] = endpoint.split(':');
  await expect
    .poll(() => acceptsConnections(host!, Number(port)), { timeout: TIMEOUT_MS })
    .toBe(true);
}

/** Writes a token that expires after 1 ms, before it can be used, and returns the file's path. */
async function writeExpiredToken(): Promise<string> {
  await using client = connect(plaintextCluster.endpoints);
  const options = { roles: ['caller'], ttlMs: 1 };
  return files.write('token', await client.admin.access.createToken('old', options));
}

async function runWithExpiredCertificate(): Promise<ProcessResult> {
  const { cert, key } = await issueClientCertificate(authority, 'web', { days: -0.1 });
  const certFlags = ['--cert', files.write('web.crt', cert), '--key', files.write('web.key', key)];
  return runWithCa(...certFlags, 'services');
}

async function runWithOtherCa(): Promise<ProcessResult> {
  const otherCaFile = files.write('other.crt', (await mintAuthority('demo', 1)).cert);
  return runAgainst(tlsCluster, '--ca', otherCaFile, 'services');
}

/** Runs a command without a token while access rules are enforced. */
async function runWithoutToken(): Promise<ProcessResult> {
  const tokenResult = await runWithCa('access', 'token', 'create', 'ann', '--role', 'admin');
  const adminFlags = ['--token-file', files.write('ann', tokenResult.out)];
  expect(await runWithCa(...adminFlags, 'access', 'mode', 'enforce')).toMatchObject({ code: 0 });
  const result = await runWithCa('tree', 'get', '/');
  await runWithCa(...adminFlags, 'access', 'mode', 'open');
  return result;
}

async function saveBackupOnDisk(prepare: (disk: SmallDisk) => void): Promise<ProcessResult> {
  const disk = SmallDisk.mount('tmpfs', 1 << 20);
  prepare(disk);
  return runAgainst(plaintextCluster, 'backup', 'save', join(disk.path, 'cluster.backup'));
}

async function runWithStoppedIssuer(): Promise<ProcessResult> {
  const issuer = await TestIssuer.start();
  await issuer.stop();
  await using client = connect(plaintextCluster.endpoints);
  await client.admin.access.setIssuer('stopped', { issuer: issuer.url, audience: AUDIENCE });
  const file = join(plaintextCluster.dir, 'jwt');
  writeFileSync(file, await issuer.sign());
  return runAgainst(plaintextCluster, '--token-file', file, 'services');
}

const REPRODUCTIONS: Readonly<Record<keyof typeof CAUSES, () => Promise<ProcessResult>>> = {
  unknownRule: () => runAgainst(plaintextCluster, 'access', 'token', 'remove', 'nobody'),
  unknownNamespace: () =>
    runAgainst(plaintextCluster, 'namespaces', 'remove', 'nowhere', '--reason', 'test'),
  existingNamespace: async () => {
    await runAgainst(plaintextCluster, 'namespaces', 'create', 'twice');
    return runAgainst(plaintextCluster, 'namespaces', 'create', 'twice');
  },
  unknownToken: () => runAgainst(plaintextCluster, 'access', 'grant', 'token:nobody', 'caller'),
  noCredentials: runWithoutToken,
  blockedId: async () => {
    const args = ['register', 'web', '--id', 'off', '--port', '80', '--static'];
    await runAgainst(plaintextCluster, ...args);
    await runAgainst(
      plaintextCluster,
      'deregister',
      'web/off',
      '--for',
      'forever',
      '--reason',
      'test',
    );
    return runAgainst(plaintextCluster, ...args);
  },
  tlsRequired: () => runAgainst(tlsCluster, 'services'),
  plaintextToken: async () => {
    const token = files.write('token', 'rct_web.secret');
    // The wildcard address does not count as loopback, but it would reach only this test's member.
    const endpoint = plaintextCluster.endpoints[0]!.replace('127.0.0.1', '0.0.0.0');
    return processes.run('--endpoints', endpoint, '--token-file', token, 'services');
  },
  issuerUnreachable: runWithStoppedIssuer,
  tokenExpired: async () =>
    runAgainst(plaintextCluster, '--token-file', await writeExpiredToken(), 'services'),
  clientCertificateExpired: runWithExpiredCertificate,
  memberCertificateExpired: () => runAgainstMemberWith({ validForMs: 15_000 }),
  hostnameMismatch: () => runAgainstMemberWith({ hosts: ['r1.example'] }),
  unknownCa: runWithOtherCa,
  invalidTlsFiles: () => runAgainst(tlsCluster, '--ca', '/nowhere/ca.crt', 'services'),
  readOnlyDisk: () => saveBackupOnDisk((disk) => disk.remount('ro')),
  fullDisk: () => saveBackupOnDisk((disk) => disk.fill()),
  missingFile: () => runAgainst(plaintextCluster, 'backup', 'save', '/nowhere/cluster.backup'),
  // Not even root may create files in /sys.
  permissionDenied: () => runAgainst(plaintextCluster, 'backup', 'save', '/sys/cluster.backup'),
};
const CAUSES_NEEDING_TMPFS: readonly string[] = ['readOnlyDisk', 'fullDisk'];

test.for(Object.keys(REPRODUCTIONS) as (keyof typeof CAUSES)[])(
  'the CLI prints the matching hint for error cause %s',
  { timeout: TIMEOUT_MS },
  async (name, context) => {
    skipIfMissing(context, CAUSES_NEEDING_TMPFS.includes(name) ? tmpfsMissing : undefined);
    const { code, err } = await REPRODUCTIONS[name]();
    expect(err).toContain(`: ${CAUSES[name].hint}\n`);
    expect(code).toBeGreaterThan(0);
  },
);

test(
  'serve on a read-only disk prints the read-only hint, not the file permission hint',
  async (context) => {
    skipIfMissing(context, tmpfsMissing);
    const disk = SmallDisk.mount('tmpfs', 1 << 20);
    disk.remount('ro');
    const data = join(disk.path, 'data');
    const [port] = await freePorts(1);
    const initialMembers = `r1=127.0.0.1:${port}`;
    const serve = [
      'serve',
      '--name',
      'r1',
      '--data-dir',
      data,
      '--initial-members',
      initialMembers,
    ];
    const { err } = await processes.run(...serve);
    expect(err).toContain(CAUSES.readOnlyDisk.hint);
    expect(err).not.toContain(CAUSES.permissionDenied.hint);
    expect(normalizeOutput(err, { disk: disk.path })).toMatchInlineSnapshot(`
      "error: <disk> is on a read-only file system
        hint: that file system is read-only: it was mounted that way, or remounted after a disk error (see \`dmesg\`)"
    `);
  },
  TIMEOUT_MS,
);
