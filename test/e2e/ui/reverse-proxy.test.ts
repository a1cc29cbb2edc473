/** Tests the web UI behind nginx, with the configuration of docs/operations/operating.md. */
import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { connect } from 'node:net';
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test } from 'vitest';
import { findBlock } from '../../support/docs/blocks.js';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import { temporaryDirectory } from '../../support/runner/temporary-directory.js';
import { WAIT_TIMEOUT_MS } from '../../support/runner/timeouts.js';
import { hasCommand } from '../../support/system/languages.js';
import { HOST } from '../../support/ui/browser.js';
import { button, confirm } from '../../support/ui/locators.js';
import {
  signInWithProvider,
  signInWithToken,
  signOut,
  useTlsUiFixture,
} from '../../support/ui/tls-fixture.js';

const ui = useTlsUiFixture();
const DOCUMENTED = findBlock('docs/operations/operating.md', 'proxy_pass', 'nginx');

beforeEach((context) =>
  skipIfMissing(context, hasCommand('nginx') ? undefined : 'not installed: nginx'),
);

async function startNginx(documented = DOCUMENTED): Promise<void> {
  const { cluster, files, proxyPort } = ui();
  const dir = temporaryDirectory();
  const site = documented
    .replace(/10\.0\.0\.(\d):8657/g, (_, n) => cluster.member(`r${n}`).httpAddress)
    .replace('listen 443', `listen 127.0.0.1:${proxyPort}`)
    .replace('/etc/nginx/ui.crt', files.cert)
    .replace('/etc/nginx/ui.key', files.key)
    .replace('/etc/rollcall/ca.crt', files.ca)
    .replace('rollcall.example.com', HOST);
  const paths = ['client_body', 'proxy', 'fastcgi', 'uwsgi', 'scgi'].map(
    (name) => `${name}_temp_path ${dir}/${name};`,
  );
  writeFileSync(join(dir, 'users'), 'ann:{PLAIN}secret\n', { mode: 0o644 });
  writeFileSync(
    join(dir, 'nginx.conf'),
    // A single process keeps the test's user, and so can read its files.
    `daemon off; master_process off; pid ${dir}/nginx.pid; events {} http { access_log off; ${paths.join(' ')} ${site} }`,
  );
  const args = ['-e', join(dir, 'error.log'), '-p', dir, '-c', 'nginx.conf'];
  const nginx = spawn('nginx', args, { stdio: 'ignore' });
  const exit = once(nginx, 'exit');
  onTestFinished(async () => {
    nginx.kill();
    await exit;
  });
  const isListening = async () => {
    const socket = connect(proxyPort, '127.0.0.1');
    return once(socket, 'connect').finally(() => socket.destroy());
  };
  await expect.poll(isListening, { timeout: WAIT_TIMEOUT_MS }).toBeDefined();
}

const withDirectives = (directives: string) =>
  DOCUMENTED.replace('proxy_pass', `${directives} proxy_pass`);

test('a token signs in, and names with URL syntax reach the member unchanged', async () => {
  const { admin, open, register, operatorToken, proxyUrl } = ui();
  await startNginx();
  const ids = ['a%2Fb', 'c?d#e', 'f+g h;é'];
  await register('web', 'spare', ...ids);
  const { page, requests } = await open(`${proxyUrl.slice(0, -1)}#services/web`);
  await signInWithToken(page, operatorToken);
  expect(await page.context().cookies()).toMatchObject([{ secure: true, path: '/rollcall/' }]);
  for (const id of ids) {
    await button(page, `Drain ${id}`).click();
    await confirm(page, `Drain ${id}`);
    await button(page, `Undrain ${id}`).first().waitFor();
  }
  const { instances } = await admin.instances('web');
  expect(instances.flatMap(({ id, override }) => (override ? id : []))).toEqual(ids);
  const prefix = proxyUrl.replace(/ui\/$/, '');
  expect(requests.filter((url) => !url.startsWith(prefix))).toEqual([]);
  await signOut(page);
});

test('single sign-on needs neither affinity nor the Host header, and outlasts a member', async () => {
  const { cluster, open, register, proxyUrl } = ui();
  await startNginx(DOCUMENTED.replace('ip_hash;', '').replace(/proxy_set_header Host.*/, ''));
  await register('shop', 'a');
  const { page } = await open(`${proxyUrl}#services/shop`);
  await signInWithProvider(page, 'ann');
  for (const { name } of cluster.members) {
    await cluster.kill(name);
    await register('shop', name);
    // nginx avoids a member for 10 s after it has failed.
    await button(page, name).waitFor({ timeout: WAIT_TIMEOUT_MS });
    await cluster.restart(name);
  }
});

test("single sign-on and an anonymous role work behind the proxy's own Basic authentication", async () => {
  const { admin, open, register, proxyUrl } = ui();
  await startNginx(withDirectives('auth_basic staff; auth_basic_user_file users;'));
  await register('cart', 'a', 'b');
  await admin.admin.access.setRoles('anonymous', ['caller']);
  onTestFinished(async () => void (await admin.admin.access.remove('holder', 'anonymous')));
  const httpCredentials = { username: 'ann', password: 'secret' };
  const { page } = await open(`${proxyUrl}#services/cart`, { httpCredentials });
  await button(page, 'a').waitFor();
  await page.getByLabel('Settings').click();
  await button(page, 'Sign in').click();
  await signInWithProvider(page, 'ann');
  await button(page, 'Drain a').click();
  await confirm(page, 'Drain a');
  await button(page, 'Undrain a').first().waitFor();
});

test('while the proxy reaches no member, the page says since when it is not live', async () => {
  const { cluster, open, register, proxyUrl } = ui();
  await startNginx(DOCUMENTED.replace(/ *server 10\.0\.0\.[23].*/g, ''));
  await register('mail', 'a', 'b');
  const { page } = await open(`${proxyUrl}#services/mail`);
  await signInWithProvider(page, 'ann');
  await button(page, 'Drain a').waitFor();
  await cluster.kill('r1');
  onTestFinished(() => cluster.restart('r1'));
  await page.getByText('Not live since').waitFor();
  expect(await button(page, 'Drain a').isDisabled()).toBe(true);
  await cluster.restart('r1');
  await page.getByText('Not live since').waitFor({ state: 'detached' });
  await button(page, 'Drain a').click();
});

test('a request that the proxy refuses is reported with its status', async () => {
  const { open, register, proxyUrl } = ui();
  await startNginx(withDirectives('if ($request_method = PUT) { return 405; }'));
  await register('feed', 'a', 'b');
  const { page } = await open(`${proxyUrl}#services/feed`);
  await signInWithProvider(page, 'ann');
  await button(page, 'Drain a').click();
  await page
    .getByRole('alert')
    .getByText(/proxy.*405/)
    .waitFor();
});
