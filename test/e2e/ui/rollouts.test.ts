/**
 * Tests the web UI's rollout panel and its forms for a split's weight and a service's settings. No
 * action applies to a state that the operator has not seen.
 */

import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { readSettings } from '../../../src/cli/service-settings.js';
import type { RolloutPlan } from '../../../src/common/model/release.js';
import { connect } from '../../support/client/connect.js';
import {
  findAccessibilityViolations,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
  WIDE_VIEWPORT,
} from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

let lastHost = 0;

function register(service: string, id: string, version: string) {
  const endpoint = { port: 80, address: `10.0.1.${++lastHost}` };
  return uiFixture().client.register(service, endpoint, { id, tags: { version } });
}

async function drain(name: string, ...flags: string[]): Promise<void> {
  expect(
    await uiFixture().processes.run('drain', name, '--reason', 'test', ...flags),
  ).toMatchObject({
    code: 0,
  });
}

/** Starts a rollout, and waits for the leader's first step. */
async function startCanary(service: string, overrides: Partial<RolloutPlan> = {}) {
  const { client } = uiFixture();
  for (const [i, version] of ['7', '7', '8'].entries())
    await register(service, `host${i}`, version);
  const plan = { version: 'version=8', steps: [25, 50, 100], everyMs: 600_000, ...overrides };
  await client.admin.changeRollout(service, { action: 'start', ...plan });
  const settings = () => readSettings(client, service);
  await expect
    .poll(async () => (await settings()).release.split?.weight, { timeout: 30_000 })
    .toBe(25);
  return settings;
}

const button = (page: Page, name: string) =>
  page.locator('main').getByRole('button', { name, exact: true });

const submitDialog = (page: Page) => page.locator('dialog [type=submit]').click();

async function confirm(page: Page, name: string): Promise<void> {
  await button(page, name).click();
  await submitDialog(page);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

async function expectAccessible(page: Page): Promise<void> {
  for (const [colorScheme, viewport] of [
    ['dark', NARROW_VIEWPORT],
    ['light', WIDE_VIEWPORT],
  ] as const) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    // The sticky header would count as obscuring whatever is scrolled beneath it.
    await page.evaluate('scrollTo(0, 0)');
    expect(await findAccessibilityViolations(page)).toEqual([]);
    expect(await measureHorizontalOverflow(page)).toBe(0);
  }
}

test('a failing canary is listed, compared with the old version, paused, resumed and rolled back', async () => {
  const { cluster, open } = uiFixture();
  const settings = await startCanary('web');
  // A follower may still serve the previous weight, whose calls do not count for this step.
  const { clientAddress } = cluster.member(await cluster.untilLeader());
  const caller = connect(clientAddress, { tls: false, learnMembers: false });
  const web = await caller.discover('web').ready({ min: 3 });
  // One failure is too little for the leader to roll back.
  for (let i = 0, canaryCalls = 0; i < 80; i++) {
    const call = web.acquire();
    call.report(call.instance.id === 'host2' && canaryCalls++ === 0 ? 'error' : 'ok');
  }
  await caller.close();
  const { page, browserErrors } = await open('services');
  await page.getByText('rolling out: version=8 at 25 %').waitFor();
  await page.getByRole('link', { name: 'Overview' }).click();
  await page.locator('.most-failures').getByRole('link', { name: /^web / }).click();
  const panel = page.locator('.split');
  expect(await panel.locator('[aria-current=step]').innerText()).toContain('25 %');
  const failedCells = panel.getByRole('row', { name: /^Failed/ }).getByRole('cell');
  await failedCells.first().waitFor();
  expect((await failedCells.allInnerTexts()).map((text) => Number.parseFloat(text) > 0)).toEqual([
    false,
    true,
  ]);
  await expectAccessible(page);

  await confirm(page, 'Pause');
  await panel.getByRole('heading', { name: 'Rollout paused' }).waitFor();
  expect((await settings()).release.rollout?.state).toBe('paused');
  await confirm(page, 'Resume');
  await panel.getByText('Rollout in progress').waitFor();
  expect((await settings()).release.rollout?.state).toBe('running');
  await confirm(page, 'Roll back');
  await panel.getByRole('heading', { name: 'Rolled back' }).waitFor();
  expect((await settings()).release.rollout).toMatchObject({
    state: 'rolled_back',
    split: { weight: 0 },
  });
  expect(await panel.getByRole('button').allTextContents()).toEqual(['Set weight']);
  await page
    .getByText('It receives no traffic, because the split gives version=8 0 % since its rollback')
    .waitFor();
  await expectAccessible(page);
  expect(browserErrors).toEqual([]);
});

test('a dialog changes nothing if the rollout ended while it was open', async () => {
  const settings = await startCanary('cart');
  const { page } = await uiFixture().open('services/cart');
  await button(page, 'Pause').click();
  await uiFixture().client.admin.changeRollout('cart', { action: 'undo' });
  const finished = await settings();
  await page.getByRole('heading', { name: 'Rolled back' }).waitFor();
  await submitDialog(page);
  await page.getByRole('alert').getByText('changed after this dialog opened').waitFor();
  expect(await settings()).toEqual(finished);
  await expectAccessible(page);
  await page.getByRole('button', { name: 'Cancel' }).click();
  expect(await button(page, 'Pause').count()).toBe(0);
});

test('a held rollout shows its cause, and a dialog outlasts a change of that cause', async () => {
  const settings = await startCanary('feed', { everyMs: 100, progressDeadlineMs: 100 });
  const { page } = await uiFixture().open('services/feed');
  await page.getByRole('heading', { name: 'Rollout held' }).waitFor();
  await expectAccessible(page);
  await button(page, 'Pause').click();
  await drain('feed/host2');
  await page.getByText('is held: no instance of the new version is UP').waitFor();
  await submitDialog(page);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  expect((await settings()).release.rollout?.state).toBe('paused');
});

test('a rollback must be forced if the old version is gone, even since the dialog opened', async () => {
  const settings = await startCanary('ads');
  const { page } = await uiFixture().open('services/ads');
  await button(page, 'Roll back').click();
  for (const id of ['host0', 'host1']) await drain(`ads/${id}`, '--force');
  await page.locator('.split').getByText('0 of 2 UP').waitFor();
  await submitDialog(page);
  await page.getByRole('alert').getByText('no instance of version=7 is healthy').waitFor();
  await page.getByRole('button', { name: 'Cancel' }).click();
  await button(page, 'Roll back').click();
  expect(await page.getByRole('button', { name: 'Force the rollback' }).isDisabled()).toBe(true);
  expect((await settings()).release.rollout?.state).toBe('running');
  await page.getByRole('dialog').getByLabel(/ads/).fill('ads');
  await submitDialog(page);
  await page.getByRole('heading', { name: 'Rolled back' }).waitFor();
});

test('the first weight above 0 makes the versions in use the old ones', async () => {
  const { client, processes, open } = uiFixture();
  await register('blog', 'a', '6');
  await processes.run('split', 'blog', 'version=8', '--weight', '0');
  for (const version of ['7', '8']) await register('blog', version, version);
  const { page } = await open('services/blog');
  await page.getByText(/It receives no traffic, because.* the split gives/).waitFor();
  await page.getByLabel('Weight of the new version').fill('100');
  await confirm(page, 'Set weight');
  expect((await readSettings(client, 'blog')).release.split?.oldValues).toEqual(['6', '7']);
});

test('setting a weight ends the rollout and keeps users on their version', async () => {
  const settings = await startCanary('shop');
  const split = (await settings()).release.split;
  const { page } = await uiFixture().open('services/shop');
  await page.getByLabel('Weight of the new version').fill('101');
  await button(page, 'Set weight').click();
  expect(await page.getByRole('dialog').count()).toBe(0);
  await page.getByLabel('Weight of the new version').fill('12.5');
  await confirm(page, 'Set weight');
  await page.getByRole('heading', { name: 'Traffic split' }).waitFor();
  expect((await settings()).release.split).toEqual({ ...split, weight: 12.5 });
  expect((await settings()).release.rollout).toBeUndefined();
});

test('the settings form rejects invalid values, and saves its edits without losing a concurrent change', async () => {
  const { client, open } = uiFixture();
  const initial = { policy: '', minimumHealthy: 0, fields: { expected: '3', 'x-team': 'a' } };
  await client.admin.setService('mail', initial);
  const { page, browserErrors } = await open('services/mail?tab=settings');
  await page.getByLabel('policy').selectOption('round-robin');
  await page.getByLabel('expected').fill('');
  await page.getByLabel('requireRollout').fill('version=7');
  await page.getByText('Retries', { exact: true }).click();
  await page.getByLabel('retry.maxAttempts').fill('11');
  await page.getByRole('alert').getByText('retry.maxAttempts').waitFor();
  expect(await button(page, 'Review and save').isDisabled()).toBe(true);
  await expectAccessible(page);
  await page.getByLabel('retry.maxAttempts').fill('2');
  await client.admin.setService('mail', { ...initial, minimumHealthy: 40 });
  await expect
    .poll(() => page.getByLabel('minimumHealthy').inputValue(), { timeout: 30_000 })
    .toBe('40');
  await button(page, 'Review and save').click();
  await client.admin.setService('mail', { ...initial, minimumHealthy: 50 });
  await submitDialog(page);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  const { policy, minimumHealthy, fields, release } = await readSettings(client, 'mail');
  expect([policy, minimumHealthy]).toEqual(['round-robin', 50]);
  expect(fields).toEqual({ 'x-team': 'a', 'retry.maxAttempts': '2' });
  expect(release.approved).toEqual({ tag: 'version', value: '7' });
  // The browser logs the conflict after which the write was repeated.
  expect(browserErrors).toEqual([expect.stringContaining('412')]);
});

test('a dialog does not stay open when Back leads to another namespace', async () => {
  const { client, cluster, open } = uiFixture();
  await client.admin.createNamespace('staging');
  await using staging = connect(cluster.endpoints, { namespace: 'staging' });
  await client.register('pay', { port: 80, address: '10.0.0.1' }, { id: 'in-default' });
  await staging.register('pay', { port: 80, address: '10.0.0.2' }, { id: 'in-staging' });
  const { page } = await open('services/pay');
  await page.getByText('in-default').first().waitFor();
  await page.goto(`${page.url()}?tab=settings&namespace=staging`);
  await page.locator('header').getByText('staging').waitFor();
  await page.getByLabel('expected').fill('9');
  await button(page, 'Review and save').click();
  await page.getByRole('dialog').waitFor();
  // The browser asks whether to discard the unsaved settings.
  page.once('dialog', (question) => question.accept());
  await page.evaluate('history.back()');
  await page.getByText('in-default').first().waitFor();
  expect(await page.getByRole('dialog').count()).toBe(0);
});
