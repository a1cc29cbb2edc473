/** Tests the web UI on members that require TLS, with a token, a certificate and single sign-on. */
import { expect, onTestFinished, test } from 'vitest';
import { issueClientCertificate } from '../../support/security/credentials.js';
import { button, confirm, link } from '../../support/ui/locators.js';
import {
  signInWithProvider,
  signInWithToken,
  signOut,
  useTlsUiFixture,
} from '../../support/ui/tls-fixture.js';

const ui = useTlsUiFixture();

async function readDrainActor(service: string, id: string): Promise<string | undefined> {
  const entries = await Array.fromAsync(ui().admin.admin.audit());
  return entries.find(({ subject }) => subject === `${service}/${id}`)?.actor;
}

test('a plaintext link leads to HTTPS, where a token signs in with a secure cookie', async () => {
  const { address, open, register, operatorToken } = ui();
  await register('web', 'a', 'b');
  const url = `${address()}#services/web`;
  const { page, requests, browserErrors } = await open(url.replace('https:', 'http:'));
  await signInWithToken(page, operatorToken);
  expect(page.url()).toBe(url);
  expect(await page.context().cookies()).toMatchObject([{ secure: true, httpOnly: true }]);
  await register('web', 'c');
  await button(page, 'Drain c').click();
  await confirm(page, 'Drain c');
  await button(page, 'Undrain c').first().waitFor();
  expect(await readDrainActor('web', 'c')).toContain('token:ops');
  expect(requests.filter((it) => !it.startsWith('https:'))).toHaveLength(1);
  expect(browserErrors.filter((text) => !text.includes('401'))).toEqual([]);
  await signOut(page);
  await expect.poll(() => page.context().cookies()).toEqual([]);
});

test('single sign-on returns from a provider on another site, and names the person in a drain', async () => {
  const { address, open, register } = ui();
  await register('shop', 'a', 'b');
  const { page } = await open(`${address()}#services/shop`);
  await signInWithProvider(page, 'ann');
  expect(page.url()).toBe(`${address()}#services/shop`);
  await page.reload();
  await button(page, 'Drain a').click();
  await confirm(page, 'Drain a');
  await button(page, 'Undrain a').first().waitFor();
  expect(await readDrainActor('shop', 'a')).toContain('jwt:corp:ann@example.com');
  await signOut(page);
  await page.reload();
  await button(page, 'Sign in with corp').waitFor();
});

test('a client certificate needs no sign-in, and one without a role can sign in', async () => {
  const { cluster, admin, authority, open, register, operatorToken } = ui();
  await register('cart', 'a', 'b');
  await admin.admin.access.setRoles('cert:cy', ['caller']);
  const origin = `https://${cluster.member('r1').httpAddress}`;
  const openAs = async (name: string) => {
    const { cert, key } = await issueClientCertificate(authority, name, { cluster: 'rollcall' });
    const clientCertificates = [{ origin, cert: Buffer.from(cert), key: Buffer.from(key) }];
    // Playwright presents the certificate from a proxy of its own, which does not know the CA.
    const options = { clientCertificates, ignoreHTTPSErrors: true };
    return (await open(`${origin}/ui/#services/cart`, options)).page;
  };
  const reader = await openAs('cy');
  await button(reader, 'a').waitFor();
  expect(await reader.locator('.menu b').textContent()).toContain('cy');
  expect(await button(reader, /^Drain/).count()).toBe(0);
  const guest = await openAs('guest');
  await guest.getByText('Permission denied.').waitFor();
  await guest.getByLabel('Settings').click();
  await button(guest, 'Sign in').click();
  await signInWithToken(guest, operatorToken);
  await button(guest, 'Drain a').waitFor();
});

test('when its member fails, the page links to another one over HTTPS', async () => {
  const { cluster, address, open, register, operatorToken } = ui();
  await register('mail', 'a');
  const { page } = await open(`${address('r3')}#services/mail`);
  await signInWithToken(page, operatorToken);
  await cluster.kill('r3');
  onTestFinished(() => cluster.restart('r3'));
  await link(page, 'r2').click();
  await signInWithToken(page, operatorToken);
  await button(page, 'Drain a').waitFor();
  expect(page.url()).toBe(`https://${cluster.member('r2').httpAddress}/ui/#services/mail`);
});
