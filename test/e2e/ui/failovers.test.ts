/**
 * Tests what the web UI states about primaries, suspects and other regions in a large catalog, and
 * that an action is refused if its target has changed while its dialog was open.
 */
import type { Page } from 'playwright-core';
import { describe, expect, onTestFinished, test } from 'vitest';
import { announceHost } from '../../support/agent/announce-host.js';
import { freePorts } from '../../support/network/ports.js';
import { TestRegion } from '../../support/regions/region.js';
import { findAccessibilityViolations } from '../../support/ui/browser.js';
import { runConcurrently, useLargeCatalog } from '../../support/ui/large-catalog.js';
import { button, confirm, link, section } from '../../support/ui/locators.js';

const catalog = useLargeCatalog();
const POLL = { timeout: 15_000 };

const go = (page: Page, route: string) => page.goto(`${catalog().address()}#${route}`);
const expectRefusal = (page: Page, reason: RegExp) =>
  page.getByRole('alert').filter({ hasText: 'not applied' }).getByText(reason).waitFor();

let port = 2_000;
/** Registers "service/id" on the host "service-id", with Bob's session. */
function register(name: string, role = 'replica') {
  const [service = '', id] = name.split('/');
  const options = { id, host: `${service}-${id}`, tags: { role } };
  return catalog().bob.register(service, { address: '127.9.0.1', port: port++ }, options);
}

async function findPrimary(service: string): Promise<string | undefined> {
  const { instances } = await catalog().bob.instances(service);
  return instances.find(({ annotations }) => annotations?.primary === 'current')?.id;
}

describe('primaries', () => {
  test('the page names the primary and its rivals, on whichever page their rows are', async () => {
    for (const id of ['zz-first', 'zz-second']) {
      const registration = await register(`big/${id}`, 'primary');
      onTestFinished(() => registration.close());
    }
    const page = await catalog().openAsAnn('overview');
    await page.locator('.issue', { hasText: 'CONFLICT' }).click();
    const card = section(page, 'Primary');
    await card.getByText('zz-first is the primary.').waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    await card.getByRole('link', { name: 'zz-second' }).click();
    await button(page, 'Promote').click();
    await page.getByRole('dialog').getByText('It replaces zz-first').waitFor();
    await confirm(page, 'Promote zz-second');
    await card.getByText('zz-second is the primary.').waitFor();
    expect(await findPrimary('big')).toBe('zz-second');
    await catalog().bob.admin.resetPrimary('big');
  });

  test('a promotion is refused after a failover that the user has not seen', async () => {
    await register('raced/a', 'primary');
    await register('raced/b', 'primary');
    const replica = await register('raced/c');
    const page = await catalog().openAsAnn('services/raced?open=b');
    await button(page, 'Promote').click();
    await replica.set({ tags: { role: 'primary' } });
    await confirm(page, 'Promote b');
    await expectRefusal(page, /c is now the primary/);
    expect(await findPrimary('raced')).toBe('c');
  });

  test('the dialogs say that a standby takes over from the primary, and it does', async () => {
    await register('db/a', 'primary');
    await register('db/b', 'primary');
    const page = await catalog().openAsAnn('hosts/db-a');
    const notice = page.getByRole('dialog').getByText('A standby becomes the primary of db.');
    await button(page, 'Drain host').click();
    await notice.waitFor();
    await go(page, 'services/db?open=a');
    await button(page, 'Deregister').click();
    await notice.waitFor();
    await button(page, 'Cancel').click();
    await button(page, 'Drain b').click();
    await page.getByText('1 instance of db stays UP').waitFor();
    expect(await notice.count()).toBe(0);
    await button(page, 'Cancel').click();
    await button(page, 'Drain a').click();
    await notice.waitFor();
    await confirm(page, 'Drain a');
    await expect.poll(() => findPrimary('db'), POLL).toBe('b');
  });
});

describe('the start of a problem', () => {
  /** Expects the time in the service's heading to stay while `change` adds an instance. */
  async function expectSameStart(service: string, problem: string, change: () => Promise<unknown>) {
    const page = await catalog().openAsAnn(`services/${service}`);
    const heading = page.locator('.head.service', { hasText: problem });
    const readStart = () => heading.locator('time').first().getAttribute('datetime');
    const start = await readStart();
    await change();
    await button(page, 'Drain added').waitFor();
    expect(await readStart()).toBe(start);
  }

  test('it does not move when an instance joins during a conflict of primaries', async () => {
    for (const id of ['a', 'b']) await register(`rivals/${id}`, 'primary');
    await expectSameStart('rivals', 'has the primary tag', () => register('rivals/added'));
  });

  test('it does not move when an instance joins during a failover to another region', async () => {
    const { admin } = catalog().bob;
    const south = await TestRegion.start('south');
    await south.add('moved', 's');
    await register('moved/a');
    await admin.addRegion('south', { endpoints: [south.listeners.grpc], services: ['moved'] });
    await admin.setService('moved', { fields: { regions: 'south,dc1' } });
    await expectSameStart('moved', 'failed over', () => register('moved/added'));
  });
});

describe('hosts and sessions', () => {
  test("a host's drain does not replace one that a colleague has added", async () => {
    const { bob } = catalog();
    await Promise.all(['pair/a', 'pair/b'].map((name) => register(name)));
    const page = await catalog().openAsAnn('hosts/pair-a');
    await button(page, 'Drain host').click();
    await button(page, 'Drain pair-a').waitFor();
    await bob.admin.drainHost('pair-a', { reason: 'bad disk', until: Date.now() + 600_000 });
    await confirm(page, 'Drain pair-a');
    await expectRefusal(page, /bad disk/);
    expect((await bob.admin.host('pair-a'))?.drain?.reason).toBe('bad disk');
  });

  test('the removal of a host does not lift a drain that a colleague has added', async () => {
    const { bob, bobToken: token, cluster } = catalog();
    const stopAgent = await announceHost(cluster.endpoints, 'retired', '127.9.0.7', { token });
    await stopAgent();
    const page = await catalog().openAsAnn('hosts/retired');
    await button(page, 'Remove host').click();
    await bob.admin.drainHost('retired', { reason: 'bad disk' });
    await confirm(page, 'Remove retired');
    await expectRefusal(page, /bad disk/);
    expect((await bob.admin.host('retired'))?.drain?.reason).toBe('bad disk');
  });

  test('Revoke lists all nodes of a session, and is refused if it has gained one', async () => {
    const owner = catalog().connectAsBob({ label: 'owner' });
    const add = (service: string, id: string) =>
      owner.register(service, { address: '127.9.0.2', port: port++ }, { id });
    await runConcurrently(30, (i) => add('owned', `n${i}`));
    const page = await catalog().openAsAnn('cluster');
    const dialog = page.getByRole('dialog');
    await page.locator('tr', { hasText: '30 nodes' }).getByRole('button').click();
    await dialog.getByText('Their names').click();
    await dialog.getByText(/owned\/n9$/).waitFor();
    await add('late', 'a');
    await confirm(page, 'Revoke session');
    await expectRefusal(page, /nodes have changed/);
    await dialog.getByText('It owns 31 nodes').waitFor();
    expect((await owner.instances('late')).instances).toHaveLength(1);
    await confirm(page, 'Revoke session');
    await page.getByText('The session of owner was revoked.').waitFor();
    expect((await catalog().bob.instances('late')).instances).toEqual([]);
  });
});

describe('suspects', () => {
  test('a count of lost instances that has reached its limit says so', async () => {
    const { bob, connectAsBob, openAsAnn } = catalog();
    const owner = connectAsBob({ label: 'doomed' });
    await runConcurrently(60, (i) =>
      owner.register('doomed', { address: '127.9.0.3', port: port++ }, { id: `n${i}` }),
    );
    for await (const { id, label } of bob.admin.sessions())
      if (label === 'doomed') await bob.admin.revokeSession(id);
    const page = await openAsAnn('services/doomed');
    await page.getByText('0 UP, 50+ LOST').waitFor();
  });

  test('a suspect has not registered again, and returns after Deregister as the dialog says', async () => {
    const { bob, startAsBob, openAsAnn } = catalog();
    const [serverPort] = await freePorts(1);
    const flags = `--id a --address 127.0.0.1 --port ${serverPort} --session-timeout 4s`;
    const server = startAsBob('register', 'frozen', ...flags.split(' '));
    const healthy = await register('frozen/b');
    const page = await openAsAnn('services/frozen');
    await button(page, 'Drain a').waitFor();
    const frozenAt = Date.now();
    server.kill('SIGSTOP');
    await page.locator('tr.gone', { hasText: 'lost' }).waitFor();
    await healthy.close();
    const row = page.locator('tr', { hasText: 'SUSPECT' });
    await row.waitFor();
    const registeredAt = await row.locator('time').getAttribute('datetime');
    expect.soft(Date.parse(registeredAt!)).toBeLessThan(frozenAt);
    await link(page, 'Departures 2').click();
    await page.getByText('It is served as a suspect.').waitFor();
    expect(await page.getByText('registered again').count()).toBe(0);
    await go(page, 'services/frozen?open=a');
    await button(page, 'Deregister').click();
    await page.getByText('registers again when it reconnects').waitFor();
    await page.getByLabel('Type “frozen” to confirm').fill('frozen');
    await confirm(page, 'Deregister a');
    await page.getByText('frozen/a was deregistered.').waitFor();
    server.kill('SIGCONT');
    await expect.poll(async () => (await bob.instances('frozen')).instances.length, POLL).toBe(1);
  });
});

describe('regions', () => {
  test("another region's copies have a pager, and the filter and search find them", async () => {
    const { bob, openAsAnn } = catalog();
    const west = await TestRegion.start('west');
    await runConcurrently(250, (i) => west.add('big', `w${String(i).padStart(3, '0')}`));
    await west.add('big', 'zz', { address: '127.20.0.2' });
    await bob.admin.addRegion('west', { endpoints: [west.listeners.grpc], services: ['big'] });
    const page = await openAsAnn('services/big');
    const copies = page.locator('p.traffic', { hasText: '@west:' });
    const list = section(page, 'Other regions and unserved suspects');
    await list.getByText('1 to 200 of 251').waitFor();
    await list.getByRole('link', { name: 'Next' }).click();
    await list.getByText('201 to 251 of 251').waitFor();
    expect(await copies.count()).toBe(51);
    await go(page, 'find?text=127.20.0.2');
    await link(page, 'big/@west:zz').click();
    await expect.poll(() => copies.count(), POLL).toBe(1);
    expect(await page.getByText('No instance matches').count()).toBe(0);
  });
});
