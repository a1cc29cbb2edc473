/**
 * Tests TLS certificate reloading: replaced files are loaded once they form a complete set, and
 * invalid files only log an error.
 */
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { CREDENTIALS_POLL_INTERVAL_MS } from '../../../../src/common/security/limits.js';
import { CredentialReloader } from '../../../../src/common/security/tls/certificate-reloader.js';
import type {
  CredentialFiles,
  Credentials,
} from '../../../../src/common/security/tls/credentials.js';
import { mentioning } from '../../../support/assertions/errors.js';
import { createAuthority } from '../../../support/security/certificates.js';
import {
  CertificateDir,
  type CertKeyPair,
  issueMemberCertificate,
  mintAuthority,
} from '../../../support/security/credentials.js';

const member = { cluster: 'demo', member: 'r1' };
const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
let ca: CertKeyPair;
let first: CertKeyPair;
let second: CertKeyPair;
let certDir: CertificateDir;
let files: CredentialFiles;
let reloader: CredentialReloader;
let reloads: Credentials[];

beforeAll(async () => {
  ca = await mintAuthority('demo', 10);
  [first, second] = [
    await issueMemberCertificate(ca, 'r1'),
    await issueMemberCertificate(ca, 'r1'),
  ];
});
beforeEach(async () => {
  vi.clearAllMocks();
  certDir = new CertificateDir();
  files = certDir.files(first, ca.cert);
  await openReloader();
});
afterEach(() => {
  vi.useRealTimers();
  reloader.close();
  certDir[Symbol.dispose]();
});

async function openReloader(): Promise<void> {
  reloader = await CredentialReloader.open(files, { member, log });
  reloads = [];
  reloader.onChange((credentials) => reloads.push(credentials));
}

it('new certificate files are reloaded automatically, with one notification', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  reloader.close();
  await openReloader();
  certDir.files(second, ca.cert);
  const change = new Promise((resolve) => reloader.onChange(resolve));
  vi.advanceTimersByTime(CREDENTIALS_POLL_INTERVAL_MS);
  await change;
  await reloader.reload();
  expect(reloads.map(({ cert }) => cert)).toEqual([second.cert]);
  expect(reloader.current.cert).toBe(second.cert);
});

it('a half-finished renewal keeps the old credentials and logs one error until it completes', async () => {
  writeFileSync(files.cert, second.cert);
  await reloader.reload();
  await reloader.reload();
  expect(reloader.reloadError).toEqual(mentioning(files.key, files.cert));
  expect(reloader.current.cert).toBe(first.cert);
  expect(log.error).toHaveBeenCalledTimes(1);
  writeFileSync(files.key, second.key);
  await reloader.reload();
  expect(reloader.reloadError).toBeUndefined();
  expect(reloads).toHaveLength(1);
});

it('the reloader keeps its CAs if the new file has only the intermediate CA', async () => {
  const root = createAuthority('root');
  const intermediate = root.createIntermediate('issuing');
  const { certificate, key } = intermediate.issue('r1');
  reloader.close();
  certDir.files({ cert: certificate + intermediate.certificate, key }, root.certificate);
  reloader = await CredentialReloader.open(files, { log });
  const { ca: trustedCas } = reloader.current;
  writeFileSync(files.ca, intermediate.certificate);
  await reloader.reload();
  expect(reloader.reloadError).toEqual(mentioning(files.ca, 'CN=issuing'));
  expect(reloader.current.ca).toBe(trustedCas);
});

it('restoring the old certificate files clears the reload error', async () => {
  renameSync(files.ca, `${files.ca}.old`);
  await reloader.reload();
  expect(reloader.reloadError).toContain(files.ca);
  renameSync(`${files.ca}.old`, files.ca);
  await reloader.reload();
  expect(reloader.reloadError).toBeUndefined();
  expect(reloads).toEqual([]);
});

it('the reloader rejects the certificate of another member', async () => {
  certDir.files(await issueMemberCertificate(ca, 'r2'), ca.cert);
  await reloader.reload();
  expect(reloader.reloadError).toContain('rollcall://demo/member/r1');
  expect(reloader.current.cert).toBe(first.cert);
});

it('the reloader follows symlinks that Kubernetes switches to a new directory', async () => {
  const { path } = certDir;
  for (const [name, pair] of Object.entries({ old: first, new: second })) {
    mkdirSync(join(path, name));
    certDir.write(`${name}/tls.crt`, pair.cert);
    certDir.write(`${name}/tls.key`, pair.key);
  }
  symlinkSync('old', join(path, '..data'));
  for (const name of ['tls.crt', 'tls.key']) symlinkSync(`..data/${name}`, join(path, name));
  reloader.close();
  files = { cert: join(path, 'tls.crt'), key: join(path, 'tls.key'), ca: files.ca };
  await openReloader();
  symlinkSync('new', join(path, '..tmp'));
  renameSync(join(path, '..tmp'), join(path, '..data'));
  await reloader.reload();
  expect(reloader.current.cert).toBe(second.cert);
});

it('the reloader warns once a day about a certificate that is about to expire', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  const { expiresAt } = reloader.current;
  const countWarningsAt = async (now: number) => {
    vi.setSystemTime(now);
    await reloader.reload();
    return log.warn.mock.calls.length;
  };
  expect(await countWarningsAt(expiresAt - 4 * 3_600_000)).toBe(0);
  expect(await countWarningsAt(expiresAt - 2 * 3_600_000)).toBe(1);
  expect(await countWarningsAt(expiresAt + 3_600_000)).toBe(1);
  expect(await countWarningsAt(expiresAt + 23 * 3_600_000)).toBe(2);
  expect(reloader.reloadError).toBeUndefined();
});

it('a closed reloader neither loads new files nor notifies listeners', async () => {
  certDir.files(second, ca.cert);
  const pendingCheck = reloader.reload();
  reloader.close();
  await pendingCheck;
  expect(reloads).toEqual([]);
  expect(reloader.current.cert).toBe(first.cert);
});

it('the reloader fails to open when the initial files are invalid', async () => {
  certDir.write('own.key', second.key);
  await expect(CredentialReloader.open(files, { member, log })).rejects.toThrow('INVALID_ARGUMENT');
});
