/**
 * Tests members that are killed or hang while eight clients contend for the same nodes. Every
 * result that the clients received is checked for consistency: a pause is all that they may notice.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Rig } from '../../support/rig.js';
import { lostSessions, runFaultScenario } from '../../support/rig-row.js';

const closings: (() => Promise<void>)[] = [];
let rig: Rig;

beforeAll(async () => {
  rig = await Rig.start({ onEnd: (close) => void closings.push(close) });
}, 120_000);

afterAll(async () => {
  for (const close of closings) await close();
});

test('A1 killing the leader under load loses no write and expires no session', async () => {
  const history = await runFaultScenario(rig, async (run) => {
    await rig.kill(await rig.untilLeader());
    await run.untilOperations(80);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('A3 clients see no empty or stale state when all members are killed, and killed again during startup', async () => {
  await runFaultScenario(rig, async () => {
    await Promise.all(rig.names.map((name) => rig.kill(name)));
    for (const name of rig.names) rig.startMember(name);
    // Kill the members again in the middle of their startup.
    await sleep(150 + 300 * rig.random());
    await Promise.all(rig.names.map((name) => rig.kill(name)));
    for (const name of [...rig.names].reverse()) rig.startMember(name);
  });
}, 120_000);

test('A6 a leader that hangs past an election serves no stale read when it resumes, and no session expires', async () => {
  const history = await runFaultScenario(rig, async (run) => {
    const leader = await rig.untilLeader();
    rig.pause(leader);
    await run.untilOperations(40);
    await sleep(500);
    rig.resume(leader);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);
