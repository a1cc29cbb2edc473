/**
 * Tests the layout and accessibility of each web UI view with sample data: at wide and narrow
 * widths, in light and dark mode, and for healthy and unhealthy clusters.
 */
import type { AddressInfo } from 'node:net';
import { fileURLToPath } from 'node:url';
import type { Browser, Page } from 'playwright-core';
import { afterAll, beforeAll, beforeEach, expect, test } from 'vitest';
import { skipIfMissing } from '../../support/runner/skip-if-missing.js';
import {
  findAccessibilityViolations,
  HOST,
  launchBrowser,
  measureHorizontalOverflow,
  missingBrowser,
  NARROW_VIEWPORT,
  openTab,
} from '../../support/ui/browser.js';
import { serveSamples } from '../../support/ui/sample-server.js';

const UI_DIST_DIR = fileURLToPath(new URL('../../../dist/ui', import.meta.url));
const INITIAL_LOAD_BYTES_MAX = 40_000;
const LIST_VIEW_BYTES_MAX = 300_000;

let sampleOptions: { services: number; isDegraded: boolean; time?: number } = {
  services: 41,
  isDegraded: false,
};
const server = serveSamples(UI_DIST_DIR, () => sampleOptions);
let browser: Browser | undefined;
let address = '';

beforeAll(async () => {
  if (missingBrowser !== undefined) return;
  browser = await launchBrowser();
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  address = `http://${HOST}:${(server.address() as AddressInfo).port}/ui/`;
});
beforeEach((context) => skipIfMissing(context, missingBrowser));
afterAll(async () => {
  await browser?.close();
  server.closeAllConnections();
  server.close();
});

const ROUTES = [
  'overview',
  'services',
  'services/web?open=host2-8080',
  'services/web?tab=departures',
  'services/web?tab=subscribers',
  'services/web?tab=settings',
  'tree/config/limits',
  'events',
  'cluster',
  'find?text=web',
];

test.each(ROUTES)(
  'the UI view %s has no accessibility violations or overflow, in wide light mode and narrow dark mode',
  async (route) => {
    sampleOptions = { services: 12, isDegraded: true };
    const { page, browserErrors } = await openTab(browser!, `${address}#${route}`);
    await page.locator('h1').first().waitFor();
    expect(await findAccessibilityViolations(page)).toEqual([]);
    expect(await measureHorizontalOverflow(page)).toBe(0);
    await page.setViewportSize(NARROW_VIEWPORT);
    await page.emulateMedia({ colorScheme: 'dark' });
    expect(await findAccessibilityViolations(page)).toEqual([]);
    expect(await measureHorizontalOverflow(page)).toBe(0);
    expect(browserErrors).toEqual([]);
  },
);

test("the UI's initial load takes three requests, under 40 kB compressed, and nothing from other origins", async () => {
  sampleOptions = { services: 41, isDegraded: false };
  const { page, requests } = await openTab(browser!, address);
  await page.getByText('services are healthy').waitFor();
  expect(requests.filter((url) => !url.startsWith(address))).toEqual([]);
  // Exclude the favicon, because the browser decides when to fetch it.
  const files = requests.filter((url) => !/\/views\/|\.svg$/.test(url));
  expect(files).toHaveLength(3);
  const sizes = await Promise.all(files.map(compressedBytes));
  expect(sizes.reduce((sum, bytes) => sum + bytes, 0)).toBeLessThan(INITIAL_LOAD_BYTES_MAX);
});

test('a page whose code fails to load shows an error, and a reload recovers it', async () => {
  sampleOptions = { services: 12, isDegraded: false };
  const { page } = await openTab(browser!, address);
  await page.route('**/assets/cluster-page-*.js', (route) => route.abort(), { times: 1 });
  await page.getByRole('link', { name: 'Cluster' }).first().click();
  await page.getByRole('alert').getByRole('button', { name: 'Reload' }).click();
  await page.getByRole('heading', { name: 'Cluster', level: 1 }).waitFor();
});

test('the service list loads 200 of 5,000 services and finds one by a partial name', async () => {
  sampleOptions = { services: 5_000, isDegraded: true };
  const { page, requests } = await openTab(browser!, `${address}#services`);
  await page.getByText('1 to 200 of 5,000').waitFor();
  expect(await page.locator('tbody tr').count()).toBe(200);
  expect(await page.locator('tbody tr').first().innerText()).toMatch(/\b9\D+12 UP/);
  const view = requests.find((url) => url.includes('/views/'))!.replace(HOST, '127.0.0.1');
  const bytes = (await fetch(view).then((response) => response.arrayBuffer())).byteLength;
  expect(bytes).toBeLessThan(LIST_VIEW_BYTES_MAX);
  await page.getByLabel('Filter by name').fill('stock-29');
  await page.getByRole('link', { name: 'stock-293' }).waitFor();
  expect(await page.locator('tbody tr').count()).toBeLessThan(20);
  expect(await page.getByLabel('Filter by name').inputValue()).toBe('stock-29');
});

test('the count of missing instances in the overview links to the services that miss some', async () => {
  sampleOptions = { services: 12, isDegraded: true };
  const { page } = await openTab(browser!, address);
  await page.locator('.state.missing').getByRole('link').click();
  expect(await page.getByLabel('With instances').inputValue()).toBe('missing');
});

test('timestamps from before a daylight saving change are displayed with the offset that applied then', async () => {
  const timeZone = 'Europe/Berlin';
  // Fifty days before this date, Berlin was still on summer time.
  sampleOptions = { services: 1, isDegraded: false, time: Date.UTC(2026, 10, 10, 12) };
  const options = { timezoneId: timeZone };
  const { page } = await openTab(browser!, `${address}#tree/config/limits`, options);
  const times = page.locator('.history time');
  await times.last().waitFor();
  expect(await times.last().innerText()).toBe('21 Sept 14:00');
  expect(await times.nth(1).innerText()).toBe('29 Oct 13:00');
});

/**
 * Opens a route as if the machine were too busy to render: work that the UI defers until after the
 * next frame never runs.
 */
async function openWithoutFrames(route: string): Promise<Page> {
  const { page } = await openTab(browser!, 'about:blank');
  await page.addInitScript('requestAnimationFrame = setTimeout = () => 0');
  await page.goto(`${address}#${route}`);
  await page.locator('h1').first().waitFor();
  return page;
}

test("the tab's title and icon show an alert without waiting for the next frame", async () => {
  sampleOptions = { services: 12, isDegraded: true };
  const page = await openWithoutFrames('overview');
  expect(await page.title()).toMatch(/^\(2\) \S/);
  const icon = page.locator('link[rel=icon]');
  expect(await icon.getAttribute('href')).toBe(await icon.getAttribute('data-alert'));
});

test('the / search shortcut works as soon as the UI is rendered', async () => {
  const page = await openWithoutFrames('services');
  await page.keyboard.type('/web');
  expect(await page.getByLabel(/^Search services/).inputValue()).toBe('web');
});

test('a confirmation dialog captures keystrokes immediately and restores the focus when it closes', async () => {
  sampleOptions = { services: 12, isDegraded: false };
  const page = await openWithoutFrames('services/web');
  const drain = page.getByRole('button', { name: 'Drain host1-8080' });
  await drain.press('Enter');
  await page.keyboard.type('new disk');
  expect(await page.getByLabel('Reason').inputValue()).toBe('new disk');
  await page.getByRole('button', { name: 'Cancel' }).press('Enter');
  expect(await drain.and(page.locator(':focus')).count()).toBe(1);
});

async function compressedBytes(url: string): Promise<number> {
  const body = await fetch(url.replace(HOST, '127.0.0.1')).then((response) => response.blob());
  const compressed = body.stream().pipeThrough(new CompressionStream('gzip'));
  return (await new Response(compressed).arrayBuffer()).byteLength;
}
