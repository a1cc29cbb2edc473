/**
 * Tests members that are killed or hang while eight clients contend for the same nodes. Every
 * result that the clients received is checked for consistency: a pause is all that they may notice.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { FaultCluster } from '../../support/fault-injection/cluster.js';
import { lostSessions, runFaultScenario } from '../../support/fault-injection/scenario.js';

const cleanups: (() => Promise<void>)[] = [];
let fixture: FaultCluster;

beforeAll(async () => {
  fixture = await FaultCluster.start({ onEnd: (close) => void cleanups.push(close) });
}, 120_000);

afterAll(async () => {
  for (const close of cleanups) await close();
});

test('A1 killing the leader under load loses no write and expires no session', async () => {
  const history = await runFaultScenario(fixture, async (run) => {
    await fixture.kill(await fixture.untilLeader());
    await run.untilOperations(80);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('A3 clients see no empty or stale state when all members are killed, and killed again during startup', async () => {
  await runFaultScenario(fixture, async () => {
    await Promise.all(fixture.names.map((name) => fixture.kill(name)));
    for (const name of fixture.names) fixture.startMember(name);
    // Kill the members again in the middle of their startup.
    await sleep(150 + 300 * fixture.random());
    await Promise.all(fixture.names.map((name) => fixture.kill(name)));
    for (const name of [...fixture.names].reverse()) fixture.startMember(name);
  });
}, 120_000);

test('A6 a leader that hangs past an election serves no stale read when it resumes, and no session expires', async () => {
  const history = await runFaultScenario(fixture, async (run) => {
    const leader = await fixture.untilLeader();
    fixture.pause(leader);
    await run.untilOperations(40);
    await sleep(500);
    fixture.resume(leader);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);
