/**
 * Tests that each CLI error comes with the hint that matches its cause. Every entry of `CAUSES` is
 * reproduced with real members, certificates and disks, and the command must print that entry's
 * hint. A cause without a reproduction does not compile.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { acceptsConnections } from '../../../src/cli/commands/register/request.js';
import { CAUSES } from '../../../src/cli/errors.js';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import {
  CertificateDir,
  type CertKeyPair,
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/credentials.js';
import { skipIfMissing } from '../../support/needs.js';
import { freePorts } from '../../support/ports.js';
import { normalizeOutput } from '../../support/process-output.js';
import { Processes, type ProcessResult } from '../../support/processes.js';
import { SmallDisk, tmpfsMissing } from '../../support/small-disk.js';

const TIMEOUT_MS = 60_000;
const DAY_MS = 86_400_000;

interface Certified {
  readonly hosts?: string[];
  readonly goodForMs?: number;
}

/** A cluster without TLS and without access enforcement. */
let plain: TestCluster;
/** A cluster with TLS. */
let secure: TestCluster;
let authority: CertKeyPair;
const closing: (() => Promise<void>)[] = [];
const files = new CertificateDir();
const processes = new Processes();

beforeAll(async () => {
  const onEnd = (close: () => Promise<void>) => void closing.push(close);
  authority = await mintAuthority('demo', 1);
  await certify(files);
  const flags = ['--cluster', 'demo', '--tls-dir', files.path];
  plain = await TestCluster.start({ members: 1, onEnd });
  secure = await TestCluster.start({ members: 1, flags, onEnd });
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.stopAll();
  for (const close of closing) await close();
  files[Symbol.dispose]();
});

const at = ({ endpoints }: TestCluster, ...line: string[]): Promise<ProcessResult> =>
  processes.run('--endpoints', endpoints.join(), ...line);
const trusting = (...line: string[]): Promise<ProcessResult> =>
  at(secure, '--ca', join(files.path, 'ca.crt'), ...line);

/**
 * Starts a separate member whose certificate has the given hosts and validity, and runs a command
 * against it: immediately, or after the certificate has expired if a validity is given.
 */
async function askMemberWith({ hosts, goodForMs }: Certified): Promise<ProcessResult> {
  using folder = new CertificateDir();
  const expiresAt = Date.now() + (goodForMs ?? 0);
  await certify(folder, { hosts, days: (goodForMs ?? DAY_MS) / DAY_MS });
  const flags = ['--cluster', 'demo', '--tls-dir', folder.path];
  const cluster = await TestCluster.create({ members: 1, flags });
  cluster.start('r1');
  await untilListening(cluster.endpoints[0]!);
  await sleep(expiresAt - Date.now());
  return await at(cluster, '--ca', join(folder.path, 'ca.crt'), 'services');
}

async function certify(
  folder: CertificateDir,
  terms?: Parameters<typeof issueMemberCertificate>[2],
) {
  const { cert, key } = await issueMemberCertificate(authority, 'r1', terms);
  folder.write('ca.crt', authority.cert);
  folder.write('r1.crt', cert);
  folder.write('r1.key', key);
}

async function untilListening(endpoint: string): Promise<void> {
  const [host, port] = endpoint.split(':');
  await expect
    .poll(() => acceptsConnections(host!, Number(port)), { timeout: TIMEOUT_MS })
    .toBe(true);
}

/** Writes a token that expires after 1 ms, before it can be used, and returns the file's path. */
async function endedToken(): Promise<string> {
  await using client = connect(plain.endpoints);
  const terms = { roles: ['caller'], ttlMs: 1 };
  return files.write('token', await client.admin.access.createToken('old', terms));
}

async function withEndedCertificate(): Promise<ProcessResult> {
  const { cert, key } = await issueClientCertificate(authority, 'web', { days: -0.1 });
  const own = ['--cert', files.write('web.crt', cert), '--key', files.write('web.key', key)];
  return trusting(...own, 'services');
}

async function withOtherCa(): Promise<ProcessResult> {
  const other = files.write('other.crt', (await mintAuthority('demo', 1)).cert);
  return at(secure, '--ca', other, 'services');
}

/** Runs a command without a token while access rules are enforced. */
async function withoutToken(): Promise<ProcessResult> {
  const made = await trusting('access', 'token', 'create', 'ann', '--role', 'admin');
  const ann = ['--token-file', files.write('ann', made.out)];
  expect(await trusting(...ann, 'access', 'mode', 'enforce')).toMatchObject({ code: 0 });
  const told = await trusting('tree', 'get', '/');
  await trusting(...ann, 'access', 'mode', 'open');
  return told;
}

async function saveOn(prepare: (disk: SmallDisk) => void): Promise<ProcessResult> {
  const disk = SmallDisk.mount('tmpfs', 1 << 20);
  prepare(disk);
  return at(plain, 'backup', 'save', join(disk.path, 'roll.backup'));
}

const MADE: Readonly<Record<keyof typeof CAUSES, () => Promise<ProcessResult>>> = {
  unknownRule: () => at(plain, 'access', 'token', 'revoke', 'nobody'),
  unknownNamespace: () => at(plain, 'namespace', 'remove', 'nowhere', '--reason', 'test'),
  existingNamespace: async () => {
    await at(plain, 'namespace', 'create', 'twice');
    return at(plain, 'namespace', 'create', 'twice');
  },
  unknownToken: () => at(plain, 'access', 'grant', 'token:nobody', 'caller'),
  showedNothing: withoutToken,
  takenOff: async () => {
    const line = ['register', 'web', '--id', 'off', '--port', '80', '--static'];
    await at(plain, ...line);
    await at(plain, 'deregister', 'web/off', '--for', 'forever', '--reason', 'test');
    return at(plain, ...line);
  },
  withoutTls: () => at(secure, 'services'),
  tokenInClear: async () => {
    const token = files.write('token', 'rct_web.secret');
    return processes.run('--endpoints', '192.0.2.1:8655', '--token-file', token, 'services');
  },
  tokenEnded: async () => at(plain, '--token-file', await endedToken(), 'services'),
  clientCertificateEnded: withEndedCertificate,
  memberCertificateEnded: () => askMemberWith({ goodForMs: 15_000 }),
  otherHost: () => askMemberWith({ hosts: ['r1.example'] }),
  otherCa: withOtherCa,
  unusableFiles: () => at(secure, '--ca', '/nowhere/ca.crt', 'services'),
  readOnlyDisk: () => saveOn((disk) => disk.remount('ro')),
  fullDisk: () => saveOn((disk) => disk.fill()),
  missingFile: () => at(plain, 'backup', 'save', '/nowhere/roll.backup'),
  // Not even root may create files in /sys.
  noRight: () => at(plain, 'backup', 'save', '/sys/roll.backup'),
};
const ON_A_DISK: readonly string[] = ['readOnlyDisk', 'fullDisk'];

test.for(Object.keys(MADE) as (keyof typeof CAUSES)[])(
  'the CLI prints the matching hint for error cause %s',
  { timeout: TIMEOUT_MS },
  async (name, context) => {
    skipIfMissing(context, ON_A_DISK.includes(name) ? tmpfsMissing : undefined);
    const { code, err } = await MADE[name]();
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
    const founders = `r1=127.0.0.1:${port}`;
    const serve = ['serve', '--name', 'r1', '--data-dir', data, '--initial-members', founders];
    const { err } = await processes.run(...serve);
    expect(err).toContain(CAUSES.readOnlyDisk.hint);
    expect(err).not.toContain(CAUSES.noRight.hint);
    expect(normalizeOutput(err, { disk: disk.path })).toMatchInlineSnapshot(`
      "error: <disk> is on a read-only disk
        hint: that file system is read-only: it was mounted so, or the system made it so after a fault of the disk (see \`dmesg\`)"
    `);
  },
  TIMEOUT_MS,
);
