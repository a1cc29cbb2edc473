/** Tests single sign-on with Keycloak's distribution from Maven Central, in Chromium and the CLI. */
import { execFile, spawn } from 'node:child_process';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import { killDescendants } from '../../../scripts/process-tree.mjs';
import { freePorts } from '../../support/network/ports.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { hasCommand } from '../../support/system/languages.js';
import { MINUTE_MS } from '../../support/system/tools.js';
import { useUiFixture } from '../../support/ui/fixture.js';
import { createWorkstation, enableSignIn } from '../../support/ui/sign-in.js';

const VERSION = '26.5.6';
const TOKEN_LIFETIME_S = 10;
const uiFixture = useUiFixture({ members: 1 });

const createRealm = (redirectUris: readonly string[]) => ({
  realm: 'corp',
  enabled: true,
  accessTokenLifespan: TOKEN_LIFETIME_S,
  groups: [{ name: 'platform' }],
  users: [
    {
      username: 'ann',
      firstName: 'Ann',
      lastName: 'Example',
      email: 'ann@example.com',
      emailVerified: true,
      enabled: true,
      groups: ['platform'],
      credentials: [{ type: 'password', value: 'secret' }],
    },
  ],
  clients: [
    {
      clientId: 'rollcall',
      publicClient: true,
      redirectUris,
      attributes: { 'pkce.code.challenge.method': 'S256' },
      protocolMappers: [
        {
          name: 'groups',
          protocol: 'openid-connect',
          protocolMapper: 'oidc-group-membership-mapper',
          config: { 'claim.name': 'groups', 'full.path': 'false', 'id.token.claim': 'true' },
        },
      ],
    },
  ],
});

/** Starts Keycloak, and returns the issuer URL of the realm. */
async function startKeycloak(dir: string, port: number, realm: object): Promise<string> {
  const artifact = `-Dartifact=org.keycloak:keycloak-quarkus-dist:${VERSION}:tar.gz`;
  const goal = 'org.apache.maven.plugins:maven-dependency-plugin:3.6.1:copy';
  await promisify(execFile)('mvn', ['-q', '-B', goal, artifact, `-DoutputDirectory=${dir}`], {
    cwd: dir,
  });
  await promisify(execFile)('tar', ['-xf', `keycloak-quarkus-dist-${VERSION}.tar.gz`], {
    cwd: dir,
  });
  const home = join(dir, `keycloak-${VERSION}`);
  mkdirSync(join(home, 'data/import'), { recursive: true });
  writeFileSync(join(home, 'data/import/corp-realm.json'), JSON.stringify(realm));
  const args = ['start-dev', '--import-realm', '--http-host=127.0.0.1', `--http-port=${port}`];
  const server = spawn(join(home, 'bin/kc.sh'), args);
  onTestFinished(() => {
    killDescendants(server.pid!);
    server.kill('SIGKILL');
  });
  return new Promise((resolve, reject) => {
    let log = '';
    server.on('close', () => reject(new Error(`Keycloak exited:\n${log}`)));
    for (const stream of [server.stdout, server.stderr])
      stream.on('data', (text) => {
        log += text;
        if (log.includes('Listening on')) resolve(`http://127.0.0.1:${port}/realms/corp`);
      });
  });
}

async function enterPassword(page: Page): Promise<void> {
  await page.locator('#username').fill('ann');
  await page.locator('#password').fill('secret');
  await page.keyboard.press('Enter');
}

test(
  'a person signs in, outlasts the first ID token, and signs out',
  async (context) => {
    skipIfMissing(
      context,
      hasCommand('mvn') ? undefined : 'Maven is not installed: apt-get install maven',
    );
    const { cluster, address, open } = uiFixture();
    const [port, callbackPort] = await freePorts(2);
    const realm = createRealm([address(), `http://127.0.0.1:${callbackPort}/callback`]);
    await enableSignIn(cluster, await startKeycloak(cluster.dir, port!, realm));
    const { page } = await open('overview');
    await page.getByRole('button', { name: 'Sign in with corp' }).click();
    await enterPassword(page);
    await page.getByText('No services are registered.').waitFor();
    const cli = await createWorkstation(cluster, callbackPort!);
    const { out } = await cli.login(async (url) => enterPassword((await open(url)).page));
    expect(out).toBe('signed in to prod as jwt:corp:ann@example.com\n');

    const readToken = () => readFileSync(join(cli.signInDir, 'token'), 'utf8');
    const firstToken = readToken();
    await sleep(TOKEN_LIFETIME_S * 1_000);
    expect(await cli.run('rollcall access list --context prod')).toMatchObject({ code: 0 });
    expect(readToken()).not.toBe(firstToken);
    await page.reload();
    await page.getByText('No services are registered.').waitFor();

    expect(await cli.logout()).toMatchObject({ code: 0, err: '' });
    await page.getByLabel('Settings', { exact: true }).click();
    const revocation = page.waitForResponse(/oidc\/revoke/);
    await page.getByRole('button', { name: 'Sign out' }).click();
    expect((await revocation).status()).toBe(200);
    await page.getByRole('button', { name: 'Sign in with corp' }).waitFor();
  },
  10 * MINUTE_MS,
);
