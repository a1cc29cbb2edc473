/** Tests the service pages for a person whose roles cover only some services. */
import type { Page } from 'playwright-core';
import { beforeAll, expect, test } from 'vitest';
import { START_MS } from '../../support/ui/fixture.js';
import { button, confirm, link } from '../../support/ui/locators.js';
import { signInWithProvider, useTlsUiFixture } from '../../support/ui/tls-fixture.js';

const ui = useTlsUiFixture();
const TABS = ['', 'graphs', 'departures', 'subscribers', 'settings'];
const ACTIONS =
  /^(Drain|Undrain|Unblock|Deregister|Promote|Pause|Roll back|Review and save|Set weight)/;

/** `web` and `billing` share their hosts, and each has everything that its page can show. */
beforeAll(async () => {
  if (ui() === undefined) return;
  const { admin } = ui();
  let port = 2_000;
  for (const service of ['web', 'billing']) {
    const add = (id: string, tags = {}) =>
      admin.register(
        service,
        { address: '127.9.0.1', port: port++ },
        { id: `${service}-${id}`, host: 'shared', tags: { version: '7', ...tags } },
      );
    for (const id of ['a', 'b', 'c']) await add(id);
    await add('new', { version: '8' });
    await (await add('gone')).close();
    await admin.admin.drain(service, `${service}-c`, { reason: `repair of ${service}` });
    await admin.admin.block(service, `${service}-bad`, { reason: `fault of ${service}` });
    const plan = { version: 'version=8', steps: [25, 100], everyMs: 3_600_000 };
    await admin.admin.changeRollout(service, { action: 'start', ...plan });
    const view = await admin.discover(service).ready();
    for (let i = 0; i < 20; i++) view.acquire().report('ok');
  }
}, START_MS);

const setGrants = (...grants: string[]) => ui().admin.admin.access.setRole('team', grants);
const go = (page: Page, route: string) => page.goto(`${ui().address()}#${route}`);

async function submitDialog(page: Page): Promise<void> {
  await page
    .getByRole('dialog')
    .getByLabel(/^Reason/)
    .fill('planned');
  await page.locator('dialog [type=submit]').click();
}

async function openWith(grants: readonly string[], route: string): Promise<Page> {
  await setGrants(...grants);
  await ui().admin.admin.access.setRoles('group:corp:web', ['team']);
  const { page } = await ui().open(`${ui().address()}#services`);
  await signInWithProvider(page, 'bo');
  await go(page, route);
  return page;
}

/** Loads a route, and returns the page's text and the data from which it was built. */
async function load(page: Page, route: string): Promise<string> {
  await go(page, route);
  const requested = page.waitForRequest(/\/views\//);
  await page.reload();
  const request = await requested;
  const headers = { 'rollcall-session-key': request.headers()['rollcall-session-key']! };
  const data = await page.evaluate(
    ([url, headers]) => fetch(url, { headers }).then((response) => response.text()),
    [request.url(), headers] as const,
  );
  await page.locator('main h1, main h2, .banner').first().waitFor();
  return `${await page.locator('body').innerText()}\n${data}`;
}

test('a reader of one service gets every tab of it, no action, and nothing of another service', async () => {
  const page = await openWith(['read web'], 'services');
  const tabs = TABS.map((tab) => `services/web?open=web-a&tab=${tab}`);
  for (const route of [...tabs, 'overview', 'services', 'hosts', 'hosts/shared', 'find?text=i']) {
    const text = await load(page, route);
    expect.soft(text, route).not.toMatch(/billing|Permission denied|cannot serve/);
    expect.soft(await button(page, ACTIONS).allInnerTexts(), route).toEqual([]);
  }
  expect(await load(page, 'events')).not.toContain('billing');
  expect(await load(page, 'services/web')).toMatch(/repair of web/);
  await page.getByText('fault of web').waitFor();
});

test('a forbidden service looks the same whether or not it exists', async () => {
  const page = await openWith(['read web'], 'services');
  const texts = [];
  for (const name of ['billing', 'nothing']) {
    await load(page, `services/${name}`);
    await page.getByText('Permission denied.').waitFor();
    texts.push(
      (await page.locator('.banner, main').allInnerTexts()).join().replaceAll(name, 'NAME'),
    );
  }
  expect(texts[0]).toBe(texts[1]);
  await link(page, 'Services').first().click();
  await link(page, 'web').waitFor();
  expect(await page.getByText('Permission denied.').count()).toBe(0);
});

test('the operator of one service can use every action that its page offers, and none of another', async () => {
  const page = await openWith(['read *', 'operate web'], 'services/web?open=web-b');
  await button(page, 'Undrain web-c').click();
  await button(page, 'Drain web-c').click();
  await confirm(page, 'Drain web-c');
  await button(page, 'Undrain web-c').first().waitFor();
  await button(page, 'Unblock web-bad').click();
  await page.getByText('fault of web').waitFor({ state: 'detached' });
  await button(page, 'Deregister').click();
  await confirm(page, 'Deregister web-b');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await button(page, 'Pause').click();
  await submitDialog(page);
  await button(page, 'Resume').waitFor();
  await go(page, 'services/web?tab=settings');
  await page.getByLabel('expected').fill('2');
  await button(page, 'Review and save').click();
  await submitDialog(page);
  await page.getByRole('dialog').waitFor({ state: 'detached' });
  await go(page, 'services/billing?open=billing-a');
  await page.locator('.details').waitFor();
  expect(await button(page, ACTIONS).allInnerTexts()).toEqual([]);
});

test('an open page follows its role as that shrinks and returns', async () => {
  const page = await openWith(['read *', 'operate *'], 'services/billing');
  await button(page, 'Drain billing-a').click();
  await page.getByRole('dialog').getByRole('button', { name: 'Drain billing-a' }).waitFor();
  await setGrants('read *');
  await confirm(page, 'Drain billing-a');
  await page
    .getByRole('alert')
    .getByText(/permission "operate/)
    .waitFor();
  await button(page, 'Cancel').click();
  await button(page, 'Drain billing-a').waitFor({ state: 'detached' });
  await setGrants('read web');
  await page.getByText('Permission denied.').waitFor();
  expect(await page.locator('body').innerText()).not.toContain('billing-a');
  await setGrants('read *');
  await button(page, 'billing-a').waitFor();
});
