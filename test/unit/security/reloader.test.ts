/**
 * Tests TLS certificate reloading: replaced files are loaded once they form a complete set, and
 * invalid files only log an error.
 */
import { mkdirSync, renameSync, symlinkSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { CREDENTIALS_POLL_INTERVAL_MS } from '../../../src/model/limits.js';
import type { CredentialFiles, Credentials } from '../../../src/security/tls/credentials.js';
import { CredentialReloader } from '../../../src/security/tls/reloader.js';
import {
  CertificateDir,
  type CertKeyPair,
  issueMemberCertificate,
  mintAuthority,
} from '../../support/credentials.js';
import { mentioning } from '../../support/errors.js';

const member = { cluster: 'demo', member: 'r1' };
const log = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
let ca: CertKeyPair;
let first: CertKeyPair;
let second: CertKeyPair;
let folder: CertificateDir;
let files: CredentialFiles;
let watched: CredentialReloader;
let told: Credentials[];

beforeAll(async () => {
  ca = await mintAuthority('demo', 10);
  [first, second] = [
    await issueMemberCertificate(ca, 'r1'),
    await issueMemberCertificate(ca, 'r1'),
  ];
});
beforeEach(async () => {
  vi.clearAllMocks();
  folder = new CertificateDir();
  files = folder.files(first, ca.cert);
  await open();
});
afterEach(() => {
  vi.useRealTimers();
  watched.close();
  folder[Symbol.dispose]();
});

async function open(): Promise<void> {
  watched = await CredentialReloader.open(files, { member, log });
  told = [];
  watched.onChange((credentials) => told.push(credentials));
}

it('new certificate files are reloaded automatically, with one notification', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  watched.close();
  await open();
  folder.files(second, ca.cert);
  const change = new Promise((resolve) => watched.onChange(resolve));
  vi.advanceTimersByTime(CREDENTIALS_POLL_INTERVAL_MS);
  await change;
  await watched.reload();
  expect(told.map(({ cert }) => cert)).toEqual([second.cert]);
  expect(watched.current.cert).toBe(second.cert);
});

it('a half-finished renewal keeps the old credentials and logs one error until it completes', async () => {
  writeFileSync(files.cert, second.cert);
  await watched.reload();
  await watched.reload();
  expect(watched.problem).toEqual(mentioning(files.key, files.cert));
  expect(watched.current.cert).toBe(first.cert);
  expect(log.error).toHaveBeenCalledTimes(1);
  writeFileSync(files.key, second.key);
  await watched.reload();
  expect(watched.problem).toBeUndefined();
  expect(told).toHaveLength(1);
});

it('restoring the old certificate files clears the reload error', async () => {
  renameSync(files.ca, `${files.ca}.old`);
  await watched.reload();
  expect(watched.problem).toContain(files.ca);
  renameSync(`${files.ca}.old`, files.ca);
  await watched.reload();
  expect(watched.problem).toBeUndefined();
  expect(told).toEqual([]);
});

it('the reloader rejects the certificate of another member', async () => {
  folder.files(await issueMemberCertificate(ca, 'r2'), ca.cert);
  await watched.reload();
  expect(watched.problem).toContain('rollcall://demo/member/r1');
  expect(watched.current.cert).toBe(first.cert);
});

it('the reloader follows symlinks that Kubernetes switches to a new directory', async () => {
  const { path } = folder;
  for (const [name, pair] of Object.entries({ old: first, new: second })) {
    mkdirSync(join(path, name));
    folder.write(`${name}/tls.crt`, pair.cert);
    folder.write(`${name}/tls.key`, pair.key);
  }
  symlinkSync('old', join(path, '..data'));
  for (const name of ['tls.crt', 'tls.key']) symlinkSync(`..data/${name}`, join(path, name));
  watched.close();
  files = { cert: join(path, 'tls.crt'), key: join(path, 'tls.key'), ca: files.ca };
  await open();
  symlinkSync('new', join(path, '..tmp'));
  renameSync(join(path, '..tmp'), join(path, '..data'));
  await watched.reload();
  expect(watched.current.cert).toBe(second.cert);
});

it('the reloader warns once a day about a certificate that is about to expire', async () => {
  vi.useFakeTimers({ toFake: ['Date'] });
  const { expiresAt } = watched.current;
  const lookAt = async (now: number) => {
    vi.setSystemTime(now);
    await watched.reload();
    return log.warn.mock.calls.length;
  };
  expect(await lookAt(expiresAt - 4 * 3_600_000)).toBe(0);
  expect(await lookAt(expiresAt - 2 * 3_600_000)).toBe(1);
  expect(await lookAt(expiresAt + 3_600_000)).toBe(1);
  expect(await lookAt(expiresAt + 23 * 3_600_000)).toBe(2);
  expect(watched.problem).toBeUndefined();
});

it('a closed reloader neither loads new files nor notifies listeners', async () => {
  folder.files(second, ca.cert);
  const looking = watched.reload();
  watched.close();
  await looking;
  expect(told).toEqual([]);
  expect(watched.current.cert).toBe(first.cert);
});

it('the reloader fails to open when the initial files are invalid', async () => {
  folder.write('own.key', second.key);
  await expect(CredentialReloader.open(files, { member, log })).rejects.toThrow('INVALID_ARGUMENT');
});
