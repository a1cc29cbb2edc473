/** Tests the web UI's pages of locks and groups, and how the tree and the search lead to them. */
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import type { OwnedKey } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import { waitForWaiterCount } from '../../support/client/recipes-setup.js';
import {
  findAccessibilityViolations,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
} from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';
import { link } from '../../support/ui/locators.js';

const ui = useUiFixture();
const POLL = { timeout: 30_000 };
const SHARDS = Array.from({ length: 64 }, (_, i) => `shard-${i}`);

function connectFrom(host: string) {
  const client = connect(ui().cluster.endpoints, { label: `report.js pid 7 on ${host}` });
  onTestFinished(() => client.close());
  return client;
}

/** Each host joins the queue after the previous one. */
async function enqueue(path: string, hosts: readonly string[]) {
  const clients = hosts.map(connectFrom);
  for (const [i, client] of clients.entries()) {
    const wait = ({ signal }: { signal: AbortSignal }) =>
      new Promise((resolve) => signal.addEventListener('abort', resolve));
    client
      .lock(path)
      .run(wait)
      .catch(() => {});
    await waitForWaiterCount(ui().client, path, i + 1);
  }
  return clients;
}

function startWorker(path: string, host: string, run = (it: OwnedKey): unknown => it.stopped) {
  const client = connectFrom(host);
  client
    .group(path)
    .share(SHARDS, run)
    .catch(() => {});
  return client;
}

/** Returns the state and the host of each row. */
async function readContenders(page: Page): Promise<string[]> {
  const cells = await page.locator('.contenders tbody tr > :nth-child(-n+2)').allTextContents();
  return cells.flatMap((text, i) => (i % 2 === 0 ? [`${text} ${cells[i + 1]}`] : []));
}

/** Returns the host and the number of pictured keys of each participant. */
function readAssignment(page: Page): Promise<Record<string, number>> {
  return page.evaluate(`Object.fromEntries([...document.querySelectorAll('.assignment > li')].map(
    (row) => [row.querySelector('h3 bdi')?.textContent, row.querySelectorAll('.keys .code').length]))`);
}

async function expectUsable(page: Page): Promise<void> {
  expect(await findAccessibilityViolations(page)).toEqual([]);
  for (const viewport of [{ width: 840, height: 900 }, NARROW_VIEWPORT]) {
    await page.setViewportSize(viewport);
    expect(await measureHorizontalOverflow(page)).toBe(0);
  }
  await page.emulateMedia({ colorScheme: 'dark' });
  expect(await findAccessibilityViolations(page)).toEqual([]);
}

test('a lock in the tree shows its holder and its waiters in order, and links to its page', async () => {
  const path = '/locks/web/report';
  const [first] = await enqueue(path, ['host-c', 'host-a', 'host-b']);
  await (await connectFrom('backup').session()).create(`${path}/backup-job`, 'x');
  const { page, browserErrors } = await ui().open('tree/locks/web/report');
  const rows = ['holding host-c', '1waiting host-a', '2waiting host-b', '3waiting backup'];
  await expect.poll(() => readContenders(page), POLL).toEqual(rows);
  const { out } = await ui().processes.run('holders', 'web/report', '-o', 'json');
  const printed = JSON.parse(out).map((row: Record<string, string>) => `${row.state} ${row.host}`);
  expect(printed).toEqual(rows.map((row) => row.replace(/^\d/, '')));
  await link(page, 'Holders and waiters').click();
  await page.getByText('Lock, 1 holder, 3 waiting').waitFor();
  await page.mouse.move(0, 0);
  await first!.close();
  await expect
    .poll(() => readContenders(page), POLL)
    .toEqual(['holding host-a', '1waiting host-b', '2waiting backup']);
  await expectUsable(page);
  expect(browserErrors).toEqual([]);
});

test('the list shows the last run of a job, and the tree names the participants of a group', async () => {
  const job = connectFrom('cron-1').lock('/locks/nightly');
  const run = job.runOncePer(3_600_000, () => Promise.reject(new RangeError('a password')));
  await expect(run).rejects.toThrow('a password');
  startWorker('/groups/listed', 'host-a');
  const { page } = await ui().open('locks');
  const row = page.getByRole('row', { name: '/locks/nightly' });
  await row.getByText(/failed with RangeError/).waitFor();
  await row.getByText('on cron-1').waitFor();
  await page.getByRole('row', { name: '/groups/listed host-a 64' }).waitFor();
  await expectUsable(page);
  await page.goto(`${ui().address()}#tree/groups/listed`);
  await page.getByRole('row', { name: /^joined host-a report.js pid 7 64 / }).waitFor();
});

test('the search finds a lock and a key, and the page of a group shows a failing one', async () => {
  await enqueue('/locks/invoice-run', ['host-a']);
  startWorker('/groups/found', 'host-a', ({ key, stopped }) => {
    if (key === 'shard-1') throw new Error('<b>a bad record</b>');
    return stopped;
  });
  const { page } = await ui().open('find?text=invoice-run');
  await page.getByRole('listitem').filter({ hasText: 'lock, 1 holder' }).waitFor();
  await page.getByLabel(/^Search services/).fill('SHARD-1');
  const result = page.getByRole('listitem').filter({ hasText: '/groups/found, failing on host-a' });
  await result.getByRole('link', { name: 'shard-1', exact: true }).click();
  const firstRow = page.locator('.key-table tbody tr').first();
  await firstRow.getByText('<b>a bad record</b>').waitFor();
  expect(await firstRow.textContent()).toMatch(/^shard-1failing.*host-a/);
  await expectUsable(page);
});

test('the page of a large group shows some keys of each worker, and pages through the rest', async () => {
  const keys = Array.from({ length: 500 }, (_, i) => `tenant-${i}`);
  const group = connectFrom('host-a').group('/groups/large');
  group.share(keys, ({ stopped }) => stopped).catch(() => {});
  const { page } = await ui().open('locks/groups/large');
  await link(page, 'and 488 more').click();
  await link(page, 'Next').click();
  await page.getByText('201 to 400 of 500').waitFor();
  expect(await page.locator('.key-table tbody th').allTextContents()).toEqual(keys.slice(200, 400));
});

test('the page of a group stays live through a handover and a failover', async () => {
  const { cluster } = ui();
  const leader = await cluster.untilLeader();
  const path = '/groups/orders/workers';
  const first = startWorker(path, 'host-a');
  const at = leader === 'r1' ? 'r2' : 'r1';
  const { page } = await ui().open('locks/groups/orders/workers', { at });
  await expect.poll(() => readAssignment(page), POLL).toEqual({ 'host-a': 64 });
  startWorker(path, 'host-b');
  await expect.poll(() => readAssignment(page), POLL).toEqual({ 'host-a': 32, 'host-b': 32 });
  await cluster.kill(leader);
  startWorker(path, 'host-c');
  await first.close();
  await expect.poll(() => readAssignment(page), POLL).toEqual({ 'host-b': 32, 'host-c': 32 });
  await page.locator('.live', { hasText: `via ${at}` }).waitFor();
  cluster.start(leader);
  await cluster.untilReady(leader);
}, 120_000);

test('a read-only user sees only the locks and groups that their role allows', async () => {
  const { client, cluster } = ui();
  const { access } = client.admin;
  const token = await access.createToken('root', { roles: ['admin'] });
  await access.setRole('shop-reader', ['read /locks/shop']);
  const readerToken = await access.createToken('cy', { roles: ['shop-reader'] });
  await using admin = connect(cluster.endpoints, { token, label: 'admin.js pid 1 on secret-host' });
  await admin.admin.access.setMode('enforce', { allowUnauthenticatedPeers: true });
  await admin.election('/locks/shop/main').campaign('10.0.0.7:80');
  await admin.lock('/locks/secret/payroll').acquire();
  const { page } = await ui().open('locks');
  await page.getByLabel('Token').fill(readerToken);
  await page.keyboard.press('Enter');
  await page.getByText('1 in the paths that you may read').waitFor();
  await link(page, '/locks/shop/main').click();
  await page.getByRole('row', { name: /leading unknown host .*10\.0\.0\.7:80/ }).waitFor();
  expect(await page.locator('main').textContent()).not.toContain('secret');
  await page.goto(`${ui().address()}#locks/locks/secret/payroll`);
  await page.getByText('or you do not have permission to see it').waitFor();
  await page.getByLabel(/^Search services/).fill('secret');
  await page.getByText('Nothing in the cluster that you may read matches').waitFor();
});
