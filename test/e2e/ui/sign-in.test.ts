/** Tests single sign-on in Chromium and in the CLI, with three members and a real provider. */
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, statSync } from 'node:fs';
import { createServer, request } from 'node:http';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Page } from 'playwright-core';
import { beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { JWT_LEEWAY_MS } from '../../../src/common/security/limits.js';
import { connect } from '../../support/client/connect.js';
import { freePorts } from '../../support/network/ports.js';
import {
  authorize,
  startOidcProvider,
  type TestProvider,
} from '../../support/security/oidc-provider.js';
import { findAccessibilityViolations, missingBrowser } from '../../support/ui/browser.js';
import { START_MS, useUiFixture } from '../../support/ui/fixture.js';
import { createWorkstation, enableSignIn } from '../../support/ui/sign-in.js';

const uiFixture = useUiFixture();
const SHORT_LIFETIME_S = 4;
const LONG_TEST_MS = 180_000;

/** Lets other tabs see a write to `localStorage` late, as if they ran in other processes. */
const DELAY_STORAGE_WRITES = `{
  const { getItem, setItem } = Storage.prototype;
  const pending = new Map();
  Storage.prototype.getItem = function (name) {
    return pending.get(name) ?? getItem.call(this, name);
  };
  Storage.prototype.setItem = function (name, value) {
    pending.set(name, value);
    setTimeout(() => pending.delete(name) && setItem.call(this, name, value), 200);
  };
}`;

let provider: TestProvider;
let adminToken: string;
let uiUrl: string;
let callbackPort: number;
let stoppedMember = '';

/** A load balancer that sends each request to the next member, without session affinity. */
function createLoadBalancer() {
  let count = 0;
  return createServer((incoming, outgoing) => {
    const members = uiFixture().cluster.members.filter(({ name }) => name !== stoppedMember);
    const { httpAddress } = members[count++ % members.length]!;
    const { method, headers, url } = incoming;
    const upstream = request(
      `http://${httpAddress}${url}`,
      { method, headers, agent: false },
      (response) => {
        response.on('error', () => outgoing.destroy());
        response.pipe(outgoing.writeHead(response.statusCode!, response.headers));
      },
    );
    incoming.pipe(upstream.on('error', () => outgoing.destroy()));
    outgoing.on('close', () => upstream.destroy());
  });
}

beforeAll(async () => {
  if (missingBrowser !== undefined) return undefined;
  const ports = await freePorts(2);
  callbackPort = ports[0]!;
  uiUrl = `http://127.0.0.1:${ports[1]}/rollcall/ui/`;
  const balancer = createLoadBalancer().listen(ports[1], '127.0.0.1');
  await once(balancer, 'listening');
  provider = await startOidcProvider([uiUrl, `http://127.0.0.1:${callbackPort}/callback`]);
  adminToken = await enableSignIn(uiFixture().cluster, provider.url);
  return () => {
    provider.stop();
    balancer.close().closeAllConnections();
  };
}, START_MS);

beforeEach(() => {
  Object.assign(provider, {
    isDown: false,
    offersRevocation: true,
    idTokenSeconds: 3_600,
    renewalCount: 0,
    revocationCount: 0,
  });
  provider.groupsByUser.set('ann', [
    'platform',
    ...Array.from({ length: 199 }, () => randomUUID()),
  ]);
  provider.groupsByUser.set('bo', ['developers']).set('cy', ['sales']);
});

const signInButton = (page: Page) => page.getByRole('button', { name: 'Sign in with corp' });
const instanceRow = (page: Page, name: string) => page.getByRole('button', { name, exact: true });

async function enterUser(page: Page, user: string): Promise<void> {
  await page.locator('[name=user]').fill(user);
  await page.keyboard.press('Enter');
}

async function signInToUi(user: string, route = ''): Promise<Page> {
  const { page } = await uiFixture().open(uiUrl + route);
  await signInButton(page).click();
  await enterUser(page, user);
  return page;
}

async function signInToCli(user: string) {
  const cli = await createWorkstation(uiFixture().cluster, callbackPort);
  const result = await cli.login(async (url) =>
    enterUser((await uiFixture().open(url)).page, user),
  );
  return { cli, result };
}

function connectAdmin() {
  const client = connect(uiFixture().cluster.endpoints, { token: adminToken });
  onTestFinished(() => client.close());
  return {
    client,
    register: (id: string) => client.register('web', { host: `${id}.test`, port: 80 }, { id }),
  };
}

test(
  'a sign-in works on every member, survives a failover, and ends with sign-out',
  async () => {
    const { cluster } = uiFixture();
    const { client, register } = connectAdmin();
    await register('a');
    const page = await signInToUi('ann', '#services/web');
    await instanceRow(page, 'a').waitFor();
    expect(page.url()).toBe(`${uiUrl}#services/web`);
    expect(
      await page.evaluate('JSON.stringify([localStorage, sessionStorage, document.cookie])'),
    ).not.toMatch(/eyJhbGci|rollcall_/);
    const { cli, result } = await signInToCli('ann');
    expect(result).toMatchObject({
      code: 0,
      out: 'signed in to prod as jwt:corp:ann@example.com\n',
    });
    expect(statSync(join(cli.signInDir, 'token')).mode & 0o777).toBe(0o600);

    stoppedMember = (await client.members()).find(({ role }) => role === 'leader')!.name;
    await cluster.kill(stoppedMember);
    await register('b');
    await instanceRow(page, 'b').waitFor();
    expect(
      await cli.run('rollcall drain web/a --for 1m --reason test --context prod'),
    ).toMatchObject({ code: 0 });
    expect((await cli.run('rollcall events audit -o json --context prod')).out).toContain(
      ' as jwt:corp:ann@example.com"',
    );
    cluster.start(stoppedMember);
    await cluster.untilReady(stoppedMember);
    stoppedMember = '';
    for (const endpoint of cluster.endpoints)
      expect(
        await cli.run(`rollcall services --context prod --endpoints ${endpoint}`),
      ).toMatchObject({ code: 0 });

    await page.getByLabel('Settings', { exact: true }).click();
    await page.locator('.menu').getByText('ann@example.com').waitFor();
    await page.getByRole('button', { name: 'Sign out' }).click();
    await signInButton(page).waitFor();
    await expect
      .poll(async () => (await page.context().cookies()).map(({ name }) => name).join())
      .not.toContain('rollcall_');
    expect(await cli.logout()).toMatchObject({ code: 0, out: 'signed out of prod\n' });
    expect(provider.revocationCount).toBe(2);
    expect(existsSync(cli.signInDir)).toBe(false);
    expect((await cli.status()).code).not.toBe(0);
  },
  LONG_TEST_MS,
);

test('groups determine the roles, and a person without a role gets an error', async () => {
  const { cli } = await signInToCli('bo');
  expect(await cli.status()).toMatchObject({ code: 0 });
  expect((await cli.run('rollcall access list --context prod')).err).toContain(
    'jwt:corp:bo@example.com does not have the permission',
  );
  const message = 'jwt:corp:cy@example.com has no role in this cluster (groups: group:corp:sales)';
  const denied = await signInToCli('cy');
  expect(denied.result).toMatchObject({ code: 1, err: expect.stringContaining(message) });
  expect(existsSync(denied.cli.signInDir)).toBe(false);
  const page = await signInToUi('cy');
  await page.getByRole('alert').getByText(message).waitFor();
  expect(await findAccessibilityViolations(page)).toEqual([]);
});

test(
  'tabs and commands renew a sign-in without reusing a refresh token, until the provider disables the person',
  async () => {
    provider.idTokenSeconds = SHORT_LIFETIME_S;
    const { register } = connectAdmin();
    await register('c');
    const page = await signInToUi('bo', '#services/web');
    await instanceRow(page, 'c').waitFor();
    await page.context().addInitScript(DELAY_STORAGE_WRITES);
    await page.evaluate(DELAY_STORAGE_WRITES);
    const tabs = [page, await page.context().newPage(), await page.context().newPage()];
    const { cli } = await signInToCli('bo');
    const watch = cli.start('rollcall watch web --context prod');
    const untilExpired = () => sleep(SHORT_LIFETIME_S * 1_000 + JWT_LEEWAY_MS);
    await untilExpired();
    await Promise.all(tabs.slice(1).map((tab) => tab.goto(page.url())));
    for (const result of await Promise.all(tabs.map(cli.status)))
      expect(result).toMatchObject({ code: 0 });
    await register('renewed');
    for (const tab of tabs) await instanceRow(tab, 'renewed').waitFor();
    await watch.until(({ lines }) => lines.find((line) => line.includes('renewed')));
    expect(provider.revocationCount).toBe(0);

    provider.groupsByUser.delete('bo');
    await untilExpired();
    for (const tab of tabs) await signInButton(tab).waitFor();
    expect(await cli.status()).toMatchObject({
      code: 1,
      err: expect.stringContaining('run `rollcall login --context prod`'),
    });
  },
  LONG_TEST_MS,
);

test('tokens work while the provider is down, and a sign-in resumes afterwards', async () => {
  const { cluster, open } = uiFixture();
  await connectAdmin().register('d');
  const { cli } = await signInToCli('bo');
  provider.idTokenSeconds = SHORT_LIFETIME_S;
  const signedIn = await signInToUi('bo', '#services/web');
  await instanceRow(signedIn, 'd').waitFor();
  provider.isDown = true;
  expect(await cli.status()).toMatchObject({ code: 0 });
  expect((await cli.run('rollcall login --context prod')).err).toContain(
    'cannot reach the sign-in provider',
  );
  const { dataDir, clientAddress } = cluster.member('r1');
  const ownerFlags = `--endpoints ${clientAddress} --token-file ${join(dataDir, 'owner.token')}`;
  expect(await cli.run(`rollcall access list --context prod ${ownerFlags}`)).toMatchObject({
    code: 0,
  });
  const { page } = await open('services/web');
  await signInButton(page).click();
  await page.getByText('cannot reach the sign-in provider').waitFor();
  await page.getByLabel('Token').fill(adminToken);
  await page.keyboard.press('Enter');
  await instanceRow(page, 'd').waitFor();

  await sleep(SHORT_LIFETIME_S * 1_000);
  await signedIn.reload();
  await signInButton(signedIn).waitFor();
  provider.isDown = false;
  await instanceRow(signedIn, 'd').waitFor();
});

test('a redirect that belongs to another sign-in is refused', async () => {
  const cli = await createWorkstation(uiFixture().cluster, callbackPort);
  const result = await cli.login(async (url) => {
    const callback = await authorize(url, 'bo');
    expect((await fetch(callback.href.replace('state=', 'state=x'))).status).toBe(400);
    const { page } = await uiFixture().open(uiUrl + callback.search);
    await page.getByText('This sign-in was not started in this tab').waitFor();
    await fetch(callback);
  });
  expect(result.code).toBe(0);
});

test('replacing a context discards its sign-in', async () => {
  const { cli } = await signInToCli('bo');
  await cli.addContext();
  expect(existsSync(cli.signInDir)).toBe(false);
});

async function clickInMenu(page: Page, name: string): Promise<void> {
  await page.getByLabel('Settings', { exact: true }).click();
  await page.locator('.menu').getByRole('button', { name }).click();
}

test('the menu offers sign-out to a person who has lost their role', async () => {
  const { client, register } = connectAdmin();
  await register('e');
  await client.admin.access.setRoles('group:corp:sales', ['caller']);
  const page = await signInToUi('cy', '#services/web');
  await instanceRow(page, 'e').waitFor();
  await client.admin.access.remove('holder', 'group:corp:sales');
  await page.getByText('Permission denied.').waitFor();
  await page.reload();
  await clickInMenu(page, 'Sign out');
  await signInButton(page).waitFor();
});

test('the menu offers sign-in where anonymous clients have a role, and a failure is shown', async () => {
  const { client, register } = connectAdmin();
  await client.admin.access.setRoles('anonymous', ['caller']);
  onTestFinished(async () => void (await client.admin.access.remove('holder', 'anonymous')));
  await register('f');
  const { page } = await uiFixture().open(`${uiUrl}#services/web`);
  await instanceRow(page, 'f').waitFor();
  await clickInMenu(page, 'Sign in');
  await signInButton(page).click();
  await enterUser(page, 'ann');
  await page.locator('.menu').getByText('ann@example.com').waitFor({ state: 'attached' });
  await page.goto(`${uiUrl}?state=x`);
  await page.getByText('This sign-in was not started in this tab').waitFor();
  await page.getByRole('link', { name: 'Services' }).click();
  await signInButton(page).waitFor({ state: 'detached' });
});

test.each([
  [{ offersRevocation: false }, 'corp offers no revocation'],
  [{ isDown: true }, 'cannot reach the sign-in provider'],
])('with a provider that has %j, sign-out says that it revoked nothing', async (state, reason) => {
  const { cli } = await signInToCli('bo');
  const page = await signInToUi('bo');
  await page.locator('.menu').getByText('bo@example.com').waitFor({ state: 'attached' });
  Object.assign(provider, state);
  const warning = `the refresh token was deleted, but not revoked: ${reason}`;
  expect(await cli.logout()).toMatchObject({ code: 0, err: expect.stringContaining(warning) });
  await clickInMenu(page, 'Sign out');
  await page.getByRole('alert').getByText(warning).waitFor();
});

test.each([300, 1_200, 5_000])('a person with %i groups gets a hint', async (count) => {
  provider.groupsByUser.set(
    'ann',
    Array.from({ length: count }, () => randomUUID()),
  );
  const { result } = await signInToCli('ann');
  expect(result.err).toContain('fewer groups');
  expect(result.err).not.toContain('try again');
  await (await signInToUi('ann')).getByRole('alert').getByText('fewer groups').waitFor();
});

test('the CLI suggests login, and rejects a bad port as a usage error', async () => {
  const cli = await createWorkstation(uiFixture().cluster, callbackPort);
  expect.soft((await cli.status()).err).toContain('`rollcall login`');
  expect(await cli.run('rollcall login --context prod --callback-port 70000')).toMatchObject({
    code: 2,
  });
});

test('a person with a role in only one namespace signs in from a link to it', async () => {
  const { cli } = await signInToCli('ann');
  for (const command of [
    'namespaces create team',
    'access grant group:corp:team caller --namespace team',
  ])
    expect(await cli.run(`rollcall ${command} --context prod`)).toMatchObject({ code: 0 });
  provider.groupsByUser.set('di', ['team']);
  const page = await signInToUi('di', '#services?namespace=team');
  await page.locator('.cluster-name').getByText('team').waitFor();
});
