/** Tests the commands of rollouts against an in-process cluster, whose leader runs them. */

import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import {
  requireRollout,
  startRollout,
  undoRollout,
  updateRollout,
} from '../../../src/cli/commands/rollout/actions.js';
import { watchRollout } from '../../../src/cli/commands/rollout/progress.js';
import {
  changeSplit,
  endSplit,
  readServiceSnapshot,
  setVersionWeight,
} from '../../../src/cli/service-settings.js';
import type { Client, Discovery } from '../../../src/client/index.js';
import { withState } from '../../../src/common/catalog/rollout.js';
import { parseSplit, withoutSplit } from '../../../src/common/catalog/traffic-split.js';
import { SPLIT_FIELD_NAMES } from '../../../src/common/codec/balancing-fields.js';
import { systemTime } from '../../../src/common/lib/time/system-clock.js';
import type { Rollout } from '../../../src/common/model/rollout.js';
import { redact } from '../../support/assertions/redact.js';
import { startFirstStep } from '../../support/cli/rollouts.js';
import { startTestCluster, type TestCluster } from '../../support/clusters/in-process.js';

let cluster: TestCluster;
let client: Client;
let service: string;
let serviceCount = 0;

beforeAll(async () => {
  cluster = await startTestCluster();
  client = cluster.connect();
});

afterAll(() => cluster[Symbol.asyncDispose]());

beforeEach(async () => {
  service = `web-${++serviceCount}`;
  for (const version of ['7', '8'])
    await client.register(
      service,
      { port: 80, address: '10.0.0.1' },
      { id: version, tags: { version } },
    );
});

const PLAN = { version: 'version=8', steps: [5, 100], everyMs: 60_000 };
const readSettings = async () => (await client.admin.service(service)).settings;

/** Generates continuous calls that complete instantly. Every second call to version 8 fails. */
function startTraffic(discovery: Discovery): Disposable {
  let calls = 0;
  const timer = setInterval(() => {
    for (let i = 0; i < 20; i++) {
      const picked = discovery.acquire();
      picked.report(picked.instance.id === '8' && ++calls % 2 === 0 ? 'error' : 'ok', 1);
    }
  }, 5);
  return { [Symbol.dispose]: () => clearInterval(timer) };
}

const readRollout = async () => requireRollout(service, await readSettings());

function watch(rollout: Rollout, onProgress: (rollout: Rollout) => void = () => {}) {
  const deps = { client, service, time: systemTime, onProgress };
  return watchRollout(deps, rollout, AbortSignal.timeout(15_000));
}

/** The message that `promise` rejects with, without the generated service name. */
const getRejectionMessage = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => expect.fail('expected a rejection'),
    ({ message }: Error) => redact(message, { service }),
  );

test('a failing version is rolled back while no command runs', async () => {
  await using discovery = await client.discover(service).ready({ min: 2 });
  const { rollout } = await startRollout(client, service, PLAN);
  using _ = startTraffic(discovery);
  await expect.poll(readRollout, { timeout: 15_000 }).toMatchObject({ state: 'rolled_back' });
  expect((await watch(rollout))!.reason).toMatch(/\d+ .* \d+ .*%/);
  await expect.poll(() => parseSplit(discovery.settings)?.weight).toBe(0);
  expect(new Set(Array.from({ length: 200 }, () => discovery.pick().id))).toEqual(new Set('7'));
});

test('`undo` needs --force if the old version has no healthy instance', async () => {
  await startFirstStep(client, service, PLAN);
  await client.admin.drain(service, '7', { force: true });
  expect(await getRejectionMessage(undoRollout(client, service, {}))).toMatchInlineSnapshot(
    `"cannot roll back <service>: no instance of version=7 is healthy"`,
  );
  expect(await undoRollout(client, service, { force: true })).toMatchObject({ hasTarget: false });
  await using discovery = await client.discover(service).ready();
  expect(discovery.pick().id).toBe('8');
});

test('a second `undo` fails if the version has since been deployed again', async () => {
  await startRollout(client, service, PLAN);
  await undoRollout(client, service, {});
  await undoRollout(client, service, {});
  const settings = await readSettings();
  const reinstated = withoutSplit(settings);
  expect(await getRejectionMessage(client.admin.setService(service, reinstated))).not.toContain(
    'mismatch',
  );
  await client.admin.setService(service, reinstated, { version: settings.version });
  expect(await getRejectionMessage(undoRollout(client, service, {}))).toMatchInlineSnapshot(
    `"the rollout of version=8 was already rolled back, but its split no longer applies, and it receives traffic again"`,
  );
});

test('any client can pause, resume and roll back a rollout, and the command that waits for it ends', async () => {
  const updates: string[] = [];
  const result = watch(await startFirstStep(client, service, PLAN), ({ state }) =>
    updates.push(state),
  );
  await vi.waitFor(() => expect(updates).toEqual(['running']));
  await updateRollout(client, service, (it) => withState(it, 'paused'), '');
  await vi.waitFor(() => expect(updates).toEqual(['running', 'paused']), 5_000);
  await updateRollout(client, service, (it) => withState(it, 'running'), '');
  await undoRollout(client, service, { reason: 'too slow' });
  expect(await result).toMatchObject({
    state: 'rolled_back',
    reason: 'too slow',
    split: { weight: 0 },
  });
  expect(
    await getRejectionMessage(updateRollout(client, service, (it) => withState(it, 'running'), '')),
  ).toMatchInlineSnapshot(`"the rollout of version=8 has ended: it was rolled back"`);
});

test('while a rollout is in progress, starting it again changes nothing, starting one for another version is rejected, and setting a traffic split by hand ends it', async () => {
  await startFirstStep(client, service, PLAN);
  const before = await readSettings();
  await startRollout(client, service, { ...PLAN, steps: [50] });
  expect(await readSettings()).toEqual(before);
  expect(
    await getRejectionMessage(startRollout(client, service, { ...PLAN, version: 'version=7' })),
  ).toMatchInlineSnapshot(`"<service> already has a rollout of version=8 in progress, at 5 %"`);
  const result = watch(await readRollout());
  const next = setVersionWeight('version=8', 7);
  const served = await readServiceSnapshot(client, service);
  await changeSplit(client, served, { next });
  expect(await result).toBeUndefined();
  expect(Object.keys((await readSettings()).fields).sort()).toEqual([...SPLIT_FIELD_NAMES].sort());
  expect(
    await getRejectionMessage(undoRollout(client, service, { reason: 'x' })),
  ).toMatchInlineSnapshot(`"<service> has no rollout"`);
  expect(await getRejectionMessage(startRollout(client, service, PLAN))).toMatchInlineSnapshot(
    `"7 % of the users are already on version=8"`,
  );
  expect(
    await getRejectionMessage(startRollout(client, service, { ...PLAN, version: 'version=9' })),
  ).toMatchInlineSnapshot(
    `"no instance of <service> has the tag version=9; its instances have version=7, version=8"`,
  );
});

test('a rollout is rejected when all instances already run the new version', async () => {
  const singleVersionService = `${service}-only`;
  const serverAddress = { port: 80, address: '10.0.0.1' };
  await client.register(singleVersionService, serverAddress, { id: 'a', tags: { version: '8' } });
  expect(
    await getRejectionMessage(startRollout(client, singleVersionService, PLAN)),
  ).toMatchInlineSnapshot(
    `"all users of <service>-only are already on version=8: no instance of another version is UP and in use"`,
  );
  expect((await client.admin.service(singleVersionService)).settings.fields).toEqual({});
  await client.register(singleVersionService, serverAddress, { id: 'b', tags: { version: '7' } });
  await startFirstStep(client, singleVersionService, PLAN);
});

test('each new rollout of the same version uses a new hash seed, so that different users get the new version first', async () => {
  const seeds = new Set<string>();
  for (let i = 0; i < 3; i++) {
    await startFirstStep(client, service, PLAN);
    seeds.add(parseSplit(await readSettings())!.seed);
    await undoRollout(client, service, { reason: 'not yet' });
  }
  expect(seeds.size).toBe(3);
});

test('`split --end` does not end a rollout, even while only one version is UP', async () => {
  await startFirstStep(client, service, PLAN);
  await client.admin.drain(service, '8');
  const snapshot = await readServiceSnapshot(client, service);
  await expect(changeSplit(client, snapshot, { next: endSplit })).rejects.toThrow('in progress');
});
