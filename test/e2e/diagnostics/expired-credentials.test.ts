/**
 * Tests that a server whose credentials are rejected reports the rejection, and that `rollcall why`
 * does too, so that neither suggests a network fault. Uses a token and a certificate that expire
 * while their server is registered.
 */
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { normalizeOutput } from '../../support/assertions/process-output.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import {
  CertificateDir,
  issueClientCertificate,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/security/credentials.js';
import { Processes } from '../../support/system/processes.js';

const TIMEOUT_MS = 60_000;
const DAY_MS = 86_400_000;
/** Validity of the credentials: long enough for a busy machine to register a server. */
const VALIDITY_MS = 12_000;

const files = new CertificateDir();
const processes = new Processes();
const caFlags = ['--ca', join(files.path, 'ca.crt')];
let cluster: ProcessCluster;
let closeCluster: () => Promise<void>;
let certify: () => Promise<readonly string[]>;

beforeAll(async () => {
  const authority = await mintAuthority('demo', 1);
  const member = await issueMemberCertificate(authority, 'r1');
  files.write('ca.crt', authority.cert);
  files.write('r1.crt', member.cert);
  files.write('r1.key', member.key);
  certify = async () => {
    const { cert, key } = await issueClientCertificate(authority, 'web', {
      days: VALIDITY_MS / DAY_MS,
    });
    return ['--cert', files.write('web.crt', cert), '--key', files.write('web.key', key)];
  };
  const flags = ['--cluster', 'demo', '--tls-dir', files.path];
  const onEnd = (close: () => Promise<void>) => (closeCluster = close);
  cluster = await ProcessCluster.start({ members: 1, flags, onEnd });
  processes.endpoints = cluster.endpoints;
  // A service's only instance would stay listed as a suspect.
  const other = 'register web --id other --static --address 10.0.0.1 --port 80';
  await processes.run(...caFlags, ...other.split(' '));
}, TIMEOUT_MS);

afterAll(async () => {
  await processes.stopAll();
  await closeCluster();
  files[Symbol.dispose]();
});

async function registerUntilRejected(
  id: string,
  credentials: readonly string[],
  expireCredentials: () => Promise<void>,
) {
  const sessionFlags = ['--port', '9', '--id', id, '--session-timeout', '3s', '--grace', '2s'];
  const server = processes.start(...caFlags, ...credentials, 'register', 'web', ...sessionFlags);
  await server.until(({ lines }) => lines.find((line) => line.startsWith('registered web')));
  await expireCredentials();
  await server.until(
    ({ err }) => (/cannot renew its registration.* expired/.test(err) ? true : undefined),
    30_000,
  );
  await server.until(({ err }) => (err.includes('may have been deregistered') ? true : undefined));
  // Poll generously for the deregistration, because a restarted member resets every session's
  // expiry timer.
  const runWhy = async (...flags: string[]) =>
    (await processes.run(...caFlags, 'why', `web/${id}`, ...flags)).out;
  const isRegistered = async () => JSON.parse(await runWhy('-o', 'json')).registered;
  await expect.poll(isRegistered, { timeout: 20_000 }).toBe(false);
  // Keep only the last two lines of the `rollcall why` output: the authentication error and the
  // hint.
  const why = (await runWhy()).trimEnd().split('\n').slice(-2).join('\n');
  return { stderr: server.err, why: normalizeOutput(why) };
}

test(
  '`rollcall register` and `rollcall why` report an expired token as the reason for a lost registration',
  async () => {
    const createTokenArgs = [
      'access',
      'token',
      'create',
      'brief',
      '--role',
      'service',
      '--ttl',
      `${VALIDITY_MS}ms`,
    ];
    const { out } = await processes.run(...caFlags, ...createTokenArgs);
    const credentialFlags = ['--token-file', files.write('token', out)];
    const { stderr, why } = await registerUntilRejected(
      'token',
      credentialFlags,
      async () => undefined,
    );
    expect(stderr).toMatch(/web\/token\b.*\bbrief\b/);
    const [rejection, ...hintLines] = why.split('\n');
    expect(rejection).toMatch(/UNAUTHENTICATED.*\bbrief\b/);
    expect(hintLines.join('\n')).toMatchInlineSnapshot(
      `"Hint: rotate the token with \`rollcall access token create NAME --replace\`, and give the new one to the server at 127.0.0.1:9; \`rollcall access list\` shows which tokens have expired."`,
    );
  },
  TIMEOUT_MS,
);

test(
  '`rollcall register` and `rollcall why` report an expired client certificate when a reconnect fails',
  async () => {
    const credentialFlags = await certify();
    const issuedAtMs = Date.now();
    const { stderr, why } = await registerUntilRejected('cert', credentialFlags, async () => {
      await sleep(issuedAtMs + VALIDITY_MS - Date.now());
      await cluster.kill('r1');
      cluster.start('r1');
      await cluster.untilReady('r1');
    });
    expect(stderr).toMatch(/web\/cert\b.*certificate/);
    expect(why.split('\n')[0]).toContain('certificate');
  },
  TIMEOUT_MS,
);
