/**
 * Tests that the web UI keeps the history of an outage, states the true effect of a drain, and can
 * undo in bulk what it did in bulk, while another operator works.
 */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { findAccessibilityViolations } from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';
import { runConcurrently } from '../../support/ui/large-catalog.js';
import { button, confirm, link, section } from '../../support/ui/locators.js';

const ui = useUiFixture({ members: 1 });
const POLL = { timeout: 15_000 };

const go = (page: Page, route: string) => page.goto(`${ui().address()}#${route}`);
const open = async (route: string) => (await ui().open(route)).page;

let port = 1_000;
/** Registers static instances. `describe` returns the options of each ID. */
function register(service: string, ids: readonly string[], describe = (_: string) => ({})) {
  return runConcurrently(ids.length, (i) => {
    const options = { id: ids[i], static: true, ...describe(ids[i]!) };
    return ui().client.register(service, { address: '10.9.0.1', port: port++ }, options);
  });
}

const numbered = (count: number) => Array.from({ length: count }, (_, i) => `i${100 + i}`);

async function listDrained(service: string): Promise<string[]> {
  return (await ui().client.admin.overrides({ service })).map(({ id }) => id);
}

/** Holds the requests that match, until the returned function is called. */
async function hold(page: Page, pattern: RegExp): Promise<() => void> {
  const { promise, resolve } = Promise.withResolvers<void>();
  await page.route(pattern, (route) => promise.then(() => route.continue()));
  return resolve;
}

test('a failure stays in Events, search and `why` after a drain and an undrain', async () => {
  const { client, processes } = ui();
  let isHealthy = true;
  const probe = () => {
    if (!isHealthy) throw new Error('database unreachable');
    return true;
  };
  await register('shop', ['b']);
  const checks = [{ id: 'ready', probe, intervalMs: 200 }];
  await client.register('shop', { address: '10.9.0.2', port: 80 }, { id: 'a', checks });
  const page = await open('services/shop?find=a');
  await page.locator('tr.is-UP').waitFor();
  isHealthy = false;
  await page.locator('tr.is-DOWN').waitFor();
  await button(page, 'Drain a').click();
  await confirm(page, 'Drain a');
  isHealthy = true;
  await page.getByText('database unreachable').waitFor({ state: 'detached' });
  await button(page, 'Undrain a').click();
  await page.locator('tr.is-UP').waitFor();
  const failure = page.getByText(/^shop\/a: check ready is critical: .*database unreachable$/);
  await go(page, 'events?find=shop');
  await failure.waitFor();
  const rows = await page.locator('.event-list li').allInnerTexts();
  const find = (pattern: RegExp) => rows.findIndex((row) => pattern.test(row));
  expect(find(/is critical/)).toBeGreaterThan(find(/\bdrain\b/));
  expect(rows.join()).not.toContain('no result');
  await go(page, 'find?text=database+unreachable');
  await section(page, 'Events').locator(failure).waitFor();
  expect((await processes.run('why', 'shop/a')).out).toMatch(/critical .* ago .*unreachable/);
});

describe('search and navigation', () => {
  test('a new search leaves the list and the page of the previous one', async () => {
    await register('wide', numbered(250), () => ({ zone: 'zone-a' }));
    await register('billing', ['a']);
    const page = await open('find?text=zone-a');
    await link(page, 'Show all 250 instances').click();
    await link(page, 'Next').click();
    await page.getByText('201 to 250 of 250').waitFor();
    await page.getByRole('searchbox').fill('billing');
    await section(page, 'Services').getByRole('link', { name: 'billing' }).waitFor();
  });

  test('Back and Forward return to the scroll position of a list', async () => {
    await register('long', numbered(150), () => ({ zone: 'zone-long' }));
    const page = await open('find?text=zone-long&list=instances');
    const readScroll = () => page.evaluate('Math.round(scrollY)');
    await link(page, 'long/i220').scrollIntoViewIfNeeded();
    const position = await readScroll();
    expect(position).toBeGreaterThan(1_000);
    await link(page, 'long/i220').click();
    await button(page, 'Drain i220').waitFor();
    expect(await readScroll()).toBe(0);
    await page.goBack();
    await expect.poll(readScroll, POLL).toBe(position);
    await page.goForward();
    await expect.poll(readScroll, POLL).toBe(0);
  });

  test('the row of another instance is neither shown nor usable while a link loads', async () => {
    await register('linked', ['a', 'b', 'c']);
    const page = await open('find?text=linked/');
    await link(page, 'linked/a').click();
    await button(page, 'Drain a').waitFor();
    await page.goBack();
    const releaseB = await hold(page, /views\/service\?.*find=b/);
    await link(page, 'linked/b').click();
    await page.getByRole('heading', { name: 'linked', exact: true }).waitFor();
    expect(await page.locator('main table').count()).toBe(0);
    releaseB();
    await button(page, 'Drain b').waitFor();
    const releaseC = await hold(page, /views\/service\?.*find=c/);
    await go(page, 'services/linked?find=c');
    await page.locator('[inert] table').waitFor();
    releaseC();
    await button(page, 'Drain c').click();
  });

  test('an instance that leaves while the user is in the table is listed once', async () => {
    await register('leaving', ['first', 'second']);
    const page = await open('services/leaving');
    await button(page, 'Drain first').focus();
    await ui().client.deregister('leaving', 'second');
    await page.getByText('It is no longer in this list (deregistered).').waitFor();
    expect(await page.locator('tr', { hasText: 'second' }).count()).toBe(1);
  });
});

describe('bulk drains', () => {
  test('a drain of a zone shows its progress, and is lifted in bulk after a reload', async () => {
    const ids = numbered(80);
    await register('zoned', ids, (id) => ({ zone: id < 'i173' ? 'a' : 'b' }));
    await ui().client.admin.drain('zoned', 'i100', { reason: 'bad disk' });
    const page = await open('services/zoned?group=zone');
    const release = await hold(page, /i172\/override/);
    await button(page, 'Drain these 72').click();
    await confirm(page, 'Drain 72');
    await page.getByRole('dialog').getByText('71 of 72').waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    release();
    await button(page, 'Undo').waitFor();
    await page.reload();
    await button(page, 'Undrain these 73').click();
    await page.getByText(/1 instance drained by .*bad disk/).waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    await confirm(page, 'Undrain 72', 'finished');
    await page.getByText('The drain of 72 instances of zoned is lifted.').waitFor();
    expect(await listDrained('zoned')).toEqual(['i100']);
  });

  test('the drains of instances that have left are lifted with the others', async () => {
    const { client } = ui();
    await register('stopped', ['a', 'b', 'c']);
    for (const id of ['a', 'b']) await client.admin.drain('stopped', id, { reason: 'reboot' });
    await client.deregister('stopped', 'a');
    const page = await open('services/stopped');
    await button(page, 'Undrain all 2').click();
    await confirm(page, 'Undrain 2');
    await expect.poll(() => listDrained('stopped'), POLL).toEqual([]);
  });

  async function select(service: string, ids: readonly string[]): Promise<Page> {
    const page = await open(`services/${service}`);
    for (const id of ids) {
      await button(page, id).click();
      await page
        .locator(`tr:has(button.open:text-is("${id}"), bdi:text-is("${id}")) + tr.opened`)
        .getByLabel('Select for bulk drain')
        .check();
    }
    return page;
  }

  test('the dialog names the selected instances that a colleague has drained or deregistered', async () => {
    const { client } = ui();
    await register('stale', ['a', 'b', 'c', 'd']);
    const page = await select('stale', ['a', 'b', 'c']);
    await client.admin.drain('stale', 'a', { actor: 'bob', reason: 'bad disk' });
    await client.deregister('stale', 'b');
    await button(page, 'Drain 3').click();
    await expect
      .poll(() => page.locator('dialog .skipped').allInnerTexts(), POLL)
      .toEqual([
        expect.stringMatching(/^Already drained by bob.*bad disk.*\sa$/s),
        expect.stringMatching(/^No longer registered.*\sb$/s),
      ]);
    await confirm(page, 'Drain c');
    await button(page, 'Undo').waitFor();
    expect(await listDrained('stale')).toEqual(['a', 'c']);
  });

  test('an instance that leaves while the dialog is open is not drained, and the rest can be undone', async () => {
    await register('racing', ['a', 'b', 'c']);
    const page = await select('racing', ['a', 'b']);
    await button(page, 'Drain 2').click();
    await page.getByText('1 instance of racing stays UP').waitFor();
    await ui().client.deregister('racing', 'a');
    await confirm(page, 'Drain 2');
    await page
      .getByText('Only 1 of 2 instances were drained: racing/a is no longer registered')
      .waitFor();
    expect(await listDrained('racing')).toEqual(['b']);
    await button(page, 'Undo').click();
    await expect.poll(() => listDrained('racing'), POLL).toEqual([]);
  });
});

describe('statements are true', () => {
  test('the dialogs of an instance and a host do not count idle instances as serving', async () => {
    const version = (id: string) => ({ host: id, tags: { version: id.slice(0, 3) } });
    await register('mixed', ['old1', 'old2', 'new1', 'new2'], version);
    const split = ['split', 'mixed', 'version=new', '--weight', '0'];
    expect(await ui().processes.run(...split)).toMatchObject({ code: 0 });
    const page = await open('services/mixed');
    await button(page, 'Drain old1').click();
    await page.getByText('1 instance of mixed takes all traffic. 2 more are UP without').waitFor();
    await go(page, 'hosts/old1');
    await button(page, 'Drain host').click();
    await page.getByRole('cell', { name: '3 (2 without traffic)' }).waitFor();
  });

  test('the host list shows a drain although another service is UP there', async () => {
    await register('first', ['a', 'b'], (id) => ({ host: `shared-${id}` }));
    await ui().client.admin.drainHost('shared-a', { reason: 'reboot' });
    await register('second', ['a'], () => ({ host: 'shared-a' }));
    const page = await open('hosts?find=shared-a');
    await page.getByText('drained, 1 of 2 UP').waitFor();
  });

  test('before the first report, the overview does not claim that no caller reports', async () => {
    await register('uncalled', ['a']);
    const page = await open('overview');
    await page.getByText(/No calls were reported in the last minute.*every 10 s/).waitFor();
  });
});
