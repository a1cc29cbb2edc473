/**
 * Tests clients under faults: they can reach only a member without a quorum, are suspended past
 * their session timeout, or lose responses. They get accurate errors in time, and each request
 * takes effect exactly once.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { type Client, connect, isRollcallError } from '../../../src/client/index.js';
import { until } from '../../support/drill.js';
import type { Rig } from '../../support/rig.js';
import { startRig } from '../../support/rig-row.js';

async function behindDoor(rig: Rig, name: string): Promise<Client> {
  const client = connect(await rig.createClientProxies(name), { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

async function failureOf(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  return isRollcallError(error) ? `${error.code} ${error.outcome}` : String(error);
}

test('B11 a client that reaches only a member without a quorum gets an error, and fails over when it can', async () => {
  const rig = await startRig();
  const [minority] = await rig.followers();
  const client = await behindDoor(rig, 'client');
  await client.create('/before', 'seen');
  // A majority acknowledged the write, but that majority need not include the member that is
  // partitioned below.
  await rig.connectDirectly(minority).get('/before');
  const others = rig.names.filter((name) => name !== minority);
  const doors = others.map((name) => ['client', name] as const);
  const undoDoors = rig.breakLinks(doors, 'reset', 'client');
  const undo = rig.isolate(minority!);
  await sleep(1_500);

  const local = await client.get('/before', { consistency: 'session', timeoutMs: 5_000 });
  expect(`${local?.data}`).toBe('seen');
  const startMs = performance.now();
  const read = await failureOf(client.get('/before', { timeoutMs: 2_000 }));
  expect(read).toMatch(/^(NO_QUORUM|UNAVAILABLE|TIMEOUT) /);
  const write = await failureOf(client.set('/before', 'lost?', { timeoutMs: 2_000 }));
  expect(write).toMatch(/^(NO_QUORUM|UNAVAILABLE|TIMEOUT) /);
  expect(performance.now() - startMs).toBeLessThan(5_000);

  undoDoors();
  const moved = await client.set('/before', 'moved', { timeoutMs: 10_000 });
  expect(`${(await client.get('/before'))?.data}`).toBe('moved');
  undo();
  expect((await rig.connectDirectly().get('/before'))?.stat.modifyRevision).toBe(moved.revision);
});

test('E13 session opens and sequential creates take effect exactly once when their responses are lost', async () => {
  const rig = await startRig();
  const client = await behindDoor(rig, 'client');
  await client.create('/line', '');
  const sessions: Set<number> = new Set();
  for (let i = 0; i < 10; i++) {
    const answers = rig.names.map((name) => [name, 'client'] as const);
    const undo = rig.applyLinkRule(answers, { isHeld: true }, 'answers held back');
    const opened = client.session({ timeoutMs: 20_000 });
    const created = client.create('/line/n-', `${i}`, { sequential: true, timeoutMs: 15_000 });
    // Wait until the requests have been applied, while their responses are still held back.
    await sleep(150);
    for (const name of rig.names) rig.links.cut('client', name);
    undo();
    sessions.add((await opened).id);
    await created;
  }
  const { nodes } = await client.list('/line', { withData: true });
  const contents = nodes.map(({ data }) => `${data}`);
  expect(contents.sort()).toEqual(Array.from({ length: 10 }, (_, i) => `${i}`));
  expect(sessions.size).toBe(10);
  const summaries = [];
  for await (const session of rig.connectDirectly().admin.sessions()) summaries.push(session);
  expect(summaries.filter(({ timeoutMs }) => timeoutMs === 20_000)).toHaveLength(10);
});

const HOLDER = fileURLToPath(new URL('../../support/programs/holder.mjs', import.meta.url));
/** How long the lock holder is suspended: longer than the 10 s timeout of lock sessions. */
const ASLEEP_MS = 14_000;

interface Told {
  readonly atMs: number;
  readonly token: number;
  readonly isAborted: boolean;
}

function startHolder(endpoints: readonly string[]): { child: ChildProcess; told: Told[] } {
  const child = spawn(process.execPath, [HOLDER, endpoints.join(',')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const told: Told[] = [];
  let rest = '';
  child.stdout!.setEncoding('utf8').on('data', (text: string) => {
    const lines = (rest + text).split('\n');
    rest = lines.pop()!;
    const atMs = performance.now();
    for (const line of lines) {
      const [token, isAborted] = line.split(' ');
      told.push({ atMs, token: Number(token), isAborted: isAborted === 'true' });
    }
  });
  return { child, told };
}

test('D4 a lock holder suspended past its session loses the lock to a higher fencing token and is notified on resume', async () => {
  const rig = await startRig();
  const endpoints = rig.members.map(({ clientAddress }) => clientAddress);
  const { child, told } = startHolder(endpoints);
  const first = await until(() => told[0], 'the first one holds it');
  child.kill('SIGSTOP');
  const stoppedMs = performance.now();
  const next = await rig.connectDirectly().lock('/locks/sleepy').acquire({ timeoutMs: 30_000 });
  expect(performance.now() - stoppedMs).toBeGreaterThan(6_000);
  expect(next.fencingToken).toBeGreaterThan(first.token);
  await sleep(Math.max(0, stoppedMs + ASLEEP_MS - performance.now()));
  const before = told.length;
  child.kill('SIGCONT');
  const wokenMs = performance.now();
  await until(() => told.slice(before).some(({ isAborted }) => isAborted), 'the old holder is notified');
  expect(performance.now() - wokenMs).toBeLessThan(2_000);
  // Anything the old holder did after resuming carried the old fencing token, which a resource that
  // has seen the new token rejects.
  expect(told.slice(before).every(({ token }) => token < next.fencingToken)).toBe(true);
  await next.release();
}, 90_000);
