/** Goal: a browser that comes to a member finds the page, whole and safe, and what the page asks for is true. */
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Hono } from 'hono';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import type { NowView } from '../../../../src/model/ui-views.js';
import type { Exchange } from '../../../../src/protocols/http/auth.js';
import { openHttpDoor, withoutPrefix } from '../../../../src/protocols/http/server.js';
import { servePage } from '../../../../src/protocols/http/ui/files.js';
import { mentioning } from '../../../support/errors.js';
import { Harness } from '../../../support/protocols/grpc/harness.js';
import { refreshUntil, useFixedRefreshInterval } from '../../../support/protocols/http/views.js';
import { redact } from '../../../support/redact.js';

useFixedRefreshInterval();

let harness: Harness;
let base: string;
beforeAll(async () => {
  harness = await Harness.start({ further: [openHttpDoor] });
  base = `http://${harness.member.doors[1]!.address}`;
});
afterAll(() => harness.stop());

test('a browser is sent to the page, and curl is told what is there', async () => {
  const browser = await fetch(base, { headers: { accept: 'text/html' }, redirect: 'manual' });
  expect([browser.status, browser.headers.get('location')]).toEqual([302, 'ui/']);
  expect(await (await fetch(base)).text()).toContain('/readyz');
});

test('a proxy may show the page at any place, whether it takes that off or not', async () => {
  const behind = await fetch(`${base}/tools/rollcall/ui/views/now`);
  expect(behind.status).toBe(200);
  expect(withoutPrefix('/a/b/ui')).toBe('/ui');
  expect(withoutPrefix('/a/b/api/v1/nodes/x/ui/y?z=/ui/')).toBe('/api/v1/nodes/x/ui/y?z=/ui/');
  expect(withoutPrefix('/api/v1/nodes/x/ui/y')).toBe('/api/v1/nodes/x/ui/y');
  expect(withoutPrefix('/metrics')).toBe('/metrics');
  expect(withoutPrefix('/now/values/x/ui/y')).toBe('/now/values/x/ui/y');
  expect(withoutPrefix('/now/ui/views/now')).toBe('/ui/views/now');
});

test('the page comes with the strictest policy, its parts are kept for ever, and nothing else is given away', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'rollcall-page-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  mkdirSync(join(folder, 'assets'));
  writeFileSync(join(folder, 'index.html'), '<!doctype html>');
  writeFileSync(join(folder, 'assets', 'page-AB12.js'), 'export {}');
  writeFileSync(join(folder, 'secret.js'), 'secret');
  const app = new Hono<Exchange>();
  servePage(app, folder);
  const page = await app.request('/ui/');
  expect(await page.text()).toBe('<!doctype html>');
  expect(page.headers.get('cache-control')).toBe('no-store');
  expect(page.headers.get('content-security-policy')).toBe(
    "default-src 'self'; frame-ancestors 'none'; base-uri 'none'",
  );
  expect((await app.request('/ui')).headers.get('location')).toBe('ui/');
  const script = await app.request('/ui/assets/page-AB12.js');
  expect(script.headers.get('cache-control')).toContain('immutable');
  expect(script.headers.get('x-content-type-options')).toBe('nosniff');
  for (const path of ['..%2fsecret.js', '%2e%2e%2fsecret.js', 'page-AB13.js', 'x'])
    expect((await app.request(`/ui/assets/${path}`)).status).toBe(404);
});

test('the first view says which service is short', async () => {
  const register = (id: string) =>
    fetch(`${base}/api/v1/services/web/instances/${id}?ttl=600s`, {
      method: 'PUT',
      body: '{"port":80}',
    });
  expect((await register('a')).status).toBe(200);
  const look = async () => (await (await fetch(`${base}/ui/views/now`)).json()) as NowView;
  // Others may have looked a moment ago, and a view is made twice a second.
  await refreshUntil(harness, async () => expect((await look()).services).toBe(1));
  const view = await look();
  expect(view).toMatchObject({ counts: { up: 1 }, problems: [] });
  expect(view.frame).toMatchObject({ namespace: 'default', leaderlessSince: 0 });
});

test('whoever has curl alone reads the same as on the page, and what to type next', async () => {
  const say = (method: string, path: string, body: string) =>
    fetch(`${base}/api/v1/${path}`, { method, body }).then(({ status }) =>
      expect(status).toBe(200),
    );
  const read = (path: string) => fetch(`${base}/now${path}`).then((answer) => answer.text());
  await say('PUT', 'services/shop/instances/a?ttl=600s', '{"port":81,"tags":{"version":"7"}}');
  await say('PUT', 'services/shop/instances/b?ttl=600s', '{"port":82,"zone":"z"}');
  await say('PUT', 'services/shop/settings', '{"fields":{"expected":"3"}}');
  const drained = '{"action":"drain","reason":"new disk","who":"ann"}';
  await say('PUT', 'services/shop/instances/b/override', drained);
  await refreshUntil(harness, async () => {
    const { problems } = (await (await fetch(`${base}/ui/views/now`)).json()) as NowView;
    const short = problems.find(({ text }) => ['shop', '1', '3'].every((v) => text.includes(v)));
    expect(short).toBeDefined();
    expect(await read('')).toContain(short!.text);
  });
  const shop = await read('/services/shop');
  expect(shop).toMatch(/^UP +a +127\.0\.0\.1:81 +version 7$/m);
  expect(shop).toMatch(/^DRAINING +b +127\.0\.0\.1:82 +zone z +drain\b.*\bann\b.*new disk/m);
  const undrain = /^curl -X DELETE (\S+)$/m.exec(shop)![1]!.replace('ID', 'b');
  expect((await fetch(`http://${undrain}`, { method: 'DELETE' })).status).toBe(200);
  expect(await read('/events?kind=people')).toContain('new disk');
  // An order to the terminal is not passed on.
  await say('PUT', 'values/limits?who=bo&reason=launch', 'rps=\u001b[2J1');
  const value = await read('/values/limits');
  const [, header = ''] = /(.*)\n\nrps=\u{fffd}\[2J1\n/u.exec(value) ?? [];
  expect(header).toEqual(mentioning('bo', 'launch', '9 B'));
  expect(redact(header)).toMatchInlineSnapshot(
    `"/limits: version 0 of <time>, by bo as ip:127.0.0.1: "launch", 9 B"`,
  );
  expect(await read('/values?find=mit')).toContain('/limits');
  expect((await fetch(`${base}/now/services/nobody`)).status).toBe(404);
});

test('a request to type stays one command, whatever a value or a service is called', async () => {
  const name = "it's;$(id)";
  const place = encodeURIComponent(name);
  const put = (path: string, body: string) =>
    fetch(`${base}/api/v1/${path}`, { method: 'PUT', body }).then(({ status }) =>
      expect(status).toBe(200),
    );
  await put(`values/${place}`, 'x');
  await put(`services/${place}/instances/a?ttl=600s`, '{"port":81}');
  const read = (path: string) => fetch(`${base}/now/${path}`).then((answer) => answer.text());
  expect(await read(`values/${place}`)).toContain(
    `rollcall tree export '/it'\\''s;$(id)' | rollcall --context OTHER tree import -`,
  );
  const drain = `/api/v1/services/it'\\''s%3B%24(id)/instances/ID/override'`;
  expect(await read(`services/${place}`)).toContain(drain);
});
