/** Tests what operators see of the rollouts and versions that a real leader maintains. */

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { gunzipSync } from 'node:zlib';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { takeFirst } from '../../../src/cli/paginated-listing.js';
import { services } from '../../../src/common/rpc/service-definitions.js';
import { runInProcess } from '../../support/cli/run-in-process.js';
import { connect } from '../../support/client/connect.js';
import { createCacheDir } from '../../support/client/disk-cache-setup.js';
import { Harness } from '../../support/protocols/grpc/harness.js';

const { Catalog } = services;
const START =
  'rollout start web version=8 --steps 30,100 --every 1s --progress-deadline 1s --detach';
let harness: Harness;

const rollcall = (line: string) => runInProcess(harness.address, line);

async function register(id: string, version: number): Promise<void> {
  const instance = { id, address: '10.0.0.1', port: version, tags: { version: String(version) } };
  await harness.call(Catalog.Register, { ...instance, service: 'web', static: true });
}

function advanceUntilHeld(): Promise<void> {
  return harness.advanceUntil(async () => {
    const [web] = (await harness.call(Catalog.Services, {})).services;
    return web?.rollout?.phase === 'held';
  });
}

beforeEach(async () => {
  harness = await Harness.start();
  await register('a', 7);
  await register('b', 8);
});
afterEach(() => harness.stop());

test('the status and the metrics list a rollout until it ends', async () => {
  const scrape = async () =>
    (await harness.member.metrics.registry.metrics()).match(/^rollcall_rollout.*/gm);
  const readStatus = async () => JSON.parse(await rollcall('status -o json'));
  await rollcall(START);
  await advanceUntilHeld();
  const reason = expect.stringContaining('--verify');
  const held = { service: 'web', version: 'version=8', weight: 30, phase: 'held', reason };
  expect((await readStatus()).rollouts).toEqual([held]);
  expect(await scrape()).toEqual([
    'rollcall_rollout{service="web",version="version=8",phase="held"} 1',
  ]);
  expect(await rollcall('status')).toContain('rollouts    web: version=8 is held at 30 %: ');
  await rollcall('rollout pause web');
  expect((await readStatus()).rollouts).toEqual([{ ...held, phase: 'paused', reason: '' }]);
  await rollcall('rollout undo web');
  expect([(await readStatus()).rollouts, await scrape()]).toEqual([[], null]);
});

test('the audit log has the steps of the leader, with old and new values', async () => {
  await rollcall(START);
  await advanceUntilHeld();
  await rollcall('rollout undo web --reason slow');
  const entries: { changes: string }[] = JSON.parse(await rollcall('events audit -o json'));
  expect(entries.map(({ changes }) => changes).reverse()).toMatchInlineSnapshot(`
    [
      "rollout version=8: none → running; split version=8: none → 0 %; old version: none → version=7; steps: none → 30, 100 %",
      "split version=8: 0 % → 30 %",
      "rollout version=8: running → held (no caller reports completed requests (TCP ports, DNS and the compatibility APIs cannot, and others need the report permission); wait, or use \`rollcall rollout resume\` with --verify)",
      "rollout version=8: held → rolled back (slow); split version=8: 30 % → 0 %",
    ]
  `);
  expect(await rollcall('events')).toContain('web by the cluster: split version=8: 0 % → 30 %');
});

test('the commands show idle instances, and when they receive traffic', async () => {
  await rollcall('services set web --require-rollout version=7');
  await rollcall(START);
  await rollcall('rollout undo web');
  await register('c', 9);
  expect(await rollcall('instances web')).toMatchInlineSnapshot(`
    "ID  ADDRESS     PROTOCOL  WEIGHT  ZONE  STATE  USERS
    a   10.0.0.1:7  http         100  -     UP     version=7: 100 %
    b   10.0.0.1:8  http         100  -     UP     version=8: 0 % (idle)
    c   10.0.0.1:9  http         100  -     UP     version=9: 0 % (idle)
    "
  `);
  expect(await rollcall('split web')).toMatchInlineSnapshot(`
    "web: version=8 gets 0 % of the users
    with version=7: 1 server, with 100 % of the calls
    with version=8, version=9: 2 servers, each with 0 % of the calls (idle)
    "
  `);
  expect(await rollcall('why web')).toMatchInlineSnapshot(`
    "1 of 3 instances of web receives traffic.
    web/b receives no traffic, because the split gives version=8 0 % since its rollback, so it is only a last resort.
      To change that, run \`rollcall rollout start web version=8\`.
    web/c receives no traffic, because the service requires a rollout (approved: version=7).
      To change that, run \`rollcall rollout start web version=9\`.
    3 instances of web are registered; no instance has left recently.
    Nothing checks web/a, web/b, web/c: without a session or a check, an instance stays UP even if its server is dead.
    "
  `);
  expect(
    (await rollcall('services show web')).match(/^(rollout|split|users|approved) .*/gm),
  ).toMatchInlineSnapshot(`
    [
      "approved         version=7",
      "rollout          version=8 was rolled back: it was undone manually",
      "split            version=8 at 0 %; old version: version=7",
      "users            version=7: 100 %; version=8, version=9: 0 %",
    ]
  `);
  await harness.call(Catalog.Deregister, { service: 'web', id: 'a' });
  expect(await rollcall('why web/b')).toContain('the intended version is not available');
  expect(await rollcall('why web/c')).toContain('the intended version is not available');
  expect(JSON.parse(await rollcall('instances web -o json'))).toMatchObject([
    { id: 'b', idle: false, receivesTraffic: true },
    { id: 'c', idle: false, receivesTraffic: true },
  ]);
});

async function listServing(): Promise<string[]> {
  const rows: { id: string; receivesTraffic?: boolean }[] = JSON.parse(
    await rollcall('instances web -o json'),
  );
  return rows.filter(({ receivesTraffic = true }) => receivesTraffic).map(({ id }) => id);
}

test("an approval cannot be conditional on the settings' version", async () => {
  await expect(
    rollcall('services set web --require-rollout version=7 --if-version 0'),
  ).rejects.toThrow('cannot be combined');
});

test('approving a version that no instance has is reported', async () => {
  const approve = (value: string) =>
    rollcall(`services set web --require-rollout version=${value}`);
  expect(await approve('VERSION')).toContain('no instance of web has the tag version=VERSION');
  expect(await approve('7')).not.toContain('no instance');
});

test('`status` and `rollout start` give the command that approves a hotfix', async () => {
  const approval = 'services set web --require-rollout version=8';
  await rollcall('services set web --require-rollout version=7');
  await rollcall('drain web/a --force --reason broken');
  const advice = `\`rollcall ${approval.replace('8', 'VERSION')}\``;
  expect(await rollcall('status')).toContain(advice);
  await expect(rollcall(START)).rejects.toMatchObject({ hint: expect.stringContaining(advice) });
  await register('c', 9);
  await expect(rollcall(START.replace('=8', '=9'))).rejects.toMatchObject({
    hint: expect.stringContaining(advice),
  });
  await rollcall(approval);
  await rollcall('undrain web/a');
  expect(await listServing()).toEqual(['b']);
});

test.each([
  ['the last rollout', []],
  ['a rollout whose record is gone', ['split web --end']],
  ['a rollout before the current split', ['split web version=10 --weight 0']],
])('no command advises approving the version that %s has rolled back', async (_, commands) => {
  await rollcall('services set web --require-rollout version=7');
  await rollcall(START);
  await rollcall('rollout undo web');
  for (const command of commands) await rollcall(command);
  const outputs = [await rollcall('why web/b')];
  await register('c', 9);
  await harness.call(Catalog.Deregister, { service: 'web', id: 'a' });
  expect(await listServing()).toEqual(['b', 'c']);
  const readHint = (line: string) => rollcall(line).catch(({ hint }) => hint);
  outputs.push(
    await rollcall('status'),
    await readHint(START.replace('=8', '=9')),
    await readHint('services set web --require-rollout'),
  );
  expect(outputs[1]).toContain('all versions serve (version=8, version=9)');
  expect(outputs.join()).not.toContain('--require-rollout version=8');
});

test('`rollout start` does not offer to approve a version that an earlier rollout has rolled back', async () => {
  await rollcall('services set web --require-rollout version=7');
  await register('c', 9);
  for (const start of [START, START.replace('=8', '=9')]) {
    await rollcall(start);
    await rollcall('rollout undo web');
  }
  await harness.call(Catalog.Deregister, { service: 'web', id: 'a' });
  await expect(rollcall(START)).rejects.toMatchObject({
    hint: expect.stringMatching(/^first start an instance of the approved .* version=VERSION`$/),
  });
});

test.each(['split web --end', 'split web version=9 --weight 0', START.replace('=8', '=9')])(
  '`%s` needs --force to release the idle instances that `status` reports',
  async (command) => {
    await rollcall(START);
    await rollcall('rollout undo web');
    await register('c', 9);
    expect(await rollcall('status')).toMatch(/web: .* idle .*\(1\); stop them/);
    await expect(rollcall(command)).rejects.toThrow('would receive traffic again: b');
    await rollcall(`${command} --force`);
    expect(await listServing()).toContain('b');
  },
);

test('a split holds the next version back beside one that was rolled back and deployed again', async () => {
  await rollcall(START);
  await rollcall('rollout undo web');
  await harness.call(Catalog.Deregister, { service: 'web', id: 'a' });
  await rollcall('split web version=9 --weight 0');
  await register('c', 9);
  expect(await listServing()).toEqual(['b']);
});

test('a rollout and its audit entries appear only in their namespace', async () => {
  await using root = connect(harness.address);
  await root.admin.createNamespace('shop');
  await using shop = connect(harness.address, { namespace: 'shop' });
  for (const version of ['7', '8'])
    await shop.register(
      'web',
      { address: '10.0.0.2', port: 80, tags: { version } },
      { id: version },
    );
  await shop.admin.changeRollout('web', {
    action: 'start',
    version: 'version=8',
    steps: [30, 100],
    everyMs: 600_000,
  });
  await harness.advanceUntil(async () => (await shop.services())[0]!.rollout?.weight === 30);
  expect(await takeFirst(shop.admin.audit(), 1)).toMatchObject([
    { subject: 'web', changes: 'split version=8: 0 % → 30 %' },
  ]);
  expect(await rollcall('events audit')).not.toContain('version=8');
  expect(await rollcall('status')).not.toContain('version=8');
  expect(await harness.member.metrics.registry.metrics()).not.toContain('version=8');
});

test('the support bundle has the audit entries of settings, but not their values', async () => {
  await rollcall('services set web --field x-owner=private-value --reason handover');
  expect(await rollcall('events')).toContain('private-value');
  const file = join(createCacheDir(), 'bundle.json.gz');
  // The command exits with an error if it has findings, such as a cluster of one member.
  await rollcall(`doctor --bundle ${file}`).catch(() => undefined);
  const text = gunzipSync(await readFile(file)).toString();
  const { events, audit } = JSON.parse(text);
  for (const part of [events, audit]) expect(JSON.stringify(part)).toContain('handover');
  expect(text).not.toContain('private-value');
});
