/**
 * Tests that the web UI names the namespace in which it acts, and that it reports what a user may
 * not see as hidden, not as absent.
 */
import type { Page } from 'playwright-core';
import { describe, expect, test } from 'vitest';
import { freePorts } from '../../support/network/ports.js';
import { bigId, useLargeCatalog } from '../../support/ui/large-catalog.js';
import { button, link } from '../../support/ui/locators.js';

const catalog = useLargeCatalog();

const go = (page: Page, route: string) => page.goto(`${catalog().address()}#${route}`);
const readCommand = (page: Page) => page.locator('.command code').innerText();

/** Creates a namespace, and returns a client of it. */
async function createNamespace(namespace: string) {
  await catalog().bob.admin.createNamespace(namespace);
  return catalog().connectAsBob({ namespace });
}

describe('namespaces', () => {
  test("the bar, dialogs and commands name the namespace of the user's token", async () => {
    const staging = await createNamespace('staging');
    for (const i of [0, 1])
      await staging.register('big', { address: '127.9.0.1', port: 80 + i }, { id: bigId(i) });
    await staging.create('/limits', '1');
    const token = await staging.admin.access.createToken('ci', { roles: ['operator'] });
    const page = await catalog().openWithToken(token, 'services/big');
    expect.soft(await page.locator('.cluster-name').innerText()).toBe('Rollcall staging');
    const title = page.getByRole('dialog').getByRole('heading');
    await button(page, `Drain ${bigId(0)}`).click();
    await page.getByText('1 instance of big stays UP').waitFor();
    expect.soft(await title.innerText()).toContain('in rollcall, namespace staging?');
    expect.soft(await readCommand(page)).toContain('--namespace staging');
    await go(page, 'tree/limits');
    await button(page, 'Edit').click();
    await page.keyboard.type('0');
    await button(page, 'Review and save').click();
    expect(await title.innerText()).toContain('in rollcall, namespace staging?');
  });

  test.each([
    ['overview', 'overview?'],
    ['search', 'find?text=absent&'],
  ])('the command that the %s suggests registers in the namespace', async (namespace, route) => {
    const client = await createNamespace(namespace);
    const page = await catalog().openAsAnn(`${route}namespace=${namespace}`);
    const [port] = await freePorts(1);
    const [, flags = ''] = /rollcall (.*?) -- /.exec(await readCommand(page))!;
    const args = flags.replace('SERVICE', 'hello').replace(/PORT|8000/, String(port));
    const server = catalog().startAsBob(...args.split(' '), '--address', '127.0.0.1');
    await server.until(({ lines, err }) => /registered/.exec(lines + err) ?? undefined);
    expect((await client.instances('hello')).instances).toHaveLength(1);
  });
});

describe('read-only users', () => {
  test('hidden subscribers and events are not counted as none, and no action is offered', async () => {
    const { bob, openWithToken } = catalog();
    await bob.discover('big').ready();
    const token = await bob.admin.access.createToken('cy', { roles: ['caller'] });
    const page = await openWithToken(token, `services/big?open=${bigId(0)}&group=zone`);
    await page.locator('.details').waitFor();
    expect(await button(page, /^(Drain|Deregister|Promote)/).count()).toBe(0);
    expect.soft(await link(page, /^Subscribers/).innerText()).toBe('Subscribers');
    for (const route of ['overview', 'events']) {
      await go(page, route);
      await page.getByText('Instance and member events are shown only').waitFor();
      expect.soft(await page.locator('main').innerText()).toContain('events that you may see');
    }
  });
});
