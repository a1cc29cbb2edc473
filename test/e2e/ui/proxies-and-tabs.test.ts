/**
 * Tests the web UI in its environment: behind reverse proxies, in multiple tabs, and opened from
 * shared links.
 */
import { createServer, request, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { launchBrowser, openTab } from '../../support/ui/browser.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();

/** Idle timeout of the test proxy. nginx's default is one minute. */
const PROXY_IDLE_TIMEOUT_MS = 5_000;

/**
 * Starts a reverse proxy that behaves like nginx with `proxy_pass`: it buffers a whole response
 * unless the response disables buffering, and it closes an upstream connection that is idle for too
 * long. It strips the path prefix, or with `keepsPrefix` leaves that to the member. With
 * `alwaysBuffers`, it sends the headers and buffers every body, as a compressing proxy can.
 */
async function startProxy(
  prefix: string,
  target: string,
  { keepsPrefix = false, alwaysBuffers = false } = {},
): Promise<string> {
  const server: Server = createServer((clientRequest, clientResponse) => {
    if (!clientRequest.url!.startsWith(prefix)) return void clientResponse.writeHead(418).end();
    const { hostname: host, port } = new URL(`http://${target}`);
    const path = keepsPrefix ? clientRequest.url! : `/${clientRequest.url!.slice(prefix.length)}`;
    const headers = { ...clientRequest.headers, 'x-forwarded-for': '10.1.2.3' };
    const upstreamRequest = request(
      { host, port, path, method: clientRequest.method, headers },
      (upstreamResponse) => {
        clientResponse.writeHead(upstreamResponse.statusCode!, upstreamResponse.headers);
        if (alwaysBuffers) clientResponse.flushHeaders();
        if (!alwaysBuffers && upstreamResponse.headers['x-accel-buffering'] === 'no')
          upstreamResponse.pipe(clientResponse);
        else
          buffer(upstreamResponse).then(
            (body) => clientResponse.end(body),
            () => clientResponse.destroy(),
          );
      },
    );
    upstreamRequest.setTimeout(PROXY_IDLE_TIMEOUT_MS, () => upstreamRequest.destroy());
    upstreamRequest.on('error', () => clientResponse.destroy());
    clientResponse.on('close', () => upstreamRequest.destroy());
    clientRequest.pipe(upstreamRequest);
  });
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => {
    server.closeAllConnections();
    server.close();
  });
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}${prefix}`;
}

test.each([
  ['strips its path prefix', false, 'a'],
  ['keeps its path prefix', true, 'b'],
])(
  'behind a proxy that %s, the UI requests no URL outside the prefix, even after a reload',
  async (_, keepsPrefix, id) => {
    const { client, cluster, open } = uiFixture();
    await client.register('web', { port: 80 }, { id });
    const address = await startProxy('/a/b/', cluster.member('r1').httpAddress, { keepsPrefix });
    // The URL must also work without the trailing slash.
    const { page, requests, browserErrors } = await open(`${address}ui`);
    await page.getByText('The only service is healthy').waitFor();
    for (const route of ['services', 'services/web', 'events', 'cluster']) {
      await page.goto(`${address}ui/#${route}`);
      await page.reload();
      await page.locator('h1').waitFor();
    }
    expect(browserErrors).toEqual([]);
    expect(requests.filter((url) => !url.startsWith(address))).toEqual([]);
    // A proxied request does not count as local to the member's host, so it gets no local
    // privileges.
    await page.goto(`${address}ui/#services/web`);
    await page.getByRole('button', { name: id, exact: true }).waitFor();
    expect(await page.getByRole('button', { name: /^Drain/ }).count()).toBe(0);
    await page.goto(`${address}ui/#tree`);
    await page.getByText('Permission denied.').waitFor();
    expect(await page.locator('body').innerText()).not.toContain('`');
    await page.goto(`${address}ui/#cluster`);
    await page.getByRole('heading', { name: 'Cluster' }).waitFor();
  },
);

test('ten UI tabs in one browser all receive live updates, and the last one can still drain an instance', async () => {
  const { client, address } = uiFixture();
  const browser = await launchBrowser();
  onTestFinished(() => browser.close());
  const { page: first } = await openTab(browser, `${address()}#services`);
  const pages = [first];
  for (let i = 1; i < 10; i++) {
    const page = await first.context().newPage();
    await page.goto(`${address()}#services`);
    await page.getByRole('heading', { name: 'Services' }).waitFor();
    pages.push(page);
  }
  for (const id of ['a', 'b']) await client.register('latecomer', { port: 80 }, { id });
  for (const page of pages) await page.getByRole('link', { name: 'latecomer' }).waitFor();
  const last = pages.at(-1)!;
  await last.getByRole('link', { name: 'latecomer' }).click();
  await last.getByRole('button', { name: 'Drain a' }).click();
  await last.getByLabel('Reason').fill('test');
  await last.getByRole('dialog').getByRole('button', { name: 'Drain a' }).click();
  await last.getByText(/latecomer\/a is drained/).waitFor();
});

test('a shared UI link shows the same view to another user, and the back button returns to the previous view', async () => {
  const { client, open } = uiFixture();
  for (const id of ['x1', 'x2', 'y1']) await client.register('linked', { port: 80 }, { id });
  const { page } = await open('services');
  await page.getByRole('link', { name: 'linked' }).click();
  await page.getByLabel('Filter by name, host, zone or tag').fill('x');
  await page.getByRole('button', { name: 'y1', exact: true }).waitFor({ state: 'detached' });
  await page.getByRole('button', { name: 'x2', exact: true }).click();
  await page.locator('tr.opened').waitFor();
  const { page: otherPage } = await open('overview');
  await otherPage.goto(page.url());
  await otherPage.locator('tr.opened').waitFor();
  const readRowHeaders = (tab: typeof page) => tab.locator('main th[scope=row]').allInnerTexts();
  expect(await readRowHeaders(otherPage)).toEqual(await readRowHeaders(page));
  await page.goBack();
  await page.getByRole('heading', { name: 'Services' }).waitFor();
});

test("the UI's time zone setting changes displayed times, and its copy buttons work without the browser's Clipboard API", async () => {
  const { client, open } = uiFixture();
  await client.register('timed', { port: 4_711 }, { id: 'a' });
  const { page } = await open('overview', { timezoneId: 'Asia/Kolkata' });
  await page.addInitScript('delete Navigator.prototype.clipboard');
  await page.goto(`${uiFixture().address()}#services/timed?open=a`);
  await page.reload();
  const joined = page.locator('.properties div', { hasText: 'Registered' }).locator('time');
  const joinedAt = new Date((await joined.getAttribute('datetime'))!);
  const inZone = (timeZone: string) =>
    joinedAt.toLocaleTimeString('en-GB', { timeZone, hourCycle: 'h23' });
  expect(await joined.innerText()).toBe(inZone('Asia/Kolkata'));
  await page.getByLabel('Settings').click();
  await page.getByLabel('Local, Asia/').waitFor();
  await page.getByLabel('UTC', { exact: true }).check();
  expect(await joined.innerText()).toBe(inZone('UTC'));
  await page.keyboard.press('Escape');
  const field = page.getByLabel('Filter by name, host, zone or tag');
  const { instances } = await client.instances('timed');
  const { url, address } = instances[0]!;
  const copies = { 'Copy Address': `${address}:4711`, 'Copy names': 'a', 'Copy URLs': url };
  for (const [button, text] of Object.entries(copies)) {
    await page.getByRole('button', { name: button }).click();
    await field.fill('');
    await page.keyboard.press('Control+V');
    expect(await field.inputValue()).toBe(text);
    await field.fill('');
  }
  await client.create('/copied', 'port = 80  \n\n{');
  await page.goto(`${uiFixture().address()}#tree/copied`);
  await page.getByRole('button', { name: 'Copy the value' }).click();
  await page.evaluate(`document.body.append(document.createElement('textarea'))`);
  await page.locator('body > textarea').focus();
  await page.keyboard.press('Control+V');
  expect(await page.locator('body > textarea').inputValue()).toBe('port = 80  \n\n{');
});

test('live updates pass through a buffering proxy, even after an idle period longer than its timeout', async () => {
  const { client, cluster, open } = uiFixture();
  const address = await startProxy('/a/b/', cluster.member('r1').httpAddress);
  const { page, requests } = await open(`${address}ui/#services`);
  await page.getByRole('heading', { name: 'Services' }).waitFor();
  const countViewRequests = () => requests.filter((url) => url.includes('/views/')).length;
  const before = countViewRequests();
  await page.waitForTimeout(3 * PROXY_IDLE_TIMEOUT_MS);
  await client.register('after-silence', { port: 80 }, { id: 'a' });
  await page.getByRole('link', { name: 'after-silence' }).waitFor();
  // The update arrived on the existing stream, so the proxy neither buffered nor closed it.
  expect(countViewRequests()).toBe(before);
});

test('the UI is not "Live" while a proxy passes only the headers of its stream', async () => {
  const { cluster, open } = uiFixture();
  const address = await startProxy('/', cluster.member('r1').httpAddress, { alwaysBuffers: true });
  const { page, requests } = await open(`${address}ui/#services`);
  // A second request means that the first stream has been open for its whole timeout.
  const labels = new Set<string>();
  while (requests.filter((url) => url.includes('/views/')).length < 2) {
    for (const label of await page.locator('.live').allInnerTexts()) labels.add(label);
    await page.waitForTimeout(200);
  }
  expect([...labels].filter((label) => label.startsWith('Live'))).toEqual([]);
});
