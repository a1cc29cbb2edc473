/** Tests that what the web UI promises about a change holds for every kind of node. */
import type { Page } from 'playwright-core';
import { expect, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { KvClient } from '../../support/protocols/consul/kv.js';
import { findAccessibilityViolations } from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';
import { button, confirm, link, section } from '../../support/ui/locators.js';

const ui = useUiFixture({ consul: true });
const PERMANENT = 'Treat this as permanent';

const create = async (path: string, options = {}, data = 'x') =>
  (await ui().client.create(path, data, { parents: true, ...options })).path;
const dialog = (page: Page) => page.getByRole('dialog');
const goTo = (page: Page, route: string) => page.goto(`${ui().address()}#${route}`);
const findEvent = (page: Page, text: string) => page.locator('.event-list li', { hasText: text });

/** Each creates a node with a value that the history does not keep, and returns its path. */
const UNRETAINED: Record<string, () => Promise<string>> = {
  'a sequential node': () => create('/kinds/job-', { sequential: true }),
  'a TTL node': () => create('/kinds/ttl', { kind: 'ttl', ttlMs: 600_000 }),
  'a value of 300 KiB': () => create('/kinds/large', {}, 'x'.repeat(300 * 1_024)),
  'an instance': async () => {
    await ui().client.register('kinds', { port: 80 }, { id: 'a' });
    return '/services/kinds/a';
  },
};

test.each(Object.keys(UNRETAINED))(
  'Save and Delete of %s warn that they are permanent, and Events has the deletion',
  async (kind) => {
    const path = await UNRETAINED[kind]!();
    const { page } = await ui().open(`tree${path}`);
    await button(page, 'Edit').click();
    await page.keyboard.insertText(' ');
    await button(page, 'Review and save').click();
    await dialog(page).getByText(PERMANENT).waitFor();
    await button(page, 'Cancel').click();
    page.once('dialog', (question) => question.accept());
    await button(page, 'Discard').click();
    await button(page, 'Delete').click();
    await dialog(page).getByText(PERMANENT).waitFor();
    await confirm(page, `Delete ${path.split('/').at(-1)}`, `because of ${kind}`);
    await page.getByText('1 node deleted').waitFor();
    expect(await button(page, 'View history').count()).toBe(0);
    await goTo(page, 'events');
    await findEvent(page, `because of ${kind}`).getByRole('link').click();
    await page.getByText('This deletion has no value left to restore').waitFor();
  },
);

test('one such node makes the deletion of its subtree permanent', async () => {
  await create('/mixed/plain');
  await create('/mixed/job-', { sequential: true });
  const { page } = await ui().open('tree/mixed');
  await button(page, 'Delete').click();
  await dialog(page).getByText(PERMANENT).waitFor();
});

test('the edit of a new value is in Events, and an emptied value keeps its history', async () => {
  await create('/young');
  const { page } = await ui().open('tree/young');
  await button(page, 'Edit').click();
  await page.getByRole('textbox', { name: /^New value of / }).fill('');
  await button(page, 'Review and save').click();
  expect(await dialog(page).textContent()).not.toContain(PERMANENT);
  await confirm(page, 'Save version 1', 'emptied at once');
  await button(page, 'Delete').click();
  await dialog(page).getByText('any earlier values stay in the history').waitFor();
  await confirm(page, 'Delete young');
  await button(page, 'View history').click();
  await button(page, 'Restore version 0').waitFor();
  await goTo(page, 'events');
  await findEvent(page, 'emptied at once').waitFor();
});

test('Delete names the program that holds a lock, and so does its entry in Events', async () => {
  const label = 'report pid 7 on host-a';
  await using holder = connect(ui().cluster.endpoints, { label });
  await holder.lock('/locks/web/report').acquire();
  const [node] = (await ui().client.list('/locks/web/report')).nodes;
  const { page } = await ui().open('tree/locks/web');
  const warning = dialog(page).locator('.error', { hasText: `${label} holds the lock` });
  await button(page, 'Delete').click();
  await warning.waitFor();
  await goTo(page, `tree${node!.path}`);
  await button(page, 'Edit').waitFor();
  await button(page, 'Delete').click();
  await warning.waitFor();
  await dialog(page).getByText(PERMANENT).waitFor();
  expect(await findAccessibilityViolations(page)).toEqual([]);
  await confirm(page, `Delete ${node!.path.split('/').at(-1)}`, 'it hangs');
  await page.getByText('1 node deleted').waitFor();
  await goTo(page, 'events');
  expect(await findEvent(page, 'it hangs').textContent()).toContain(`taken from ${label}`);
});

test("Details of a subtree's deletion lists its nodes, and restores one or all", async () => {
  const { client } = ui();
  for (const name of ['a', 'b', 'c', 'c/d']) await create(`/team2/${name}`, {}, name);
  await client.delete('/team2', { recursive: true, actor: 'ann', reason: 'wrong team' });
  const { page, browserErrors } = await ui().open('tree/team2');
  await link(page, '/team2/c/d').waitFor();
  await goTo(page, 'events');
  await findEvent(page, 'wrong team').getByRole('link').click();
  await section(page, 'Deleted nodes').waitFor();
  expect(await button(page, 'Create it').count()).toBe(0);
  expect(await findAccessibilityViolations(page)).toEqual([]);
  await button(page, 'Restore /team2/a').click();
  await confirm(page, 'Restore the last value');
  await link(page, '/team2/a').waitFor({ state: 'detached' });
  await button(page, 'Restore all').click();
  await dialog(page).getByText('/team2/b, /team2/c, /team2/c/d').waitFor();
  await create('/team2/b', {}, 'new');
  await confirm(page, 'Restore 3 nodes');
  await page.getByText('2 nodes restored. 1 already existed.').waitFor();
  const read = async (name: string) => (await client.get(`/team2/${name}`))?.data.toString();
  expect(await Promise.all(['a', 'b', 'c', 'c/d'].map(read))).toEqual(['a', 'new', 'c', 'c/d']);
  expect(browserErrors.filter((error) => !error.includes('status of 4'))).toEqual([]);
});

test('a deleted Consul key is restored with its flags', async () => {
  const kv = new KvClient(`127.0.0.1:${ui().cluster.member('r1').consulPort}`);
  await kv.put('flagged?flags=42', 'x');
  await ui().client.delete('/kv/flagged', { actor: 'ann' });
  const { page } = await ui().open('tree/kv/flagged');
  await button(page, 'Restore version 0').click();
  await confirm(page, 'Restore version 0');
  await page.getByText('was restored').waitFor();
  expect((await kv.get('flagged')).body).toMatchObject([{ Flags: 42 }]);
});
