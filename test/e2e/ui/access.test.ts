/**
 * Tests access control in the web UI: nothing is displayed before sign-in, and actions that the
 * user may not perform are both hidden and rejected.
 */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { ProcessCluster } from '../../support/clusters/processes.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

/** Turns on access enforcement with the owner token from the member's data directory. */
async function enforceAccess(cluster: ProcessCluster): Promise<void> {
  const endpointFlags = ['--endpoints', cluster.endpoints.join(',')];
  const ownerTokenFlags = ['--token-file', join(cluster.member('r1').dataDir, 'owner.token')];
  const enforceArgs = ['access', 'mode', 'enforce', '--allow-unauthenticated-peers', '--force'];
  expect(
    await uiFixture().processes.run(...endpointFlags, ...ownerTokenFlags, ...enforceArgs),
  ).toMatchObject({ code: 0 });
}

test('`rollcall ui` serves the UI to the browser that opens its URL, including in additional tabs', async () => {
  const { processes, open } = uiFixture();
  const ui = processes.start('ui');
  const address = await ui.until(({ lines }) => lines.find((line) => line.includes('/open/')));
  const { page } = await open(address);
  await page.getByText('No services are registered.').waitFor();
  const second = await page.context().newPage();
  await second.goto(page.url());
  await second.getByText('No services are registered.').waitFor();
});

test('after sign-in the UI shows the requested view and only the actions that the token permits', async () => {
  const { cluster, processes, open } = uiFixture();
  const createToken = async (name: string, role: string) =>
    (await processes.run('access', 'token', 'create', name, '--role', role)).out.trim();
  const [admin, callerToken] = [
    await createToken('ann', 'admin'),
    await createToken('bo', 'caller'),
  ];
  const client = connect(cluster.endpoints, { token: admin });
  onTestFinished(() => client.close());
  await client.create('/secret', 'x');
  await client.register('web', { port: 80 }, { id: 'a' });
  await enforceAccess(cluster);
  const { page, requests } = await open('services/web');
  const token = page.getByLabel('Token');
  await token.fill('rct_bo.wrong');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').waitFor();
  await token.fill(callerToken);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'a', exact: true }).waitFor();
  expect(await page.getByRole('button', { name: /Drain|Deregister/ }).count()).toBe(0);
  await page.getByRole('link', { name: 'Hosts' }).first().click();
  await page.getByRole('rowheader').getByRole('link').click();
  await page.getByRole('link', { name: 'web/a' }).waitFor();
  expect(await page.getByRole('button', { name: /Drain/ }).count()).toBe(0);
  await page.goBack();
  await page.goBack();
  await page.getByRole('link', { name: 'Tree' }).first().click();
  await page.getByText('You do not have permission to see any nodes.').waitFor();
  await page.goBack();
  const drainStatus = await page.evaluate(
    `fetch('../api/v1/services/web/instances/a/override', {
      method: 'PUT',
      headers: {
        'content-type': 'application/json',
        'rollcall-session-key': localStorage.getItem('rollcall.session-key:/ui/'),
      },
      body: '{"action":"drain","reason":"test"}',
    }).then((response) => response.status)`,
  );
  expect(drainStatus).toBe(403);
  expect(requests.some((url) => url.includes(callerToken))).toBe(false);
  await page.getByLabel('Settings').click();
  await page.getByRole('button', { name: 'Sign out' }).click();
  await token.fill(admin);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'Drain a' }).waitFor();
  const second = await page.context().newPage();
  await second.goto(page.url());
  await second.getByRole('button', { name: 'Drain a' }).waitFor();
  await second.getByLabel('Settings').click();
  await second.getByRole('button', { name: 'Sign out' }).click();
  await token.waitFor();
});

test("signing out of one cluster's UI does not sign out of another cluster on the same host", async () => {
  const { processes, open } = uiFixture();
  const first = await open('overview').then(({ page }) => page);
  const pages = [first, await first.context().newPage()];
  for (const page of pages) {
    const cluster = await ProcessCluster.start({ members: 1 });
    const endpointFlags = ['--endpoints', cluster.endpoints.join(',')];
    const createTokenArgs = ['access', 'token', 'create', 'ann', '--role', 'admin'];
    const token = (await processes.run(...endpointFlags, ...createTokenArgs)).out.trim();
    await enforceAccess(cluster);
    await page.goto(`http://${cluster.member('r1').httpAddress}/ui/`);
    await page.getByLabel('Token').fill(token);
    await page.keyboard.press('Enter');
    await page.getByText('No services are registered.').waitFor();
  }
  const [signedOutPage, signedInPage] = pages as [typeof first, typeof first];
  await signedOutPage.reload();
  await signedOutPage.getByText('No services are registered.').waitFor();
  await signedOutPage.getByLabel('Settings').click();
  await signedOutPage.getByRole('button', { name: 'Sign out' }).click();
  await signedOutPage.getByLabel('Token').waitFor();
  await signedInPage.reload();
  await signedInPage.getByText('No services are registered.').waitFor();
});
