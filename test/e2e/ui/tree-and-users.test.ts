/**
 * Tests that the tree, cluster, sign-in and documentation pages state only what is true, for
 * several users. The tests share one large cluster, so each uses its own paths.
 */
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { MAIN } from '../../support/clusters/processes.js';
import { findAccessibilityViolations, NARROW_VIEWPORT } from '../../support/ui/browser.js';
import { button, link } from '../../support/ui/locators.js';
import { createMany, useSecuredUiFixture } from '../../support/ui/secured-fixture.js';

const ui = useSecuredUiFixture();
const POLL = { timeout: 15_000 };

const editor = (page: Page) => page.getByRole('textbox', { name: /^New value of / });
const submitButton = (page: Page) => page.locator('dialog button[type=submit]');
const goTo = (page: Page, route: string) => page.evaluate(`location.hash = '${route}'`);
const create = (path: string, data: string | Uint8Array = '') =>
  ui().admin.create(path, data, { parents: true });
const read = async (path: string) => (await ui().admin.get(path))?.data.toString();
const replace = (path: string, data: string | Uint8Array) =>
  ui().admin.transact((transaction) => transaction.set(path, data), { actor: 'test' });

async function submit(page: Page): Promise<void> {
  await submitButton(page).click();
  await page.getByRole('dialog').waitFor({ state: 'detached' });
}

async function save(page: Page): Promise<void> {
  await button(page, 'Review and save').click();
  await submit(page);
}

/** Selects a text in the editor and types over it. Chromium takes long to fill in many lines. */
async function typeOver(page: Page, oldText: string, newText: string): Promise<void> {
  await editor(page).evaluate((field: HTMLTextAreaElement, text) => {
    const start = field.value.indexOf(text);
    field.setSelectionRange(start, start + text.length);
  }, oldText);
  await page.keyboard.insertText(newText);
}

async function signOut(page: Page): Promise<void> {
  await page.getByLabel('Settings', { exact: true }).click();
  await button(page, 'Sign out').click();
  await page.getByLabel('Token').waitFor();
}

/** Records everything that the page renders from now on. Returns a getter of the distinct texts. */
async function recordScreens(page: Page): Promise<() => Promise<string[]>> {
  await page.evaluate(`{
    window.screens = new Set();
    const record = () => screens.add(
      document.body.innerText + [...document.querySelectorAll('textarea')].map((it) => it.value));
    new MutationObserver(record).observe(document.body, { subtree: true, childList: true, characterData: true });
  }`);
  return () => page.evaluate('[...screens]');
}

describe('cached state belongs to one user', () => {
  test("the next user of a tab never sees the previous user's value, draft or toast", async () => {
    await create('/secrets/api', 'key=OLD');
    const page = await ui().openAs('ann', 'tree/secrets/api');
    await button(page, 'Edit').click();
    await editor(page).fill('key=APISECRET');
    await save(page);
    await button(page, 'Edit').click();
    await signOut(page);
    const getScreens = await recordScreens(page);
    await ui().signIn(page, 'cy');
    await page.getByText('There is no node at /secrets/api').waitFor();
    expect((await getScreens()).join()).not.toMatch(/APISECRET|was saved|was deleted/);
  });

  test("a draft survives its owner's sign-out, but not another user's sign-in", async () => {
    await create('/drafts', 'stored');
    const page = await ui().openAs('ann', 'tree/drafts');
    await button(page, 'Edit').click();
    await editor(page).fill('unsaved');
    await signOut(page);
    await ui().signIn(page, 'ann');
    expect(await editor(page).inputValue()).toBe('unsaved');
    for (const user of ['bo', 'ann'] as const) {
      await signOut(page);
      await ui().signIn(page, user);
      await button(page, 'Edit').waitFor();
    }
  });

  test('a value does not return from the cache after the role was narrowed', async () => {
    const { access } = ui().admin.admin;
    await create('/vault/key', 'TOPSECRET');
    await access.setRole('config-reader', ['read /config', 'read /vault']);
    const page = await ui().openAs('cy', 'tree/vault/key');
    await page.getByText('TOPSECRET').waitFor();
    await goTo(page, 'tree/vault');
    await link(page, 'key').waitFor();
    await access.setRole('config-reader', ['read /config']);
    await page.getByText('There is no node at /vault').waitFor();
    const getScreens = await recordScreens(page);
    await page.goBack();
    await page.getByText('There is no node at /vault/key').waitFor();
    expect((await getScreens()).join()).not.toContain('TOPSECRET');
  });

  test('a list does not return from the cache after the role was narrowed', async () => {
    const { access } = ui().admin.admin;
    await access.setRole('config-reader', ['read /config', 'read /services']);
    const page = await ui().openAs('cy', 'services');
    await link(page, 'big').waitFor();
    await goTo(page, 'tree/services');
    await page.getByRole('heading', { name: 'Children' }).waitFor();
    await access.setRole('config-reader', ['read /config']);
    await page.getByText('There is no node at /services').waitFor();
    const getScreens = await recordScreens(page);
    await page.goBack();
    await page.getByText('No services that you may read').waitFor();
    expect((await getScreens()).join()).not.toContain('big');
  });

  test('sign-out clears every tab at once, even while the member is unreachable', async () => {
    await create('/secrets/db', 'password=HUNTER2');
    const page = await ui().openAs('ann', 'tree/secrets/db');
    const second = await page.context().newPage();
    await second.goto(page.url());
    await button(second, 'Delete').click();
    await page.context().setOffline(true);
    await signOut(page);
    for (const tab of [page, second]) {
      await tab.getByLabel('Token').waitFor();
      expect(await tab.locator('body').textContent()).not.toMatch(/HUNTER2|secrets|Sign out/);
      expect(await tab.locator('.menu b').count()).toBe(0);
    }
  });
});

describe('a page is not the whole', () => {
  test('Delete counts the subtree regardless of the filter, and is refused after a change', async () => {
    await create('/app/tmp/nested');
    await createMany(202, (i) => create(`/app/c${i}`));
    const page = await ui().openAs('ann', 'tree/app?find=tmp');
    await button(page, 'Delete').click();
    await page.getByText('205 nodes will be deleted. It has 203 children: c0, c1').waitFor();
    await page.getByLabel(/^Type/).fill('app');
    await create('/app/tmp/nested/late');
    await submitButton(page).click();
    await page.getByText('The subtree has changed').waitFor();
    expect(await read('/app/c0')).toBe('');
    await page.getByText('206 nodes will be deleted').waitFor();
    await submit(page);
    await page.getByText('206 nodes deleted').waitFor();
    expect(await read('/app')).toBeUndefined();
  });

  test('Delete counts 2,000 children on a later page, and under a filter without matches', async () => {
    const page = await ui().openAs('ann', 'cluster');
    for (const query of ['after=/services/big/i997', 'find=absent']) {
      await goTo(page, `tree/services/big?${query}`);
      await button(page, 'Delete').click();
      await page.getByText('It has 2,000 children').waitFor();
      await button(page, 'Cancel').click();
    }
  });

  test('a search of a subtree continues on the next page', async () => {
    await createMany(203, (i) => create(`/many/n${i}`, 'needle'));
    const page = await ui().openAs('ann', 'tree/many?find=needle');
    await page.getByText('The search has not covered all nodes.').waitFor();
    await link(page, 'Next').click();
    await expect.poll(() => page.locator('tbody tr').count(), POLL).toBe(3);
    expect(await link(page, 'Next').count()).toBe(0);
  });
});

describe('a value changes only as the user changed it', () => {
  test('Format changes only whitespace', async () => {
    const json = '{"9":9007199254740993,"1":1234567890123456789,"ratio":1.0,"big":1e999}';
    await create('/numbers', json);
    const page = await ui().openAs('ann', 'tree/numbers');
    await button(page, 'Edit').click();
    await page.locator('textarea:focus').waitFor();
    await button(page, 'Format').click();
    const getScreens = await recordScreens(page);
    await save(page);
    await button(page, 'Edit').waitFor();
    expect(await read('/numbers')).toContain('\n  "1": ');
    expect((await read('/numbers'))!.replace(/\s/g, '')).toBe(json);
    expect((await getScreens()).join()).not.toContain('while you were editing');
  });

  test("a conflict on a long value shows the other user's change, and merges it", async () => {
    const text = Array.from({ length: 700 }, (_, i) => `line ${i} ${'x'.repeat(100)}\n`).join('');
    await create('/long', text);
    const [ann, bo] = [await ui().openAs('ann', 'tree/long'), await ui().openAs('bo', 'tree/long')];
    for (const page of [ann, bo]) await button(page, 'Edit').click();
    await typeOver(bo, 'line 600 ', 'by bo ');
    await typeOver(ann, 'line 5 ', 'by ann ');
    await save(ann);
    await bo.getByText('ann saved version 1 while you were editing').waitFor();
    const getLines = (selector: string) => bo.locator(selector).allTextContents();
    await expect.poll(() => getLines('ins'), POLL).toEqual([expect.stringMatching(/^by ann/)]);
    expect(await getLines('del')).toHaveLength(1);
    await button(bo, 'Continue from version 1').click();
    await button(bo, 'Review and save').click();
    await expect
      .poll(() => getLines('dialog del'), POLL)
      .toEqual([expect.stringMatching(/^line 600/)]);
    await submit(bo);
    expect(await read('/long')).toBe(
      text.replace('line 600 ', 'by bo ').replace('line 5 ', 'by ann '),
    );
  });

  const makeLines = (prefix: string) =>
    Array.from({ length: 20_000 }, (_, i) => prefix + i).join('\n');
  const reversed = makeLines('a').split('\n').reverse().join('\n');
  test.each([
    ['unrelated texts', makeLines('a'), makeLines('b'), /19,500 more rows|No diff is available/],
    ['reversed lines', makeLines('a'), reversed, 'No diff is available'],
    ['binary and empty', Uint8Array.of(0xff), '', 'Before: 1 B of binary data. After: 0 B of text'],
    ['two binary values', Uint8Array.of(0xff), Uint8Array.of(0xfe), 'The values differ'],
    ['a final newline', '8080', '8080\n', '8080 (no line break)'],
  ])('Compare is right or says that it is unavailable: %s', async (name, before, after, text) => {
    await create(`/compare/${name}`, before);
    await replace(`/compare/${name}`, after);
    const page = await ui().openAs('ann', `tree/compare/${name}`);
    await link(page, /^Compare/).click();
    await page.getByText(text).waitFor();
  });

  test('Compare and Restore report a value that fails to load', async () => {
    await create('/flaky', 'one');
    await replace('/flaky', 'two');
    const page = await ui().openAs('ann', 'tree/flaky');
    await page.route(/\?at=/, (route) => route.abort(), { times: 2 });
    await button(page, /^Restore/).click();
    await page.getByRole('dialog').getByText('The value could not be loaded').waitFor();
    await button(page, 'Cancel').click();
    await link(page, /^Compare/).click();
    await button(page, 'Retry').click();
    await page.locator('del', { hasText: 'one' }).waitFor();
  });
});

describe('texts promise only what happens', () => {
  test('a deleted value can be restored from the history that the toast opens', async () => {
    await create('/config/limits', 'one');
    await replace('/config/limits', 'two');
    const page = await ui().openAs('ann', 'tree/config/limits');
    await button(page, 'Delete').click();
    await page.getByText('The value can be restored').waitFor();
    await submit(page);
    await button(page, 'View history').click();
    await page.getByText('/config/limits was deleted.').waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    await button(page, 'Restore version 1').click();
    await submit(page);
    expect(await read('/config/limits')).toBe('two');
    await expect
      .poll(() => page.locator('.history li b').allTextContents(), POLL)
      .toEqual(['0', 'Deleted', '1', '0']);
  });

  test('Delete promises no restore of a value that the history cannot hold', async () => {
    await create('/huge', 'x\n'.repeat(150 * 1_024));
    const page = await ui().openAs('ann', 'tree/huge');
    await button(page, 'Delete').click();
    await page.getByText('Treat this as permanent').waitFor();
    await submit(page);
    expect(await button(page, 'View history').count()).toBe(0);
    expect(await ui().admin.history('/huge')).toEqual([]);
  });

  test('a deleted node is restored with its ACL', async () => {
    const acl = [{ scheme: 'world', id: 'anyone', permissions: 1 }];
    await ui().admin.create('/guarded', 'x', { acl });
    await ui().admin.delete('/guarded', { actor: 'test' });
    const page = await ui().openAs('ann', 'tree/guarded');
    await button(page, /^Restore/).click();
    await submit(page);
    expect((await ui().admin.acl('/guarded'))?.acl).toEqual(acl);
  });

  test('the equivalent command stores the same value', async () => {
    await create('/equivalent', 'first');
    const page = await ui().openAs('ann', 'tree/equivalent');
    page.on('dialog', (dialog) => dialog.accept());
    const endpoints = ui().cluster.endpoints.join(',');
    const env = { ...process.env, ROLLCALL_ENDPOINTS: endpoints, ROLLCALL_TOKEN: ui().tokens.ann };
    for (const text of ['-', '@team', '--verbose']) {
      await button(page, 'Edit').click();
      await editor(page).fill(text);
      await button(page, 'Review and save').click();
      const command = await page.locator('dialog .command code').textContent();
      const script = `rollcall() { "${process.execPath}" "${MAIN}" "$@"; }; ${command}`;
      await promisify(execFile)('bash', ['-c', script], { env });
      expect(await read('/equivalent')).toBe(text);
      await button(page, 'Cancel').click();
      await page.getByText('while you were editing').waitFor();
      await button(page, 'Discard').click();
    }
  });

  test('New node rejects an invalid path, and says that a node already exists', async () => {
    await create('/existing', '[server]\nport = 80\n');
    const page = await ui().openAs('ann', 'tree');
    await button(page, 'New node').click();
    const path = page.getByLabel('Path of the new node');
    await path.fill('/config/../x');
    await page.keyboard.press('Enter');
    await path.fill('/existing');
    await page.keyboard.press('Enter');
    await page.getByText('/existing already exists.').waitFor();
    await page.locator('textarea:focus').waitFor();
    await button(page, 'Continue from version 0').click();
    await expect.poll(() => editor(page).inputValue(), POLL).toBe('[server]\nport = 80\n');
    expect(await page.locator('.check').count()).toBe(0);
  });
});

describe('limited users', () => {
  test('a user with a grant for one path reaches it from the tree and from search', async () => {
    await create('/config/shared', 'visible');
    await create('/secrets/shared');
    const page = await ui().openAs('cy', 'tree');
    await link(page, '/config').click();
    await link(page, 'shared').click();
    await page.getByText('visible', { exact: true }).waitFor();
    await goTo(page, 'find?text=shared');
    await link(page, '/config/shared').waitFor();
    expect(await page.getByText('/secrets').count()).toBe(0);
  });

  test.each(['overview', 'services'])(
    '%s does not say that hidden services are absent',
    async (route) => {
      const page = await ui().openAs('cy', route);
      await page.getByText('No services that you may read are registered.').waitFor();
    },
  );

  test("a service's token can create its configuration, and is not told that it is read-only", async () => {
    const page = await ui().openAs('web', 'tree');
    await link(page, '/config/web').click();
    await button(page, 'Create it').click();
    await editor(page).fill('mine');
    await save(page);
    expect(await read('/config/web')).toBe('mine');
    expect(await page.locator('.menu .faint').textContent()).toBe('service:web');
    await goTo(page, 'cluster');
    await page.getByText('Sessions are shown only to cluster operators.').waitFor();
    expect(await page.getByText('There are no sessions').count()).toBe(0);
  });
});

describe('the documentation', () => {
  test('it opens without a sign-in, and shows the account after a reload', async () => {
    const { page } = await ui().open('overview');
    await page.getByLabel('Token').waitFor();
    await link(page, 'Documentation').click();
    await page.locator('main:focus h1', { hasText: 'Documentation' }).waitFor();
    await page.getByLabel('Settings', { exact: true }).click();
    await button(page, 'Sign in').click();
    await page.getByLabel('Token').fill(` Bearer ${ui().tokens.ann} `);
    await page.keyboard.press('Enter');
    await page.locator('.live', { hasText: 'Live' }).waitFor();
    await page.reload();
    await page.locator('.live', { hasText: 'Live' }).waitFor();
    await signOut(page);
  });

  test('search finds a document by its name', async () => {
    const page = await ui().openAs('cy', 'find?text=sdk');
    await link(page, 'Write a service').click();
    await page.locator('article.document').waitFor();
  });

  test('a document names the tab, and Back returns to the reading position', async () => {
    const { page } = await ui().open('docs/guides/sdk', { viewport: NARROW_VIEWPORT });
    await page.locator('article h1').waitFor();
    expect(await page.title()).not.toMatch(/^sdk/);
    const exit = page.locator('article a[href^="#docs/reference/"]').last();
    await exit.focus();
    await page.evaluate('new Promise(requestAnimationFrame)');
    const position = await page.evaluate('scrollY');
    expect(position).toBeGreaterThan(0);
    const heading = await page.locator('article h1').textContent();
    await page.keyboard.press('Enter');
    await page.locator('article h1', { hasNotText: heading! }).waitFor();
    await page.goBack();
    await page.locator('article h1', { hasText: heading! }).waitFor();
    await expect.poll(() => page.evaluate('scrollY'), POLL).toBe(position);
    expect(await exit.evaluate((element) => element.matches(':focus'))).toBe(true);
  });

  test('Tab continues from the section that a link has opened', async () => {
    const { page } = await ui().open('docs/guides/sdk');
    await page.locator('article h1').waitFor();
    await goTo(page, 'docs/reference/members?section=web-ui');
    await page.locator('#section-web-ui:focus').waitFor();
    await page.keyboard.press('Tab');
    const isAfterHeading = `document.getElementById('section-web-ui')
      .compareDocumentPosition(document.activeElement) === Node.DOCUMENT_POSITION_FOLLOWING`;
    expect(await page.evaluate(isAfterHeading)).toBe(true);
  });
});

describe('the overview', () => {
  test('it names a failed member, however many services have worse problems', async () => {
    const { cluster, openAs, admin } = ui();
    await createMany(60, (i) => admin.admin.setService(`down-${i}`, { fields: { expected: '1' } }));
    const members = await admin.members();
    const follower = members.find(({ role }) => role !== 'leader')!.name;
    const page = await openAs('ann', 'overview', follower === 'r1' ? 'r2' : 'r1');
    await page.getByText('The Rollcall cluster itself is healthy.').waitFor();
    cluster.signal(follower, 'SIGSTOP');
    onTestFinished(() => cluster.signal(follower, 'SIGCONT'));
    await page.locator('.issue', { hasText: `${follower} is not responding` }).waitFor();
    expect(await page.getByText('The Rollcall cluster itself is healthy.').count()).toBe(0);
    await link(page, 'Show all 60 unhealthy services').click();
    await page.getByText('60 of 61').waitFor();
  });
});

describe('old and new facts are not mixed', () => {
  test('in a failover, the cluster page never shows two leaders or blames a healthy member', async () => {
    const { cluster, openAs, admin } = ui();
    const leader = (await admin.members()).find(({ role }) => role === 'leader')!.name;
    const page = await openAs('ann', 'cluster', leader === 'r1' ? 'r2' : 'r1');
    await page.getByText('survives 1 member failure').waitFor();
    const getScreens = await recordScreens(page);
    cluster.signal(leader, 'SIGSTOP');
    onTestFinished(() => cluster.signal(leader, 'SIGCONT'));
    await page.getByText(`${leader} is not responding`).waitFor();
    await page.getByText('One more failure stops writes').waitFor();
    for (const screen of await getScreens()) {
      const leaders = screen.match(/^r\d\s+leader$/gm) ?? [];
      expect(leaders.length, screen).toBeLessThan(2);
      expect(screen).not.toMatch(/does not follow the leader|All members are responding/);
      if (screen.includes('survives 1')) expect(leaders.join()).toContain(leader);
    }
    expect((await getScreens()).at(-1)).toMatch(/^r\d\s+leader$/m);
  });
});
