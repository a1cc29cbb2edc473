/**
 * Tests that the pages of services, hosts, events and search state only what is true of a catalog
 * that fits on no page, and that their actions affect what they name while another operator works.
 */
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { findAccessibilityViolations } from '../../support/ui/browser.js';
import {
  BIG_INSTANCES,
  bigId,
  runConcurrently,
  useLargeCatalog,
} from '../../support/ui/large-catalog.js';
import { button, confirm, link, section } from '../../support/ui/locators.js';

const catalog = useLargeCatalog();
const POLL = { timeout: 15_000 };

const go = (page: Page, route: string) => page.goto(`${catalog().address()}#${route}`);
const readScroll = (page: Page) => page.evaluate('scrollY');

let port = 2_000;
/** Registers "service/id" with Bob's session. */
function register(name: string, options: { host?: string; static?: boolean } = {}) {
  const [service = '', id] = name.split('/');
  return catalog().bob.register(service, { address: '10.9.0.1', port: port++ }, { id, ...options });
}

async function listIds(service: string): Promise<string[]> {
  return (await catalog().bob.instances(service)).instances.map(({ id }) => id).sort();
}

async function listOverrides(service: string) {
  const overrides = await catalog().bob.admin.overrides({ service });
  return overrides.map(({ id, reason }) => `${id}: ${reason}`);
}

describe('a page is not the whole', () => {
  test('the header and the drain of a group cover its instances on all pages', async () => {
    const page = await catalog().openAsAnn('services/big?group=zone');
    const header = (zone: string) => page.locator('tr.group', { hasText: zone });
    await header('eu-d').getByText('500 of 500 UP').waitFor();
    await header('eu-b').getByRole('button', { name: 'Drain these 500' }).click();
    await page.getByText('1,500 instances of big stay UP').waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    await confirm(page, 'Drain 500');
    await button(page, 'Undo').waitFor({ timeout: 90_000 });
    await header('eu-b')
      .getByText(/^0 of 500 UP/)
      .waitFor();
    const { instances } = await catalog().bob.instances('big');
    const drained = instances.filter(({ state }) => state === 'DRAINING');
    expect(drained.map(({ zone }) => zone)).toEqual(Array(500).fill('eu-b'));
    await header('eu-d').getByRole('link').click();
    await page.getByText('1,501 to 1,700 of 2,000').waitFor();
    await button(page, bigId(3)).waitFor();
    await runConcurrently(500, (i) => catalog().bob.admin.undrain('big', drained[i]!.id));
  }, 150_000);

  test('the filter matches zones, the pager reaches the rest, and Copy takes all pages', async () => {
    const page = await catalog().openAsAnn('services/big?find=eu-c');
    await page.getByText('1 to 200 of 500').waitFor();
    await link(page, 'Next').click();
    await page.getByText('201 to 400 of 500').waitFor();
    expect(await readScroll(page)).toBe(0);
    await page.getByRole('button', { name: /^Copy names/ }).click();
    await page.getByText('Copied').waitFor();
    const text: string = await page.evaluate('navigator.clipboard.readText()');
    expect(text.split('\n')).toEqual(Array.from({ length: 500 }, (_, i) => bigId(4 * i + 2)));
  });

  test('search finds tags, puts exact matches first, and leads to all results', async () => {
    const page = await catalog().openAsAnn('find?text=shard%3Ds177');
    const results = section(page, 'Instances').locator('li');
    await expect.poll(() => results.count(), POLL).toBe(11);
    await go(page, 'find?text=10.7.9.2');
    await results.first().getByText('UP, 10.7.9.2:80').waitFor();
    await go(page, 'find?text=canary%3Dtrue');
    await link(page, 'Show all 250 instances').click();
    await link(page, 'Next').click();
    await page.getByText('201 to 250 of 250').waitFor();
    expect(await results.count()).toBe(50);
    await go(page, 'find?text=port');
    await page.getByText('matches “port”').waitFor();
  });

  test('the pages of the events omit none of those that share a millisecond', async () => {
    const count = 260;
    await runConcurrently(count, (i) =>
      catalog().bob.admin.drain('absent', `n${i}`, { reason: 'burst' }),
    );
    const page = await catalog().openAsAnn('events?find=burst');
    const texts = page.locator('.event-list .text bdi');
    await link(page, 'Earlier').waitFor();
    const firstPage = await texts.allInnerTexts();
    await link(page, 'Earlier').click();
    await expect.poll(() => texts.count(), POLL).toBe(count - firstPage.length);
    expect(new Set([...firstPage, ...(await texts.allInnerTexts())]).size).toBe(count);
    expect(await readScroll(page)).toBe(0);
  });

  test('an event says so if its counts are those of a sample', async () => {
    const page = await catalog().openAsAnn('events?kind=instances');
    await page.getByText(/^2\d{3} instances.* big \d+.*\(in a sample of 1\d{3}\)$/).waitFor();
  });

  test('a count on the overview leads to its services, and a page past the end shows the last', async () => {
    const { bob } = catalog();
    await bob.admin.drain('big', bigId(1));
    const page = await catalog().openAsAnn('overview');
    await page.locator('.state.draining a').click();
    await link(page, 'big').waitFor();
    await bob.admin.undrain('big', bigId(1));
    await go(page, 'services?find=other-299+&from=200');
    await link(page, 'other-299').waitFor();
  });

  test('a host with many instances has a pager', async () => {
    const page = await catalog().openAsAnn('hosts/10.8.0.1');
    await link(page, 'Next').click();
    await page.getByText('201 to 300 of 300').waitFor();
  });

  test('a drain or deregistration is refused if a colleague has changed the instance', async () => {
    const { bob } = catalog();
    await Promise.all(['a', 'b', 'c'].map((id) => register(`raced/${id}`, { static: true })));
    const page = await catalog().openAsAnn('services/raced?open=b');
    await button(page, 'Drain a').click();
    await page.getByText('stay UP').waitFor();
    await bob.admin.drain('raced', 'a', {
      actor: 'bob',
      reason: 'bad disk',
      until: Date.now() + 600_000,
    });
    await confirm(page, 'Drain a');
    await page
      .getByRole('alert')
      .getByText(/not applied.*bob.*bad disk/)
      .waitFor();
    await button(page, 'Cancel').click();
    await button(page, 'Deregister').click();
    await button(page, 'Deregister b').waitFor();
    await bob.deregister('raced', 'b');
    await register('raced/b', { static: true });
    await confirm(page, 'Deregister b');
    await page.getByRole('alert').getByText('not applied').waitFor();
    expect(await listIds('raced')).toEqual(['a', 'b', 'c']);
    expect(await listOverrides('raced')).toEqual(['a: bad disk']);
    await bob.admin.undrain('raced', 'a');
  });
});

describe('state goes with its page', () => {
  test('a bulk selection stays with its service, spans its pages, and ends with the drain', async () => {
    await register(`twin/${bigId(0)}`);
    const page = await catalog().openAsAnn(`services/big?open=${bigId(0)}`);
    const select = () => page.getByLabel('Select for bulk drain').check();
    await select();
    await go(page, 'services/twin');
    await link(page, 'Instances 1').waitFor();
    expect(await page.locator('.chosen').count()).toBe(0);
    await go(page, `services/big?open=${bigId(2)}`);
    await select();
    await link(page, 'Next').click();
    await button(page, bigId(200)).click();
    await select();
    await button(page, 'Drain 2').click();
    await confirm(page, 'Drain 2');
    await button(page, 'Undo').waitFor();
    expect(await listOverrides('big')).toEqual([`${bigId(2)}: planned`, `${bigId(200)}: planned`]);
    expect(await page.locator('.chosen').count()).toBe(0);
    await catalog().bob.admin.drain('big', bigId(2), { reason: 'bad disk' });
    await button(page, 'Undo').click();
    await page.getByText(/Only 1 of 2 drains were lifted.*bad disk/).waitFor();
    expect(await listOverrides('big')).toEqual([`${bigId(2)}: bad disk`]);
    await catalog().bob.admin.undrain('big', bigId(2));
  });

  test('a dialog needs a real reason, and closes when the user goes back', async () => {
    const page = await catalog().openAsAnn('services');
    await go(page, `services/big?find=${bigId(5)}`);
    await button(page, `Drain ${bigId(5)}`).click();
    await confirm(page, `Drain ${bigId(5)}`, '  ');
    await page.locator('dialog input:invalid').waitFor();
    await page.goBack();
    await page.getByRole('dialog').waitFor({ state: 'detached' });
    expect(await listOverrides('big')).toEqual([]);
  });

  test('unsaved settings are discarded only after a confirmation', async () => {
    const page = await catalog().openAsAnn('services/big?tab=settings');
    const field = page.getByLabel('minimumHealthy');
    await field.fill('40');
    for (const action of ['dismiss', 'accept'] as const) {
      await expect.poll(() => page.url(), POLL).toContain('tab=settings');
      expect(await field.inputValue()).toBe('40');
      const handled = page.waitForEvent('dialog').then((dialog) => dialog[action]());
      await Promise.all([handled, link(page, 'Graphs').click()]);
    }
    await field.waitFor({ state: 'detached' });
  });
});

describe('texts are true', () => {
  test('Deregister needs no reason, and the instance stays away as the dialog says', async () => {
    const registration = await register('lone/a');
    const page = await catalog().openAsAnn('services/lone?open=a');
    await button(page, 'Deregister').click();
    await page.getByText('does not return until its process restarts').waitFor();
    await page.getByText('It is the last instance of lone.').waitFor();
    await page.getByLabel('Type “lone” to confirm').fill('lone');
    await confirm(page, 'Deregister a', '');
    await page.getByText('lone/a was deregistered.').waitFor();
    await vi.waitFor(() => expect(registration.state).toBe('DEREGISTERED'), POLL);
    expect(await listIds('lone')).toEqual([]);
    await register('lone/a');
    await button(page, 'Drain a').waitFor();
  });

  test('a block can be seen and lifted after a reload', async () => {
    await Promise.all(['a', 'b'].map((id) => register(`barred/${id}`, { static: true })));
    const page = await catalog().openAsAnn('services/barred?open=a');
    await button(page, 'Deregister').click();
    await page.getByLabel('Block for').selectOption('1h');
    await confirm(page, 'Deregister a', 'bad build');
    await page.getByText('is blocked until').waitFor();
    await expect(register('barred/a', { static: true })).rejects.toThrow(/by ann/);
    await go(page, 'services/barred?tab=departures');
    await page.reload();
    await page.getByText(/blocked by ann: “bad build”, until/).waitFor();
    await page.getByText('The operator ann deregistered it').waitFor();
    await button(page, 'Unblock a').click();
    await page.getByText('The block of barred/a is lifted.').waitFor();
    await register('barred/a', { static: true });
  });

  test('search shows the state of an instance, and lists hosts', async () => {
    const registration = await register('sick/ailing', { host: 'ailing-host' });
    await registration.reportCheck({ id: 'db', status: 'critical' });
    const page = await catalog().openAsAnn('find?text=ailing');
    const result = section(page, 'Instances').locator('li');
    await result.getByText(/^DOWN, 10\.9\.0\.1:\d+ on ailing-host/).waitFor();
    expect(await result.locator('.icon-down').count()).toBe(1);
    await section(page, 'Hosts').getByRole('link', { name: 'ailing-host' }).waitFor();
  });

  test('groups, filters, events and search know an instance by the name of its host', async () => {
    const registrations = [];
    for (const n of [1, 2, 3, 4, 5])
      registrations.push(await register(`spread/n${n}`, { host: `node${n}` }));
    const page = await catalog().openAsAnn('services/spread');
    await page.getByLabel('Group by').selectOption('host');
    await expect.poll(() => page.locator('tr.group').count(), POLL).toBe(5);
    await page.getByLabel(/^Filter by/).fill('node5');
    await expect
      .poll(() => page.locator('tr.is-UP th button').allInnerTexts(), POLL)
      .toEqual(['n5']);
    await go(page, 'hosts/node5');
    await page.getByText('1 of 1 UP').waitFor();
    await registrations[4]!.close();
    await link(page, 'Search its departures and events').waitFor();
    expect(await page.locator('main').innerText()).toMatch(
      /^node5\s+Search its departures and events$/,
    );
    await link(page, 'Search its departures and events').click();
    await section(page, 'Departed instances').getByText('spread/n5').waitFor();
    await go(page, 'events?find=node5&kind=instances');
    await page.getByRole('heading', { name: 'Events', level: 1 }).waitFor();
    await expect
      .poll(() => page.locator('.event-list .kind').allInnerTexts(), POLL)
      .toEqual(['left', 'joined']);
    await go(page, `events?find=${bigId(BIG_INSTANCES - 2)}&kind=instances`);
    await page
      .getByText(`including big/${bigId(BIG_INSTANCES - 2)}`)
      .first()
      .waitFor();
  });

  test('the calls panel counts the calls that found no instance as failed', async () => {
    const { bob } = catalog();
    await register('outage/a');
    const discovery = await bob.discover('outage').ready();
    await bob.admin.drain('outage', 'a', { force: true });
    await vi.waitFor(() => expect(discovery.instances[0]?.state).not.toBe('UP'), POLL);
    await runConcurrently(20, () =>
      expect(discovery.run(async () => {}, { timeoutMs: 100 })).rejects.toThrow(),
    );
    const page = await catalog().openAsAnn('services/outage');
    const failed = page.locator('.numbers div', { hasText: 'failed (100' }).locator('dd');
    expect(await failed.innerText({ timeout: 40_000 })).toBe('20');
  });
});

describe('old and new facts are not mixed', () => {
  test('the rate of calls that have just begun does not include the time before them', async () => {
    await register('fresh/a');
    const discovery = await catalog().bob.discover('fresh').ready();
    const page = await catalog().openAsAnn('services/fresh');
    const startMs = performance.now();
    let count = 0;
    const timer = setInterval(() => {
      for (; count < (performance.now() - startMs) / 10; count++) discovery.acquire().report('ok');
    }, 20);
    onTestFinished(() => clearInterval(timer));
    const rate = page.locator('.numbers div', { hasText: 'req/s' }).locator('dd');
    await rate.waitFor({ timeout: 40_000 });
    await expect
      .poll(async () => Math.abs(Number(await rate.innerText()) - 100), POLL)
      .toBeLessThan(15);
  });

  test.each(['', 'DOWN'])(
    'with the state filter "%s", an open instance that recovers is UP',
    async (state) => {
      const registration = await register('big/zz-late');
      await registration.reportCheck({ id: 'db', status: 'critical', output: 'no database' });
      const page = await catalog().openAsAnn(`services/big?state=${state}`);
      await button(page, 'zz-late').click();
      await page.locator('.details').getByText('no database').waitFor();
      await registration.reportCheck({ id: 'db', status: 'passing' });
      const row = page.locator('tr.is-UP', { hasText: 'zz-late' });
      await row.getByText('outside this page or filter').waitFor();
      expect(await page.getByText('no database').count()).toBe(0);
      await page.reload();
      await row.waitFor();
      await page.locator('.details').getByText('It receives traffic.').waitFor();
      await registration.close();
    },
  );
});
