/** Tests the web UI's hosts, callers and instance table in a browser, against a real cluster. */
import type { Page } from 'playwright-core';
import { expect, onTestFinished, test } from 'vitest';
import type { Client } from '../../../src/client/index.js';
import { formatAgentLabel } from '../../../src/common/codec/agent-label.js';
import { announceHost } from '../../support/agent/announce-host.js';
import { connect } from '../../support/client/connect.js';
import {
  findAccessibilityViolations,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
  WIDE_VIEWPORT,
} from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

function connectAs(label: string): Client {
  const client = connect(uiFixture().cluster.endpoints, { label });
  onTestFinished(() => client.close());
  return client;
}

const at = (host: number, port = 8080) => ({ address: `10.0.0.${host}`, port });
const FAILING_CHECKS = [
  { id: 'alive', status: 'passing' },
  {
    id: 'http',
    status: 'critical',
    output:
      'GET http://10.0.0.1:8080/health: 503 Service Unavailable: the database pool is exhausted',
  },
] as const;

/** Checks accessibility and overflow, in wide light mode and in narrow dark mode. */
async function checkLayout(page: Page): Promise<void> {
  for (const [colorScheme, viewport] of [
    ['dark', NARROW_VIEWPORT],
    ['light', WIDE_VIEWPORT],
  ] as const) {
    await page.setViewportSize(viewport);
    await page.emulateMedia({ colorScheme });
    expect(await findAccessibilityViolations(page)).toEqual([]);
    expect(await measureHorizontalOverflow(page)).toBe(0);
  }
}

async function listDrained(): Promise<string[]> {
  const instances = (await uiFixture().client.admin.hosts()).flatMap((host) => host.instances);
  return instances
    .filter(({ overridden }) => overridden)
    .map(({ service, id }) => `${service}/${id}`);
}

test('a host shows its checks, and is drained after a preview of the impact and undrained', async () => {
  const [one, two] = [connectAs('one'), connectAs('two')];
  const report = {
    problems: ['registration_refused'],
    refusals: [{ service: 'web', code: 'DENIED' }],
  };
  const stopAgent = await announceHost(uiFixture().cluster.endpoints, 'node1', '10.0.0.1', {
    report,
  });
  await one.register('web', at(1), { id: 'node1' });
  await one.register('search', at(1, 9200), { id: 'node1', checks: FAILING_CHECKS });
  await two.register('web', at(2), { id: 'node2' });
  await connectAs('mail').register('mail', at(3), { id: 'a' });
  const { page, browserErrors } = await uiFixture().open('overview');
  await page.getByRole('link', { name: 'Hosts' }).first().click();
  await page.getByRole('link', { name: '10.0.0.3' }).waitFor();
  await page.getByText('agent: registration_refused').waitFor();
  await checkLayout(page);
  await page.getByRole('link', { name: 'node1' }).click();
  await page.getByRole('cell', { name: /the database pool is exhausted/ }).waitFor();
  await page.getByText('cannot register web (DENIED)').waitFor();
  await checkLayout(page);
  await page.getByRole('button', { name: 'Drain host' }).click();
  await page.getByRole('row', { name: 'web 2 1' }).waitFor();
  await page.getByLabel('Reason').fill('reboot');
  await checkLayout(page);
  await page.getByRole('button', { name: 'Drain node1' }).click();
  await page.getByText('2 DRAINING').waitFor();
  expect(await listDrained()).toEqual(['search/node1', 'web/node1']);
  await page.getByRole('button', { name: 'Undrain host' }).click();
  await page.getByRole('button', { name: 'Undrain node1' }).click();
  await page.getByText('1 of 2 UP').waitFor();
  expect(await listDrained()).toEqual([]);
  expect(browserErrors).toEqual([]);
  await stopAgent();
  await page.getByRole('button', { name: 'Remove host' }).click();
  await page.getByRole('button', { name: 'Remove node1' }).click();
  await page.getByRole('link', { name: '10.0.0.1' }).waitFor();
});

test('a drain is rejected if the host became the last one of a service while its dialog was open', async () => {
  const other = connectAs('other');
  await other.register('cart', at(5), { id: 'b' });
  await connectAs('cart').register('cart', at(4), { id: 'a', host: 'node4' });
  const { page } = await uiFixture().open('hosts/node4');
  await page.getByRole('button', { name: 'Drain host' }).click();
  await page.getByLabel('Reason').fill('reboot');
  await page.getByRole('button', { name: 'Drain node4' }).waitFor();
  await other.close();
  await page.getByRole('button', { name: 'Drain node4' }).click();
  await page.getByRole('alert').getByText('no instance of cart').waitFor();
  expect(await listDrained()).not.toContain('cart/a');
  await page.reload();
  await page.getByRole('button', { name: 'Drain host' }).click();
  await page.getByText('no instance of cart would remain UP').waitFor();
  expect(await page.getByRole('button', { name: 'Drain anyway' }).isDisabled()).toBe(true);
});

test('the instance table shows requests, checks and tags, and lists a clean stop last', async () => {
  const { client, open } = uiFixture();
  const [servers, stopped, caller] = [connectAs('pay'), connectAs('pay'), connectAs('job')];
  const tags = { team: 'shop', version: '7.1' };
  for (const i of [1, 2, 3, 4, 5]) await servers.register('pay', at(i), { id: `p${i}`, tags });
  await servers.register('pay', at(6), { id: 'p6', tags, checks: FAILING_CHECKS });
  await stopped.register('pay', at(7), { id: 'p0' });
  await stopped.close();
  await client.admin.setService('pay', { fields: { expected: '6' } });
  const discovery = await caller.discover('pay').ready();
  for (let i = 0; i < 500; i++) discovery.acquire().report(i % 50 === 0 ? 'error' : 'ok', 4);
  await caller.close();
  const { page } = await open('services/pay');
  await page.getByRole('columnheader', { name: 'Requests' }).waitFor();
  await checkLayout(page);
  const rows = page.locator('tbody tr');
  expect(await rows.first().innerText()).toMatch(
    /DOWN.*pool is exhausted.*version=7.1.*team=shop/s,
  );
  const requests = await page.locator('tr.is-UP td:nth-child(7)').allInnerTexts();
  expect(requests.reduce((sum, text) => sum + Number(text), 0)).toBe(500);
  expect(await rows.last().innerText()).toMatch(/^left\s+p0/);
  expect(await page.locator('main :is(.icon-gone, .icon-broken)').count()).toBe(0);
  expect(await page.locator('.head.risk').innerText()).toContain('5 of 6 UP');
});

test('the Subscribers tab names each caller with its protocol, and links to the calling service', async () => {
  const [shop, agent] = [connectAs('shop pid 41 on node7'), connectAs(formatAgentLabel('node8'))];
  await agent.register('stock', at(8), { id: 'a' });
  await shop.register('shop', at(7), { id: 'a' });
  for (const client of [shop, agent]) await client.discover('stock').ready();
  // A client sends its last call report when it closes.
  const caller = connectAs('shop pid 41 on node7');
  (await caller.discover('stock').ready()).acquire().report('ok', 1);
  await caller.close();
  const { page } = await uiFixture().open('services/stock?tab=subscribers');
  await page.getByRole('row', { name: /^shop 0\.\d+ 0\s%/ }).waitFor();
  await page.getByRole('row', { name: /shop pid 41 on node7 part of shop SDK/ }).waitFor();
  await page.getByRole('link', { name: 'agent node8' }).waitFor();
  await checkLayout(page);
  await page.getByRole('link', { name: 'shop', exact: true }).click();
  await page.locator('.dependencies').getByRole('link', { name: 'stock' }).waitFor();
});

test('the tree fits 1,280 pixels with long names and values, and the footer has the version', async () => {
  const { client, open } = uiFixture();
  const name = 'n'.repeat(200);
  await client.create(`/${name}`, JSON.stringify({ key: 'v'.repeat(3_000) }));
  await client.create(`/${name}/${name}`, 'x');
  const { page } = await open('tree');
  for (const route of ['tree', `tree/${name}`, 'tree?find=nnn']) {
    await page.goto(`${uiFixture().address()}#${route}`);
    await page.getByRole('rowheader', { name }).first().waitFor();
    for (const width of [1_280, 830]) {
      await page.setViewportSize({ width, height: 900 });
      expect(await measureHorizontalOverflow(page)).toBe(0);
    }
  }
  expect(await page.locator('footer').innerText()).toMatch(/^Rollcall \d+\.\d+\.\d+/);
  await page.getByRole('link', { name: 'Documentation' }).click();
  const link = page.locator('a[href="#docs/operations/operating"]');
  await link.waitFor();
  await checkLayout(page);
  await link.click();
  await page.getByRole('heading', { name: 'Web UI', exact: true }).waitFor();
  await checkLayout(page);
  await page.getByRole('link', { name: 'allowed host names' }).click();
  const heading = page.getByRole('heading', { name: 'Host names', exact: true });
  await heading.waitFor();
  expect((await heading.boundingBox())!.y).toBeLessThan(page.viewportSize()!.height);
});
