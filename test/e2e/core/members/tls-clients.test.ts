/**
 * Tests the TLS quick start for client certificates exactly as a user types it: create a CA, start
 * a member with a certificate directory, and connect with a client certificate. A client without
 * the right files gets an error that says what is missing.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { normalizeOutput } from '../../../support/assertions/process-output.js';
import { ProcessCluster } from '../../../support/clusters/processes.js';
import { Processes } from '../../../support/system/processes.js';

/** Test timeout, long enough for several CLI commands in sequence. */
const TIMEOUT_MS = 60_000;

const processes = new Processes();
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;
let certDir: string;
let tlsFlags: readonly string[];

beforeAll(async () => {
  certDir = join(mkdtempSync(join(tmpdir(), 'rollcall-certs-')), 'certs');
  await processes.run('cert', 'init', '--dir', certDir);
  await processes.run('cert', 'member', 'r1', '--dir', certDir);
  await processes.run('cert', 'client', 'web', '--dir', certDir);
  cluster = await ProcessCluster.start({
    members: 1,
    flags: ['--tls-dir', certDir],
    onEnd: (close) => (closeCluster = close),
  });
  processes.endpoints = cluster.endpoints;
  const file = (name: string) => join(certDir, name);
  tlsFlags = ['--ca', file('ca.crt'), '--cert', file('web.crt'), '--key', file('web.key')];
});

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
  rmSync(dirname(certDir), { recursive: true });
});

test(
  'the CLI presents its client certificate, and ACLs grant access by that identity',
  async () => {
    expect(await processes.run(...tlsFlags, 'status')).toMatchObject({ code: 0, err: '' });
    await processes.run(...tlsFlags, 'tree', 'create', '/of-web', 'x');
    const aclResult = await processes.run(
      ...tlsFlags,
      'tree',
      'acl',
      '/of-web',
      '--set',
      'cert:web:cdrwa',
    );
    expect(aclResult).toMatchObject({ code: 0, err: '' });
    expect((await processes.run(...tlsFlags, 'tree', 'get', '/of-web')).out).toContain('x');
    const ca = tlsFlags.slice(0, 2);
    expect((await processes.run('tree', 'get', '/of-web', ...ca)).err).toContain('DENIED');
  },
  TIMEOUT_MS,
);

test(
  'a program started by a CLI command inherits the client certificate through ROLLCALL_CERT',
  async () => {
    const child = ['lock', 'job', ...tlsFlags, '--', 'sh', '-c', 'echo "$ROLLCALL_CERT"'];
    expect((await processes.run(...child)).out).toBe(`${tlsFlags[3]}\n`);
  },
  TIMEOUT_MS,
);

test('backup save works over TLS', async () => {
  const saved = await processes.run(...tlsFlags, 'backup', 'save', join(certDir, 'roll.backup'));
  expect(saved).toMatchObject({ code: 0 });
});

test('a plaintext client of a TLS-only member gets UNAUTHENTICATED with a hint to set the CA', async () => {
  const { code, err } = await processes.run('status');
  expect(code).toBe(1);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "error: UNAUTHENTICATED: this member requires TLS: configure the client with the cluster CA, such as ROLLCALL_CA=ca.crt
      hint: specify the CA certificate file with --ca or ROLLCALL_CA"
  `);
});

test("a client that trusts a different CA gets an error saying that the member's CA is untrusted", async () => {
  const otherCaDir = join(certDir, 'other');
  await processes.run('cert', 'init', '--dir', otherCaDir);
  const { code, err } = await processes.run('--ca', join(otherCaDir, 'ca.crt'), 'status');
  expect(code).toBe(3);
  expect(normalizeOutput(err)).toMatchInlineSnapshot(`
    "error: UNAVAILABLE: no member is reachable: 127.0.0.1:<port>: the certificate of this member is signed by an untrusted CA: specify that CA's file; if you already did, the member's chain lacks an intermediate certificate
      hint: specify this cluster's CA with --ca or ROLLCALL_CA, and inspect the certificates with \`rollcall cert show\`"
  `);
});
