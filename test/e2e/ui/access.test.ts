/**
 * Tests access control in the web UI: nothing is displayed before sign-in, and actions that the
 * user may not perform are both hidden and rejected.
 */
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { connect } from '../../../src/client/index.js';
import { TestCluster } from '../../support/cluster.js';
import { useUiFixture } from '../../support/page-rig.js';

const rig = useUiFixture();

/** Turns on access enforcement with the owner token from the member's data directory. */
async function close(cluster: TestCluster): Promise<void> {
  const at = ['--endpoints', cluster.endpoints.join(',')];
  const owner = ['--token-file', join(cluster.member('r1').dataDir, 'owner.token')];
  const enforced = ['access', 'mode', 'enforce', '--allow-unauthenticated-peers', '--yes'];
  expect(await rig().processes.run(...at, ...owner, ...enforced)).toMatchObject({ code: 0 });
}

test('`rollcall ui` serves the UI to the browser that opens its URL, including in additional tabs', async () => {
  const { processes, open } = rig();
  const ui = processes.start('ui');
  const address = await ui.until(({ lines }) => lines.find((line) => line.includes('/open/')));
  const { page } = await open(address);
  await page.getByText('No services are registered.').waitFor();
  const second = await page.context().newPage();
  await second.goto(page.url());
  await second.getByText('No services are registered.').waitFor();
});

test('after sign-in the UI shows the requested view and only the actions that the token permits', async () => {
  const { cluster, processes, open } = rig();
  const tokenOf = async (name: string, role: string) =>
    (await processes.run('access', 'token', 'create', name, '--role', role)).out.trim();
  const [admin, looker] = [await tokenOf('ann', 'admin'), await tokenOf('bo', 'caller')];
  const client = connect(cluster.endpoints, { token: admin });
  onTestFinished(() => client.close());
  await client.create('/secret', 'x');
  await client.register('web', { port: 80 }, { id: 'a' });
  await close(cluster);
  const { page, requests } = await open('services/web');
  const token = page.getByLabel('Token');
  await token.fill('rct_bo.wrong');
  await page.keyboard.press('Enter');
  await page.getByRole('alert').waitFor();
  await token.fill(looker);
  await page.keyboard.press('Enter');
  await page.getByRole('button', { name: 'a', exact: true }).waitFor();
  expect(await page.getByRole('button', { name: /Drain|Take off/ }).count()).toBe(0);
  await page.getByRole('link', { name: 'Values' }).first().click();
  await page.getByText('There is no value that you may see.').waitFor();
  await page.goBack();
  const refused = await page.evaluate(
    `fetch('../api/v1/services/web/instances/a/override', {
      method: 'PUT',
      headers: {
        'content-type': 'application/json',
        'rollcall-session-key': localStorage.getItem('rollcall.session-key:/ui/'),
      },
      body: '{"action":"drain","reason":"test"}',
    }).then((answer) => answer.status)`,
  );
  expect(refused).toBe(403);
  expect(requests.some((url) => url.includes(looker))).toBe(false);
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
  const { processes, open } = rig();
  const first = await open('overview').then(({ page }) => page);
  const pages = [first, await first.context().newPage()];
  for (const page of pages) {
    const cluster = await TestCluster.start({ members: 1 });
    const at = ['--endpoints', cluster.endpoints.join(',')];
    const made = ['access', 'token', 'create', 'ann', '--role', 'admin'];
    const token = (await processes.run(...at, ...made)).out.trim();
    await close(cluster);
    await page.goto(`http://${cluster.member('r1').httpAddress}/ui/`);
    await page.getByLabel('Token').fill(token);
    await page.keyboard.press('Enter');
    await page.getByText('No services are registered.').waitFor();
  }
  const [left, kept] = pages as [typeof first, typeof first];
  await left.reload();
  await left.getByText('No services are registered.').waitFor();
  await left.getByLabel('Settings').click();
  await left.getByRole('button', { name: 'Sign out' }).click();
  await left.getByLabel('Token').waitFor();
  await kept.reload();
  await kept.getByText('No services are registered.').waitFor();
});
