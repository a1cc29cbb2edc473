/**
 * Tests clients under three faults: they can reach only a member without a quorum, their process is
 * paused past the session timeout, or their responses are lost. Clients must get accurate errors in
 * time, and each request must take effect exactly once.
 */
import { type ChildProcess, spawn } from 'node:child_process';
import { setTimeout as sleep } from 'node:timers/promises';
import { fileURLToPath } from 'node:url';
import { expect, onTestFinished, test } from 'vitest';
import { type Client, isRollcallError } from '../../../src/client/index.js';
import { connect } from '../../support/client/connect.js';
import type { FaultCluster } from '../../support/fault-injection/cluster.js';
import { until } from '../../support/fault-injection/drill.js';
import { startFaultCluster } from '../../support/fault-injection/scenario.js';

async function connectViaProxy(fixture: FaultCluster, name: string): Promise<Client> {
  const client = connect(await fixture.createClientProxies(name), { learnMembers: false });
  onTestFinished(() => client.close());
  return client;
}

async function describeFailure(call: Promise<unknown>): Promise<string> {
  const error = await call.then(
    () => undefined,
    (thrown: unknown) => thrown,
  );
  return isRollcallError(error) ? `${error.code} ${error.outcome}` : String(error);
}

test('B11 a client that reaches only a member without a quorum gets an error, and fails over once another member is reachable', async () => {
  const fixture = await startFaultCluster();
  const [minority] = await fixture.followers();
  const client = await connectViaProxy(fixture, 'client');
  await client.create('/before', 'seen');
  // Read from the follower that is about to be partitioned, to make sure it has the write. The
  // majority that acknowledged the write need not include it.
  await fixture.connectDirectly(minority).get('/before');
  const others = fixture.names.filter((name) => name !== minority);
  const clientLinks = others.map((name) => ['client', name] as const);
  const restoreClientLinks = fixture.breakLinks(clientLinks, 'reset', 'client');
  const heal = fixture.isolate(minority!);
  await sleep(1_500);

  const local = await client.get('/before', { consistency: 'session', timeoutMs: 5_000 });
  expect(`${local?.data}`).toBe('seen');
  const startMs = performance.now();
  const read = await describeFailure(client.get('/before', { timeoutMs: 2_000 }));
  expect(read).toMatch(/^(NO_QUORUM|UNAVAILABLE|TIMEOUT) /);
  const write = await describeFailure(client.set('/before', 'lost?', { timeoutMs: 2_000 }));
  expect(write).toMatch(/^(NO_QUORUM|UNAVAILABLE|TIMEOUT) /);
  expect(performance.now() - startMs).toBeLessThan(5_000);

  restoreClientLinks();
  const moved = await client.set('/before', 'moved', { timeoutMs: 10_000 });
  expect(`${(await client.get('/before'))?.data}`).toBe('moved');
  heal();
  expect((await fixture.connectDirectly().get('/before'))?.stat.modifyRevision).toBe(
    moved.revision,
  );
});

test('E13 session opens and sequential creates take effect exactly once when their responses are lost', async () => {
  const fixture = await startFaultCluster();
  const client = await connectViaProxy(fixture, 'client');
  await client.create('/line', '');
  const sessions: Set<number> = new Set();
  for (let i = 0; i < 10; i++) {
    const responseLinks = fixture.names.map((name) => [name, 'client'] as const);
    const heal = fixture.applyLinkRule(responseLinks, { isHeld: true }, 'responses delayed');
    const opened = client.session({ timeoutMs: 20_000 });
    const created = client.create('/line/n-', `${i}`, { sequential: true, timeoutMs: 15_000 });
    // Wait until the requests have been applied, while their responses are still held back.
    await sleep(150);
    for (const name of fixture.names) fixture.links.cut('client', name);
    heal();
    sessions.add((await opened).id);
    await created;
  }
  const { nodes } = await client.list('/line', { withData: true });
  const contents = nodes.map(({ data }) => `${data}`);
  expect(contents.sort()).toEqual(Array.from({ length: 10 }, (_, i) => `${i}`));
  expect(sessions.size).toBe(10);
  const summaries = [];
  for await (const session of fixture.connectDirectly().admin.sessions()) summaries.push(session);
  expect(summaries.filter(({ timeoutMs }) => timeoutMs === 20_000)).toHaveLength(10);
});

const LOCK_HOLDER_PROGRAM = fileURLToPath(
  new URL('../../support/programs/holder.mjs', import.meta.url),
);
/** How long the lock holder is suspended: longer than the 10 s timeout of lock sessions. */
const SUSPEND_MS = 14_000;

interface HolderReport {
  readonly atMs: number;
  readonly token: number;
  readonly isAborted: boolean;
}

function startHolder(endpoints: readonly string[]): {
  child: ChildProcess;
  reports: HolderReport[];
} {
  const child = spawn(process.execPath, [LOCK_HOLDER_PROGRAM, endpoints.join(',')], {
    stdio: ['ignore', 'pipe', 'inherit'],
  });
  onTestFinished(() => void child.kill('SIGKILL'));
  const reports: HolderReport[] = [];
  let partialLine = '';
  child.stdout!.setEncoding('utf8').on('data', (text: string) => {
    const lines = (partialLine + text).split('\n');
    partialLine = lines.pop()!;
    const atMs = performance.now();
    for (const line of lines) {
      const [token, isAborted] = line.split(' ');
      reports.push({ atMs, token: Number(token), isAborted: isAborted === 'true' });
    }
  });
  return { child, reports };
}

test('D4 a lock holder paused past its session timeout is told on resume that it lost the lock, and the new holder has a higher fencing token', async () => {
  const fixture = await startFaultCluster();
  const endpoints = fixture.members.map(({ clientAddress }) => clientAddress);
  const { child, reports } = startHolder(endpoints);
  const first = await until(() => reports[0], 'the first one holds it');
  child.kill('SIGSTOP');
  const stoppedMs = performance.now();
  const next = await fixture.connectDirectly().lock('/locks/sleepy').acquire({ timeoutMs: 30_000 });
  expect(performance.now() - stoppedMs).toBeGreaterThan(6_000);
  expect(next.fencingToken).toBeGreaterThan(first.token);
  await sleep(Math.max(0, stoppedMs + SUSPEND_MS - performance.now()));
  const before = reports.length;
  child.kill('SIGCONT');
  const resumedAtMs = performance.now();
  await until(
    () => reports.slice(before).some(({ isAborted }) => isAborted),
    'the old holder is notified',
  );
  expect(performance.now() - resumedAtMs).toBeLessThan(2_000);
  // Anything the old holder did after resuming carried the old fencing token, which a resource that
  // has seen the new token rejects.
  expect(reports.slice(before).every(({ token }) => token < next.fencingToken)).toBe(true);
  await next.release();
}, 90_000);
