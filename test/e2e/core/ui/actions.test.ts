/**
 * Tests operator actions in the web UI: each asks for confirmation, shows its consequence, requires
 * a reason and can be undone.
 */
import { expect, test } from 'vitest';
import {
  findAccessibilityViolations,
  measureHorizontalOverflow,
  NARROW_VIEWPORT,
} from '../../../support/ui/browser.js';
import { useUiFixture } from '../../../support/ui/fixture.js';

const uiFixture = useUiFixture();

/**
 * Returns a time zone in which it is about noon now, so that a one-hour drain expires on the same
 * day whenever the test runs.
 */
function noonTimezone(): { readonly timezoneId: string } {
  const offsetHours = new Date().getUTCHours() - 12;
  return { timezoneId: `Etc/GMT${offsetHours < 0 ? '' : '+'}${offsetHours}` };
}

test('an instance can be drained with a reason, and the drain undone, using only the keyboard', async () => {
  const { client, open } = uiFixture();
  for (const id of ['a', 'b']) await client.register('web', { port: 80 }, { id });
  const { page, browserErrors } = await open('overview', noonTimezone());
  await page.getByText('The only service is healthy').waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('web');
  await page.locator('.matches a', { hasText: 'web' }).focus();
  await page.keyboard.press('Enter');
  const drain = page.getByRole('button', { name: 'Drain a' });
  await drain.focus();
  await page.keyboard.press('Enter');
  const dialog = page.getByRole('dialog');
  await dialog.getByText('1 instance of web stays UP').waitFor();
  expect(await dialog.innerText()).toContain('rollcall drain web/a --for 1h');
  expect(await findAccessibilityViolations(page)).toEqual([]);
  // Submitting without a reason does nothing.
  await page.keyboard.press('Enter');
  expect(await dialog.isVisible()).toBe(true);
  await page.keyboard.type('new disk');
  await page.keyboard.press('Enter');
  await page.getByText(/web\/a is drained until \d\d:\d\d\./).waitFor();
  await page.locator('tr.is-DRAINING', { hasText: 'a' }).waitFor();
  await page.getByRole('button', { name: 'Undo' }).focus();
  await page.keyboard.press('Enter');
  await page.locator('tr.is-DRAINING').waitFor({ state: 'detached' });
  await page.goto(`${uiFixture().address()}#events?kind=audit`);
  await page.getByText('new disk').first().waitFor();
  expect(browserErrors).toEqual([]);
});

test('a drain that expires on another day is displayed with its date and time', async () => {
  const { client, open } = uiFixture();
  for (const id of ['a', 'b']) await client.register('night', { port: 80 }, { id });
  const { page } = await open('services/night', noonTimezone());
  await page.getByRole('button', { name: 'Drain a' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByRole('button', { name: 'Drain a' }).waitFor();
  await dialog.getByRole('combobox').selectOption('24h');
  await dialog.getByLabel('Reason').fill('new disk');
  await dialog.getByLabel('Reason').press('Enter');
  const toastText = await page
    .getByText(/night\/a is drained until/)
    .first()
    .innerText();
  expect(toastText).toMatch(/\b\d+ \w+( \d{4})? \d\d:\d\d\b/);
  await page.getByRole('button', { name: 'Undo' }).click();
  await page.locator('tr.is-DRAINING').waitFor({ state: 'detached' });
});

test('draining the last instance of a service requires typing the service name', async () => {
  const { client, open } = uiFixture();
  await client.register('lone', { port: 80 }, { id: 'only' });
  const { page } = await open('services/lone', { viewport: NARROW_VIEWPORT });
  await page.getByRole('button', { name: 'Drain only' }).click();
  const dialog = page.getByRole('dialog');
  await dialog.getByText('no instance of lone would remain UP').waitFor();
  await dialog.getByLabel('Reason').fill('test');
  const confirmButton = dialog.getByRole('button', { name: 'Drain anyway' });
  expect(await confirmButton.isDisabled()).toBe(true);
  await dialog.getByLabel(/^Type/).fill('lone');
  expect(await confirmButton.isEnabled()).toBe(true);
  await page.keyboard.press('Escape');
  await dialog.waitFor({ state: 'detached' });
  expect((await client.instances('lone')).instances[0]?.state).toBe('UP');
});

test('the dialog for revoking a session lists the instances that would be deregistered', async () => {
  const { client, open } = uiFixture();
  await client.register('ended', { port: 80 }, { id: 'with-it' });
  const { page } = await open('cluster');
  await page
    .getByRole('button', { name: /^Revoke/ })
    .first()
    .click();
  await page.getByRole('dialog').getByText('ended/with-it').waitFor();
  await page.keyboard.press('Escape');
});

test('live updates keep the scroll position, selection and focus in the instance list', async () => {
  const { client, open } = uiFixture();
  const ids = Array.from({ length: 30 }, (_, i) => `m${i + 10}`);
  for (const id of ids) await client.register('crowd', { port: 80 }, { id });
  const { page } = await open('services/crowd?open=m20');
  const [firstRow, openedRow] = [page.locator('tr', { hasText: 'm10' }), page.locator('tr.opened')];
  await openedRow.waitFor();
  await page.getByRole('button', { name: 'Drain m21' }).focus();
  await page.evaluate('scrollTo(0, 500)');
  await page.evaluate(
    `getSelection().selectAllChildren(document.querySelector('tr.opened .properties dd'))`,
  );
  const readViewState = () =>
    page.evaluate(
      `[scrollY, String(getSelection()), document.activeElement.innerText, document.querySelector('tr.opened').getBoundingClientRect().top]`,
    );
  const before = await readViewState();
  // Register the new instances as DOWN, which sorts first. If the UI re-sorted the list on a live
  // update, the existing rows would move.
  const changed = ids.slice(0, 5).map((id) => `m0${id}`);
  for (const id of changed) await client.register('crowd', { port: 80, state: 'DOWN' }, { id });
  await page.getByRole('button', { name: '5 new' }).waitFor();
  expect(await readViewState()).toEqual(before);
  expect(await firstRow.isVisible()).toBe(true);
  await page.getByRole('button', { name: '5 new' }).click();
  await page.locator('tr.is-DOWN').first().waitFor();
});

test('the button for new rows works in the frame in which it appears', async () => {
  const { client, open } = uiFixture();
  await client.register('prompt', { port: 80 }, { id: 'a' });
  const { page } = await open('services/prompt');
  await page.getByRole('button', { name: 'Drain a' }).focus();
  await page.evaluate(`new MutationObserver((_, observer) => {
    const button = document.querySelector('button.waiting');
    if (button === null) return;
    observer.disconnect();
    button.click();
    document.body.dataset.clicked = '';
  }).observe(document.body, { childList: true, subtree: true })`);
  await client.register('prompt', { port: 81, state: 'DOWN' }, { id: 'b' });
  await page.locator('body[data-clicked] tr.is-DOWN').waitFor();
});

test('the web UI renders untrusted text literally, never as HTML, and without overflow', async () => {
  const { client, open } = uiFixture();
  const text = '<img src=x onerror=alert(1)>"\u202e\'';
  await client.register(
    'strange',
    { port: 80, tags: { note: text, ['long'.repeat(30)]: '🦉'.repeat(60) } },
    { id: 'x' },
  );
  // Also test service names, instance IDs, and the actor and reason of an action.
  const name = '<img src=x onerror=alert(1)>"\'';
  await client.register(name, { port: 80 }, { id: name });
  const { httpAddress } = uiFixture().cluster.member('r1');
  const apiPath = ['services', name, 'instances', name, 'override']
    .map(encodeURIComponent)
    .join('/');
  const drained = await fetch(`http://${httpAddress}/api/v1/${apiPath}`, {
    method: 'PUT',
    body: JSON.stringify({ action: 'drain', reason: text, actor: text, force: true }),
  });
  expect(drained.status).toBe(200);
  await client.create('/strange', '');
  await client.create(`/strange/${encodeURIComponent('<b>')}`, text);
  const { page, browserErrors } = await open('services/strange?open=x');
  page.on('dialog', () => browserErrors.push('a dialog'));
  await page.getByText(text, { exact: true }).waitFor();
  await page.getByText(`note=${text}`).waitFor();
  expect(await measureHorizontalOverflow(page)).toBe(0);
  await page.setViewportSize(NARROW_VIEWPORT);
  expect(await measureHorizontalOverflow(page)).toBe(0);
  await page.goto(`${uiFixture().address()}#tree/strange/${encodeURIComponent('%3Cb%3E')}`);
  await page.getByText('onerror=alert').waitFor();
  expect(await page.locator('main img').count()).toBe(0);
  for (const route of ['overview', 'services', `services/${encodeURIComponent(name)}`, 'events']) {
    await page.goto(`${uiFixture().address()}#${route}`);
    await page.locator('main', { hasText: 'onerror=alert' }).waitFor();
    expect(await page.locator('img').count()).toBe(0);
    expect(await measureHorizontalOverflow(page)).toBe(0);
  }
  expect(browserErrors).toEqual([]);
});

test('the output of a failing check is displayed as text, and fits a narrow screen', async () => {
  const { client, open } = uiFixture();
  const output = `<b>503</b>: ${'x'.repeat(2_000)}`;
  const checks = [{ id: 'db', status: 'critical', output }] as const;
  await client.register('checked', { port: 80 }, { id: 'a', checks });
  const { page, browserErrors } = await open('services/checked?open=a');
  await page.locator('tr.is-DOWN .health-note', { hasText: 'db critical: <b>503</b>' }).waitFor();
  await page.locator('.details dd', { hasText: 'db critical: <b>503</b>' }).waitFor();
  await page.setViewportSize(NARROW_VIEWPORT);
  expect(await measureHorizontalOverflow(page)).toBe(0);
  expect(await findAccessibilityViolations(page)).toEqual([]);
  expect(browserErrors).toEqual([]);
});
