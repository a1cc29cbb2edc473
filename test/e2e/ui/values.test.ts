/**
 * Tests editing node values in the web UI: an unseen concurrent change is never overwritten, and
 * bytes that the user did not edit are preserved.
 */
import type { Page, Route } from 'playwright-core';
import { expect, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { useUiFixture } from '../../support/ui/fixture.js';
import { button, link } from '../../support/ui/locators.js';

const uiFixture = useUiFixture();

const editor = (page: Page) => page.getByRole('textbox', { name: /^New value of / });

async function save(page: Page, reason = ''): Promise<void> {
  await page.getByRole('button', { name: 'Review and save' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel(/^Reason/).fill(reason);
  await dialog.getByRole('button', { name: /^(Save|Create)/ }).click();
  await dialog.waitFor({ state: 'detached' });
}

test('a value can be created, edited with a diff and a reason, compared and restored in the UI', async () => {
  const { client, open } = uiFixture();
  const { page, browserErrors } = await open('tree');
  await page.getByRole('button', { name: 'New node' }).click();
  await page.getByLabel('Path of the new node').fill('/config/limits');
  await page.keyboard.press('Enter');
  await page.getByRole('textbox', { name: /^New value of / }).fill('{"rps": 100}');
  await page.getByText('Valid JSON').waitFor();
  await save(page);
  await page.getByRole('button', { name: 'Edit' }).click();
  await page.getByRole('textbox', { name: /^New value of / }).fill('{"rps": 200');
  await page.getByText('Valid JSON').waitFor({ state: 'detached' });
  await page.getByRole('textbox', { name: /^New value of / }).fill('{"rps": 200}');
  // With no reason, this write differs from the first in nothing but the value.
  await save(page);
  await page.getByRole('link', { name: /^Compare/ }).click();
  await page.locator('.side.old', { hasText: '"rps": 100' }).waitFor();
  await page.locator('.side.new', { hasText: '"rps": 200' }).waitFor();
  await page.getByRole('button', { name: /^Restore/ }).click();
  await page
    .getByRole('dialog')
    .getByLabel(/^Reason/)
    .fill('Black Friday');
  await page
    .getByRole('dialog')
    .getByRole('button', { name: /^Restore version/ })
    .click();
  await page.getByText('was restored as version').waitFor();
  await page.locator('.history', { hasText: 'Black Friday' }).waitFor();
  expect(String((await client.get('/config/limits'))?.data)).toBe('{"rps": 100}');
  expect(browserErrors).toEqual([]);
});

test("the editor warns about a concurrent change and keeps the user's unsaved text", async () => {
  const { client, open } = uiFixture();
  await client.create('/shared', 'one');
  const { page } = await open('tree/shared');
  await page.getByRole('button', { name: 'Edit' }).click();
  await page.getByRole('textbox', { name: /^New value of / }).fill('mine');
  await client.set('/shared', 'theirs');
  await page.getByText('while you were editing').waitFor();
  expect(await page.getByRole('button', { name: /Review and save/ }).isDisabled()).toBe(true);
  expect(await page.getByRole('textbox', { name: /^New value of / }).inputValue()).toBe('mine');
  // Closing the tab with unsaved text must trigger the browser's confirmation dialog.
  const dialogEvent = page.waitForEvent('dialog');
  await page.close({ runBeforeUnload: true });
  const dialog = await dialogEvent;
  expect(dialog.type()).toBe('beforeunload');
  await dialog.dismiss();
  await page.getByRole('button', { name: /Continue from version/ }).click();
  await page.getByText('Both of you changed the same lines.').waitFor();
  expect(await editor(page).inputValue()).toMatch(/^<{7}.*\nmine\n={7}\ntheirs\n>{7}/);
  expect(await button(page, 'Review and save').isDisabled()).toBe(true);
  await editor(page).fill('mine');
  await save(page);
  expect(String((await client.get('/shared'))?.data)).toBe('mine');
});

test('a draft survives Compare, and Discard asks first', async () => {
  const { client, open } = uiFixture();
  await client.create('/draft', 'one');
  await client.transact((transaction) => transaction.set('/draft', 'two'), { actor: 'test' });
  const { page } = await open('tree/draft');
  await button(page, 'Edit').click();
  await editor(page).fill('three');
  await link(page, /^Compare/).click();
  await page.locator('del', { hasText: 'one' }).waitFor();
  page.once('dialog', (dialog) => dialog.dismiss());
  await button(page, 'Discard').click();
  expect(await editor(page).inputValue()).toBe('three');
  page.once('dialog', (dialog) => dialog.accept());
  await button(page, 'Discard').click();
  await button(page, 'Edit').waitFor();
});

/** Lets the next write of a node reach the member, and drops its response. */
async function loseNextResponse(page: Page): Promise<void> {
  const lose = async (route: Route) => {
    await route.fetch();
    await route.abort();
  };
  await page.route(/\/api\/v1\/nodes\/.*actor=/, lose, { times: 1 });
}

test('after a lost response, no dialog says that an applied change was not applied', async () => {
  const { client, open } = uiFixture();
  await client.create('/lost', 'one');
  const { page } = await open('tree/lost');
  await button(page, 'Edit').click();
  await editor(page).fill('two');
  await loseNextResponse(page);
  // The first check of the outcome fails too, so that the user has to retry.
  await page.route(/views\/tree.*time=/, (route) => route.abort(), { times: 1 });
  await button(page, 'Review and save').click();
  await button(page, 'Save version 1').click();
  await page.getByText('may or may not have been applied').waitFor();
  await button(page, 'Save version 1').click();
  await page.getByText('Version 1 of /lost was saved.').waitFor();
  await button(page, 'Delete').click();
  await loseNextResponse(page);
  await button(page, 'Delete lost').click();
  await page.getByText('may or may not have been applied. The member is not').waitFor();
  await button(page, 'Delete lost').click();
  await page.getByText('may or may not have been applied. /lost has changed').waitFor();
});

test('the form for a new node can be cancelled', async () => {
  const { client, open } = uiFixture();
  await client.create('/parent', '');
  const { page } = await open('tree/parent');
  await button(page, 'New node').click();
  await button(page, 'Cancel').click();
  await button(page, 'New node').click();
  await page.keyboard.press('Escape');
  await button(page, 'New node').waitFor();
});

test("a right-to-left override in a client's label does not reverse the words of a dialog", async () => {
  const { cluster, open } = uiFixture();
  await using client = connect(cluster.endpoints, { label: 'job\u202eone' });
  await using _session = await client.session();
  const { page } = await open('cluster');
  await page
    .locator('tr', { hasText: 'job' })
    .getByRole('button', { name: /Revoke/ })
    .click();
  const offsets = await page.locator('dialog h2').evaluate((heading) => {
    const text = heading.lastChild!;
    const range = heading.ownerDocument.createRange();
    range.selectNode(text);
    const end = range.getBoundingClientRect().left;
    range.selectNode(text.previousSibling!);
    return { scope: range.getBoundingClientRect().left, end };
  });
  expect(offsets.end).toBeGreaterThan(offsets.scope);
  expect(await page.locator('dialog h2 [data-code="U+202E"]').count()).toBe(1);
});

test('the editor preserves line endings and trailing spaces, and does not edit binary values', async () => {
  const { client, open } = uiFixture();
  await client.create('/windows', 'a = 1  \r\nb = 2');
  const { page } = await open('tree/windows');
  // count() does not wait, and the page's code and data arrive after the load event.
  await page.getByRole('button', { name: 'Edit' }).waitFor();
  expect(await page.locator('.trailing-space').count()).toBe(1);
  await page.getByRole('button', { name: 'Edit' }).click();
  expect(await page.getByRole('button', { name: /Review and save/ }).isDisabled()).toBe(true);
  await page.getByRole('textbox', { name: /^New value of / }).fill('a = 1  \nb = 3');
  await save(page);
  expect(String((await client.get('/windows'))?.data)).toBe('a = 1  \r\nb = 3');
  const line = `${'x'.repeat(1_022)} \n`;
  await client.create('/long', line.repeat(1_024).slice(0, -1));
  await page.goto(`${uiFixture().address()}#tree/long`);
  await page.getByRole('button', { name: 'Edit' }).click();
  // The value is unchanged, so there is nothing to save.
  expect(await page.getByRole('textbox', { name: /^New value of / }).inputValue()).toHaveLength(
    2 ** 20 - 1,
  );
  expect(await page.getByRole('button', { name: /Review and save/ }).isDisabled()).toBe(true);
  await page.getByRole('button', { name: 'Close' }).last().click();
  await client.create('/bytes', Uint8Array.of(0xff, 0, 1));
  await page.goto(`${uiFixture().address()}#tree/bytes`);
  await page.getByText('ff 00 01').waitFor();
  expect(await page.getByRole('button', { name: 'Edit' }).count()).toBe(0);
});

test('deleting a subtree in the UI requires typing its name and spares a sibling with the same prefix', async () => {
  const { client, open } = uiFixture();
  for (const path of ['/t', '/t/test', '/t/test/a', '/t/test2']) await client.create(path, 'x');
  const { page } = await open('tree/t/test');
  await page.getByRole('button', { name: 'Delete' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByLabel(/^Type/).fill('test');
  await dialog.getByRole('button', { name: /^Delete/ }).click();
  await page.getByText('2 nodes deleted').waitFor();
  expect(await client.get('/t/test')).toBeUndefined();
  expect(await client.get('/t/test2')).toBeDefined();
});
