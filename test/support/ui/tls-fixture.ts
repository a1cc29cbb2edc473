/**
 * A web UI fixture as in production: three members that require TLS and enforce access control, a
 * provider for single sign-on, and a browser that trusts the cluster's CA.
 */
import { execFileSync } from 'node:child_process';
import { randomUUID } from 'node:crypto';
import { mkdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import type { BrowserContextOptions, Page } from 'playwright-core';
import { beforeAll, beforeEach, vi } from 'vitest';
import { connect } from '../client/connect.js';
import { ProcessCluster } from '../clusters/processes.js';
import { freePorts } from '../network/ports.js';
import { skipIfMissing } from '../runner/skip-if-missing.js';
import { CertificateDir, issueMemberCertificate, mintAuthority } from '../security/credentials.js';
import { AUDIENCE } from '../security/issuer.js';
import { startOidcProvider } from '../security/oidc-provider.js';
import { hasCommand } from '../system/languages.js';
import { HOST, launchBrowser, missingBrowser, openTab } from './browser.js';
import { START_MS } from './fixture.js';
import { button } from './locators.js';

const missingTool =
  missingBrowser ??
  (hasCommand('certutil') ? undefined : 'certutil is not installed: apt-get install libnss3-tools');

export type TlsUiFixture = Awaited<ReturnType<typeof start>>;

export function useTlsUiFixture(): () => TlsUiFixture {
  vi.setConfig({ testTimeout: 2 * START_MS });
  let fixture: TlsUiFixture | undefined;
  beforeAll(async () => {
    const cleanups = new AsyncDisposableStack();
    if (missingTool === undefined)
      fixture = await start(cleanups).catch(async (error) => {
        await cleanups.disposeAsync();
        throw error;
      });
    return () => cleanups.disposeAsync();
  }, 2 * START_MS);
  beforeEach((context) => skipIfMissing(context, missingTool));
  return () => fixture!;
}

async function start(cleanups: AsyncDisposableStack) {
  const dir = cleanups.use(new CertificateDir());
  const authority = await mintAuthority('rollcall', 1);
  const hosts = [HOST, '127.0.0.1'];
  const pair = await issueMemberCertificate(authority, 'any', { cluster: 'rollcall', hosts });
  const files = dir.files(pair, authority.cert);
  const browser = await launchBrowser(createHome(dir.path, files.ca));
  cleanups.defer(() => browser.close());
  const cluster = await ProcessCluster.start({
    flags: ['--tls-cert', files.cert, '--tls-key', files.key, '--tls-ca', files.ca],
    onEnd: (close) => cleanups.defer(close),
  });
  const address = (member = 'r1') =>
    `https://${cluster.member(member).httpAddress.replace('127.0.0.1', HOST)}/ui/`;
  const [proxyPort = 0] = await freePorts(1);
  const proxyUrl = `https://${HOST}:${proxyPort}/rollcall/ui/`;
  const provider = await startOidcProvider([address(), proxyUrl]);
  cleanups.defer(provider.stop);
  const otherGroups = Array.from({ length: 199 }, () => randomUUID());
  provider.groupsByUser.set('ann', ['platform', ...otherGroups]).set('bo', ['web']);
  const tls = { ca: authority.cert };
  const { clientAddress, dataDir } = cluster.member('r1');
  const ownerToken = readFileSync(join(dataDir, 'owner.token'), 'utf8').trim();
  await using owner = connect(clientAddress, { tls, token: ownerToken, learnMembers: false });
  const token = await owner.admin.access.createToken('root', { roles: ['admin'] });
  const admin = connect(cluster.endpoints, { tls, token });
  cleanups.defer(() => admin.close());
  const { access } = admin.admin;
  await access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await access.setIssuer('corp', {
    issuer: provider.url,
    audience: AUDIENCE,
    signInScopes: 'openid email',
    usernameClaim: 'email',
    groupsClaim: 'groups',
  });
  await access.setRoles('group:corp:platform', ['operator']);
  const operatorToken = await access.createToken('ops', { roles: ['operator'] });
  const open = (url: string, options?: BrowserContextOptions) => openTab(browser, url, options);
  let port = 1_000;
  /** Registers an instance for each ID, each on a port of its own. */
  const register = async (service: string, ...ids: string[]) => {
    for (const id of ids)
      await admin.register(service, { address: '127.9.0.1', port: port++ }, { id });
  };
  const addresses = { address, proxyPort, proxyUrl };
  return {
    cluster,
    admin,
    authority,
    files,
    provider,
    operatorToken,
    open,
    register,
    ...addresses,
  };
}

/** Creates a home directory in which Chromium finds the CA. */
function createHome(dir: string, caFile: string): string {
  const database = join(dir, '.pki', 'nssdb');
  mkdirSync(database, { recursive: true });
  const certutil = (...args: string[]) =>
    execFileSync('certutil', ['-d', `sql:${database}`, ...args]);
  certutil('-N', '--empty-password');
  certutil('-A', '-n', 'rollcall', '-t', 'C,,', '-i', caFile);
  return dir;
}

export async function signInWithToken(page: Page, token: string): Promise<void> {
  await page.getByLabel('Token').fill(token);
  await page.keyboard.press('Enter');
  await page.locator('.menu b').waitFor({ state: 'attached' });
}

export async function signInWithProvider(page: Page, user: string): Promise<void> {
  await button(page, 'Sign in with corp').click();
  await page.locator('[name=user]').fill(user);
  await page.keyboard.press('Enter');
  await page.locator('.menu b', { hasText: user }).waitFor({ state: 'attached' });
}

export async function signOut(page: Page): Promise<void> {
  await page.getByLabel('Settings').click();
  await button(page, 'Sign out').click();
  await page.getByLabel('Token').waitFor();
}
