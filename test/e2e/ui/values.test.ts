/**
 * Tests editing node values in the web UI: an unseen concurrent change is never overwritten, and
 * bytes that the user did not edit are preserved.
 */
import { readFile } from 'node:fs/promises';
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { UI_FILE_BYTES_MAX } from '../../../src/model/limits.js';
import { findAccessibilityViolations } from '../../support/browser.js';
import { useUiFixture } from '../../support/ui-fixture.js';

const uiFixture = useUiFixture();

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
  await save(page);
  expect(String((await client.get('/shared'))?.data)).toBe('mine');
});

test('the editor preserves line endings and trailing spaces, and does not edit binary values', async () => {
  const { client, open } = uiFixture();
  await client.create('/windows', 'a = 1  \r\nb = 2');
  const { page } = await open('tree/windows');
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

/** Clicks `button` and returns the name and contents of the file that it downloads. */
async function downloadVia(page: Page, button: string): Promise<{ name: string; text: string }> {
  const downloadEvent = page.waitForEvent('download');
  await page.getByRole('button', { name: button, exact: true }).click();
  const download = await downloadEvent;
  return {
    name: download.suggestedFilename(),
    text: await readFile(await download.path(), 'utf8'),
  };
}

const chooseFile = (page: Page, name: string, text: string) =>
  page
    .getByLabel('Import nodes from a file')
    .setInputFiles({ name, mimeType: 'application/jsonl', buffer: Buffer.from(text) });

test('a UI export skips instances with health checks, as the CLI export does', async () => {
  const { client, processes, open } = uiFixture();
  const checks = [{ id: 'db', status: 'critical' }] as const;
  await client.register('web', { address: '10.0.0.1', port: 1 }, { id: 'plain', static: true });
  await client.register(
    'web',
    { address: '10.0.0.2', port: 1 },
    { id: 'checked', static: true, checks },
  );
  const { page } = await open('tree/services');
  const { text } = await downloadVia(page, 'Export');
  await page.getByText('Skipped 1 instance with health checks.').waitFor();
  expect(text).toContain('/services/web/plain');
  expect(text.trim()).toBe((await processes.run('tree', 'export', '/services')).out.trim());
});

test('a UI export matches the CLI export and imports back byte for byte', async () => {
  const { client, processes, open } = uiFixture();
  const bytes = Uint8Array.of(0xff, 0, 1);
  await client.create('/moved/deep/limits', '{"rps": 100}  \r\n', { parents: true });
  await client.create('/moved/bytes', bytes);
  await client.create('/moved2', 'stays');
  const { page } = await open('tree/moved');
  const { name, text } = await downloadVia(page, 'Export');
  expect(name).toBe('moved.jsonl');
  const cliExport = await processes.run('tree', 'export', '/moved');
  expect(text.trim()).toBe(cliExport.out.trim());
  await client.delete('/moved', { recursive: true });
  await page.goto(`${uiFixture().address()}#tree`);
  await chooseFile(page, name, text);
  const dialog = page.getByRole('dialog');
  await dialog.getByText('4 new, 0 differ, 0 are the same.').waitFor();
  expect(await dialog.innerText()).toContain('rollcall tree import moved.jsonl');
  expect(await findAccessibilityViolations(page)).toEqual([]);
  await dialog.getByRole('button', { name: 'Import 4 nodes' }).click();
  await page.getByText('4 nodes imported.').waitFor();
  expect(String((await client.get('/moved/deep/limits'))?.data)).toBe('{"rps": 100}  \r\n');
  expect(Uint8Array.from((await client.get('/moved/bytes'))!.data)).toEqual(bytes);
  // No confirmation dialog appears if all values in the file already exist.
  await chooseFile(page, name, cliExport.out);
  await page.getByText('All 4 nodes in moved.jsonl already exist with the same values.').waitFor();
  await page.getByRole('button', { name: 'Undo' }).click();
  await page.getByText('The import of 4 nodes was undone.').waitFor();
  expect(await client.get('/moved')).toBeUndefined();
  expect(String((await client.get('/moved2'))?.data)).toBe('stays');
});

test('a UI import shows differing values, overwrites them only on request, and can be undone', async () => {
  const { client, open } = uiFixture();
  await client.create('/staged', '');
  await client.create('/staged/differs', 'old');
  await client.create('/staged/same', 'x');
  const lines = [
    { path: '/staged/differs', data: 'new' },
    { path: '/staged/same', data: 'x' },
    { path: '/staged/fresh/below', data: 'y' },
    { path: '/staged/secret', data: 'z', acl: ['world:anyone:r'] },
  ];
  const text = lines.map((line) => JSON.stringify(line)).join('\n');
  const { page, browserErrors } = await open('tree');
  const dialog = page.getByRole('dialog');
  const readValue = async (path: string) => String((await client.get(path))?.data);
  await chooseFile(page, 'prod.jsonl', `${text}\n{"path": 7}`);
  await page.getByText('Line 5 is not a valid node: it has no path.').waitFor();
  await chooseFile(page, 'prod.jsonl', text);
  await dialog.getByText('2 new, 1 differs, 1 is the same.').waitFor();
  await dialog.getByText('which only the CLI can import: /staged/secret').waitFor();
  await dialog.locator('.side.old', { hasText: 'old' }).waitFor();
  await dialog.locator('.side.new', { hasText: 'new' }).waitFor();
  await dialog.getByRole('button', { name: 'Import 2 nodes' }).click();
  await dialog.waitFor({ state: 'detached' });
  expect(await readValue('/staged/fresh/below')).toBe('y');
  expect(await readValue('/staged/differs')).toBe('old');
  await chooseFile(page, 'prod.jsonl', text);
  await dialog.getByLabel('Nodes that differ').selectOption('overwrite');
  expect(await dialog.innerText()).toContain('rollcall tree import prod.jsonl --overwrite');
  await dialog.getByRole('button', { name: 'Import 1 node' }).click();
  await page.getByText('1 node imported.').waitFor();
  expect(await readValue('/staged/differs')).toBe('new');
  await page.getByRole('button', { name: 'Undo' }).last().click();
  await expect.poll(() => readValue('/staged/differs')).toBe('old');
  expect(await client.get('/staged/secret')).toBeUndefined();
  expect(browserErrors.filter((text) => !text.includes('404'))).toEqual([]);
});

/**
 * Regression test: when an import was too large for the UI, the error hint used to suggest the
 * CLI's export command instead of `rollcall tree import`.
 */
test('an import into a subtree too large for the UI to compare suggests the CLI import command', async () => {
  const { client, open } = uiFixture();
  await client.create('/huge', '');
  const { page } = await open('tree');
  const node = { path: '/huge', data: 'A'.repeat(UI_FILE_BYTES_MAX / 8), stat: {} };
  await page.route(/\/nodes\/huge\?/, (route) =>
    route.fulfill({ json: { nodes: [node], nextAfter: '/huge' } }),
  );
  await chooseFile(page, 'huge.jsonl', '{"path": "/huge"}');
  const hintText = await page.getByText('Use the CLI instead:').innerText();
  expect(hintText).toContain('rollcall tree import huge.jsonl');
});
