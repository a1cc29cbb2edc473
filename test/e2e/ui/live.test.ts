/**
 * Tests that the web UI updates live and reports accurately how current its data is. Uses real
 * members, some of which are suspended.
 */
import { expect, test } from 'vitest';
import { connect } from '../../support/client/connect.js';
import { MAIN } from '../../support/clusters/processes.js';
import { freePorts } from '../../support/network/ports.js';
import { useUiFixture } from '../../support/ui/fixture.js';

const uiFixture = useUiFixture();
const SLOW_TEST_MS = 90_000;

test('the UI of an empty cluster suggests a first command and shows the registered service without a reload', async () => {
  const { page } = await uiFixture().open('overview');
  await page.getByText('No services are registered.').waitFor();
  const command = await page.locator('.start .command code').innerText();
  const [port = 0] = await freePorts(1);
  const tokens = command.replaceAll('8000', String(port)).split(' ');
  expect(tokens.slice(0, 3)).toEqual(['npx', '--no', 'rollcall']);
  expect(MAIN).toMatch(/main\.js$/);
  const registerProcess = uiFixture().processes.start(...tokens.slice(3));
  await page.getByText('The only service is healthy.').waitFor();
  registerProcess.kill('SIGTERM');
  await registerProcess.ended;
  // No instance is left, so the service must not look healthy in the overview, in the service list
  // or in its detail view.
  const alertRow = page.locator('.issue', { hasText: 'hello' });
  await alertRow.waitFor();
  await page.getByRole('link', { name: 'Services', exact: true }).first().click();
  await page.locator('tr.broken', { hasText: 'hello' }).getByRole('link').click();
  await page.locator('.head.service.broken').waitFor();
  expect(await page.locator('.icon-healthy').count()).toBe(0);
  const removeCommand = page.locator('.command code', { hasText: '/services/hello' });
  const { code } = await uiFixture().processes.run(
    ...(await removeCommand.innerText()).split(' ').slice(1),
  );
  expect(code).toBe(0);
  await page.goto(`${uiFixture().address()}#overview`);
  await page.getByText('No services are registered.').waitFor();
});

test('the UI overview lists a service that lost an instance first, and shows when and why the instance was lost', async () => {
  const { client, processes, open } = uiFixture();
  for (const id of ['a', 'b']) await client.register('web', { port: 80 }, { id });
  const killed = processes.start('register', 'web', '--port', '81', '--id', 'lost-81');
  await killed.until(({ lines }) => (lines.length > 0 ? true : undefined));
  await processes.run('services', 'set', 'web', '--expect', '3');
  const { page } = await open('overview');
  await page
    .getByText('services are healthy')
    .or(page.getByText('The only service is healthy'))
    .waitFor();
  killed.kill('SIGKILL');
  const alertRow = page.locator('.issue', { hasText: /web\D+2\D+3/ });
  await alertRow.waitFor();
  expect(await page.title()).toMatch(/^\(1\)/);
  expect(await page.locator('.summary.healthy').count()).toBe(0);
  expect(await alertRow.innerText()).toMatch(/\d\d:\d\d:\d\d/);
  await alertRow.click();
  await page.locator('.departures li', { hasText: 'disconnected' }).waitFor();
  await page.getByRole('link', { name: /^Instances/ }).click();
  expect(await page.locator('tr.gone').innerText()).toContain('lost-81');
  await page.getByRole('link', { name: 'Services', exact: true }).first().click();
  await page.locator('tr.risk', { hasText: /2\D+3 UP/ }).waitFor();
  // A user who is looking for the lost instance searches for its ID.
  await page.getByLabel(/^Search services/).fill('lost-81');
  await page.locator('.departures li', { hasText: 'Its connection closed' }).waitFor();
});

test(
  "the UI distinguishes a hung member from an idle one and marks the hung member's data as stale",
  async () => {
    const { client, cluster, open } = uiFixture();
    await client.register('quiet', { port: 80 }, { id: 'a' });
    const { page } = await open('services/quiet', { at: 'r2' });
    const drain = page.getByRole('button', { name: 'Drain a' });
    await drain.waitFor();
    // Stay idle for longer than the UI's idle timeout. The member's keepalives keep the view live.
    await page.waitForTimeout(13_000);
    expect(await page.getByText('Live', { exact: false }).first().isVisible()).toBe(true);
    expect(await drain.isEnabled()).toBe(true);
    const clock = page.locator('.live .detail');
    const [before] = (await clock.innerText()).split(',');
    await expect.poll(() => clock.innerText()).not.toContain(before);
    cluster.signal('r2', 'SIGSTOP');
    // Wait for the stopped member's last messages to arrive. After that, the timestamp next to the
    // UI's "Live" label stops advancing, and the label soon changes to "Not live".
    await page.waitForTimeout(1_000);
    const frozenClockText = await clock.innerText();
    await page.waitForTimeout(2_000);
    expect(await clock.innerText()).toBe(frozenClockText);
    const notLive = page.getByText(/Not live since \d\d:\d\d:\d\d/);
    await notLive.waitFor({ timeout: 6_000 });
    expect(await notLive.innerText()).toContain(frozenClockText.split(',')[0]);
    expect(await drain.isDisabled()).toBe(true);
    expect(await page.locator('main.old').count()).toBe(1);
    const otherMemberUrl = await page
      .getByRole('link', { name: 'r1', exact: true })
      .getAttribute('href');
    expect(otherMemberUrl).toMatch(/\/ui\/#services\/quiet$/);
    await client.register('quiet', { port: 81 }, { id: 'meanwhile' });
    cluster.signal('r2', 'SIGCONT');
    await page.locator('main:not(.old)').waitFor();
    await expect.poll(() => drain.isEnabled(), { timeout: 10_000 }).toBe(true);
    const newInstanceButton = page.getByRole('button', { name: 'meanwhile', exact: true });
    await newInstanceButton.waitFor();
    expect(await newInstanceButton.count()).toBe(1);
  },
  SLOW_TEST_MS,
);

test(
  'the cluster page suggests no repair for a member that has just stopped',
  async () => {
    const { cluster, open } = uiFixture();
    const { page } = await open('cluster');
    cluster.signal('r3', 'SIGSTOP');
    const hint = page.locator('body:not(:has(.help))').getByText('it may be restarting');
    await hint.waitFor().finally(() => cluster.signal('r3', 'SIGCONT'));
    await expect.poll(() => page.locator('.unhealthy').count(), { timeout: SLOW_TEST_MS }).toBe(0);
  },
  SLOW_TEST_MS,
);

test(
  'without a quorum the UI shows the last known state and disables all actions',
  async () => {
    const { client, cluster, open } = uiFixture();
    await client.register('held', { port: 80 }, { id: 'a' });
    const { page } = await open('services/held');
    const drain = page.getByRole('button', { name: 'Drain a' });
    await drain.waitFor();
    for (const name of ['r2', 'r3']) cluster.signal(name, 'SIGSTOP');
    await page.getByText('r1 has had no leader since').waitFor();
    expect(await drain.isDisabled()).toBe(true);
    await page.goto(uiFixture().address());
    await page.getByText('r1 has had no leader since').waitFor();
    await page
      .getByText('r2 and r3 are not responding. Calls reported to them are not included.')
      .waitFor();
    const { httpAddress } = cluster.member('r1');
    const staleResponse = await fetch(`http://${httpAddress}/api/v1/services/held`);
    expect([staleResponse.status, Number(staleResponse.headers.get('age')) > 0]).toEqual([
      200,
      true,
    ]);
    // Without a quorum, the most severe alert must keep its color, and its help text must suggest
    // only steps that work without a leader.
    const alertRow = page.locator('.issue', { hasText: /r1\D+1\D+3/ });
    const filter = `getComputedStyle(document.querySelector('.issues')).filter`;
    expect(await page.evaluate(filter)).toBe('none');
    await alertRow.click();
    const help = page.locator('.help');
    await help.getByText('On the host of r2 and r3').waitFor();
    expect(await help.innerText()).not.toContain('members remove');
    for (const name of ['r2', 'r3']) cluster.signal(name, 'SIGCONT');
    await page.getByText('r1 has had no leader since').waitFor({ state: 'detached' });
    await page.goto(`${uiFixture().address()}#services/held`);
    await expect.poll(() => drain.isEnabled()).toBe(true);
  },
  SLOW_TEST_MS,
);

test('a frozen tab is marked as not live and catches up on missed changes when it resumes', async () => {
  const { client, open } = uiFixture();
  await client.register('awake', { port: 80 }, { id: 'a' });
  const { page } = await open('services');
  await page.getByRole('link', { name: 'awake' }).waitFor();
  // A headless browser never freezes a tab on its own, so dispatch the events manually.
  const dispatchEvent = (event: string) =>
    page.evaluate(`document.dispatchEvent(new Event('${event}'))`);
  await dispatchEvent('freeze');
  await client.register('meanwhile', { port: 80 }, { id: 'a' });
  await expect.poll(() => page.locator('.live').innerText()).toBe('Not live');
  expect(await page.getByRole('link', { name: 'meanwhile' }).count()).toBe(0);
  await dispatchEvent('resume');
  await page.getByRole('link', { name: 'meanwhile' }).waitFor();
  expect(await page.locator('.live').innerText()).toMatch(/^Live/);
});

test('the UI merges the latency histograms of all callers instead of averaging them, and counts failures exactly', async () => {
  const { client, cluster, open } = uiFixture();
  await client.register('called', { port: 80 }, { id: 'a' });
  // Each caller reports its latencies to a different member. If the UI averaged the callers'
  // percentiles instead of merging their histograms, it would show a wrong median (1 s) and maximum
  // (1.3 s).
  const callsByMember = { r1: [900, 4], r2: [60, 1_000], r3: [40, 2_000] } as const;
  for (const [name, [count, ms]] of Object.entries(callsByMember)) {
    const { clientAddress } = cluster.member(name);
    const caller = connect(clientAddress, { tls: false, learnMembers: false });
    const discovery = await caller.discover('called').ready();
    for (let i = 0; i < count; i++) discovery.acquire().report(i % 100 === 0 ? 'error' : 'ok', ms);
    await caller.close();
  }
  const { page } = await open('services/called');
  await page.getByText('reported by 3 callers').waitFor();
  const readStat = async (name: string) =>
    page.locator('.numbers div', { hasText: name }).locator('dd').innerText();
  expect(await readStat('failed (1.1')).toBe('11');
  // The median is approximate: each histogram bucket's upper bound is 2^0.25 times its lower bound.
  const median = Number.parseFloat(await readStat('median'));
  expect(median).toBeGreaterThanOrEqual(4);
  expect(median).toBeLessThanOrEqual(4 * 2 ** 0.25);
  expect(await readStat('p99')).toBe('2 s');
  expect(await readStat('max')).toBe('2 s');
});
