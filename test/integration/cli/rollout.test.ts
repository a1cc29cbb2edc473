/**
 * Tests canary rollouts: the process that runs a rollout (its driver) rolls back a failing version
 * within seconds, and a pause, resume or rollback by an operator takes effect in every such
 * process.
 */
import { afterAll, beforeAll, beforeEach, expect, test, vi } from 'vitest';
import { parseSplit } from '../../../src/catalog/traffic-split.js';
import { describeUndriven } from '../../../src/cli/commands/rollout/command.js';
import {
  driveRollout,
  rollBackWith,
  startRollout,
  transitionTo,
  updateRollout,
} from '../../../src/cli/commands/rollout/rollout-controller.js';
import { createProgram } from '../../../src/cli/program.js';
import {
  changeSplit,
  readServiceSnapshot,
  setVersionWeight,
} from '../../../src/cli/service-settings.js';
import type { Client, Discovery } from '../../../src/client/index.js';
import { SPLIT_FIELD_NAMES } from '../../../src/codec/balancing-fields.js';
import { systemTime } from '../../../src/lib/time/system-clock.js';
import type { Rollout } from '../../../src/model/rollout.js';
import { startTestCluster, type TestCluster } from '../../../src/testing/index.js';
import { redact } from '../../support/assertions/redact.js';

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

function createDriverDeps(onProgress: (rollout: Rollout) => void = () => {}) {
  return { client, service, time: systemTime, onProgress };
}

/** The message that `promise` rejects with, without the generated service name. */
const getRejectionMessage = (promise: Promise<unknown>): Promise<string> =>
  promise.then(
    () => expect.fail('expected a rejection'),
    ({ message }: Error) => redact(message, { service }),
  );

test('when two processes run the same rollout, a failing version is rolled back once and both report the rollback', async () => {
  await using discovery = await client.discover(service).ready({ min: 2 });
  await startRollout(client, service, PLAN);
  using _ = startTraffic(discovery);
  const updates: string[] = [];
  const deps = createDriverDeps(({ state }) => updates.push(state));
  const signal = AbortSignal.timeout(15_000);
  const results = await Promise.all([driveRollout(deps, signal), driveRollout(deps, signal)]);
  for (const result of results)
    expect(result).toMatchObject({ state: 'returned', split: { weight: 0 } });
  expect(results[0]!.reason).toMatch(/\d+ .* \d+ .*%/);
  expect(updates).toEqual(['running']);
  expect(parseSplit(await readSettings())?.weight).toBe(0);
});

test('a standby process takes over running a rollout when the active process stops', async () => {
  await using discovery = await client.discover(service).ready({ min: 2 });
  await startRollout(client, service, PLAN);
  const firstController = new AbortController();
  const updates: string[] = [];
  const first = driveRollout(
    createDriverDeps(() => updates.push('first')),
    firstController.signal,
  );
  const firstAborted = expect(first).rejects.toMatchObject({ code: 'ABORTED' });
  await vi.waitFor(() => expect(updates).toEqual(['first']));
  const second = driveRollout(
    createDriverDeps(() => updates.push('second')),
    AbortSignal.timeout(15_000),
  );
  firstController.abort();
  await firstAborted;
  using _ = startTraffic(discovery);
  expect(await second).toMatchObject({ state: 'returned' });
  expect(updates).toEqual(['first', 'second']);
});

test('a rollout does not advance while the new version has no instances, even though callers reported only successful calls', async () => {
  const version9Spec = { port: 81, address: '10.0.0.1', tags: { version: '9' } };
  const server = await client.register(service, version9Spec, { id: '9' });
  await startRollout(client, service, { version: 'version=9', steps: [50, 100], everyMs: 1 });
  const caller = cluster.connect();
  const discovery = await caller.discover(service).ready({ min: 3 });
  // The caller's member may be a follower that has not applied the split yet. Calls made before
  // then are not attributed to any version.
  await vi.waitFor(() => expect(parseSplit(discovery.settings)?.weight).toBe(50), 5_000);
  for (let i = 0; i < 3_000; i++) discovery.acquire().report('ok', 1);
  // Closing the client flushes its remaining call stats.
  await caller.close();
  const countReportedRequests = async () => (await client.calls(service)).reports[0]?.new.requests;
  await vi.waitFor(async () => expect(await countReportedRequests()).toBeGreaterThan(500), 5_000);
  await server.close();
  const updates: string[] = [];
  const say = ({ state, split }: Rollout) => updates.push(`${state} at ${split.weight}`);
  const result = driveRollout(createDriverDeps(say), AbortSignal.timeout(15_000));
  await vi.waitFor(() => expect(updates).toEqual(['running at 50']), 5_000);
  await updateRollout(client, service, transitionTo('paused'));
  await vi.waitFor(() => expect(updates.at(-1)).toContain('paused'), 5_000);
  await client.register(service, version9Spec, { id: '9' });
  await updateRollout(client, service, transitionTo('running'));
  await vi.waitFor(() => expect(updates.at(-1)).toBe('running at 100'), 5_000);
  expect(updates).toEqual(['running at 50', 'paused at 50', 'running at 50', 'running at 100']);
  await updateRollout(client, service, rollBackWith('enough'));
  await result;
});

test('any client can pause, resume and roll back a rollout, and the process running it exits after the rollback', async () => {
  await startRollout(client, service, PLAN);
  const updates: string[] = [];
  const result = driveRollout(
    createDriverDeps(({ state }) => updates.push(state)),
    AbortSignal.timeout(15_000),
  );
  await vi.waitFor(() => expect(updates).toEqual(['running']));
  await updateRollout(client, service, transitionTo('paused'));
  await vi.waitFor(() => expect(updates).toEqual(['running', 'paused']), 5_000);
  await updateRollout(client, service, transitionTo('running'));
  await updateRollout(client, service, rollBackWith('too slow'));
  expect(await result).toMatchObject({
    state: 'returned',
    reason: 'too slow',
    split: { weight: 0 },
  });
  expect(
    await getRejectionMessage(updateRollout(client, service, transitionTo('running'))),
  ).toMatchInlineSnapshot(`"the rollout of version=8 has ended: it was rolled back"`);
});

test('`rollout resume` says that it will run the rollout to completion itself when no other process is running it', async () => {
  await startRollout(client, service, PLAN);
  const stderrWrite = vi.spyOn(process.stderr, 'write').mockReturnValue(true);
  try {
    const args = ['--endpoints', cluster.endpoints.join(), 'rollout', 'resume', service];
    const program = await createProgram(args);
    const result = expect(program.parseAsync(args, { from: 'user' })).rejects.toThrow('too slow');
    await vi.waitFor(() => expect(stderrWrite).toHaveBeenCalled(), 5_000);
    expect(stderrWrite.mock.calls[0]![0]).toMatchInlineSnapshot(`
      "no other process drives the rollout; this command will drive it to completion
      "
    `);
    await updateRollout(client, service, rollBackWith('too slow'));
    await result;
  } finally {
    stderrWrite.mockRestore();
  }
});

test('while a rollout is in progress, starting it again changes nothing, starting one for another version is rejected, and setting a traffic split by hand ends it', async () => {
  await startRollout(client, service, PLAN);
  const before = await readSettings();
  await startRollout(client, service, { ...PLAN, steps: [50] });
  expect(await readSettings()).toEqual(before);
  expect(
    await getRejectionMessage(startRollout(client, service, { ...PLAN, version: 'version=7' })),
  ).toMatchInlineSnapshot(`"<service> already has a rollout of version=8 in progress, at 5 %"`);
  const result = driveRollout(createDriverDeps(), AbortSignal.timeout(15_000));
  const next = setVersionWeight('version=8', 7);
  const served = await readServiceSnapshot(client, service);
  await changeSplit(client, served, { next });
  expect(await result).toBeUndefined();
  expect(Object.keys((await readSettings()).fields).sort()).toEqual([...SPLIT_FIELD_NAMES].sort());
  expect(
    await getRejectionMessage(updateRollout(client, service, rollBackWith('x'))),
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
    `"all users of <service>-only are already on version=8: no instance of another version is UP"`,
  );
  expect((await client.admin.service(singleVersionService)).settings.fields).toEqual({});
  await client.register(singleVersionService, serverAddress, { id: 'b', tags: { version: '7' } });
  await startRollout(client, singleVersionService, PLAN);
});

test('when no process is running a failing rollout, the hint suggests `rollout undo` before `rollout resume`', () => {
  const rollout = { requiresVerify: false };
  expect(describeUndriven('web', rollout, 'failing')).toMatch(
    /rollout undo web.*rollout resume web/,
  );
  for (const verdict of ['healthy', 'undecided'] as const) {
    expect(describeUndriven('web', rollout, verdict)).toContain('rollcall rollout resume web');
    expect(describeUndriven('web', rollout, verdict)).not.toContain('rollout undo');
  }
});

test('each new rollout of the same version uses a new hash seed, so that different users get the new version first', async () => {
  const seeds = new Set<string>();
  for (let i = 0; i < 3; i++) {
    await startRollout(client, service, PLAN);
    seeds.add(parseSplit(await readSettings())!.seed);
    await updateRollout(client, service, rollBackWith('not yet'));
  }
  expect(seeds.size).toBe(3);
});
