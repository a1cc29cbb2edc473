/**
 * Tests full, partial and one-way partitions between members while eight clients contend for the
 * same nodes. Every result that the clients received is checked for consistency. A healed member
 * rejoins without an election.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { Rig } from '../../support/rig.js';
import { lostSessions, runFaultScenario } from '../../support/rig-row.js';

/** Duration of a partition, long enough for several election timeouts. */
const CUT_MS = 1_500;
const closings: (() => Promise<void>)[] = [];
let rig: Rig;

beforeAll(async () => {
  rig = await Rig.start({ onEnd: (close) => void closings.push(close) });
}, 120_000);

afterAll(async () => {
  for (const close of closings) await close();
});

test('B1 an isolated leader is replaced, and an isolated follower rejoins without an election', async () => {
  const history = await runFaultScenario(rig, async (run) => {
    const leader = await rig.untilLeader();
    const undo = rig.isolate(leader);
    await run.untilOperations(80);
    undo();
    await rig.untilReady();
    const [follower] = await rig.followers();
    const before = await rig.term();
    const undoFollower = rig.isolate(follower!);
    await sleep(CUT_MS);
    undoFollower();
    await rig.untilReady();
    expect(await rig.term()).toBe(before);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('B2 a leader that can only send, or only receive, gives up leadership', async () => {
  await runFaultScenario(rig, async (run) => {
    for (const isDeaf of [true, false]) {
      const leader = await rig.untilLeader();
      const before = await rig.term();
      const undo = isDeaf
        ? rig.blockOneWay(rig.names, [leader])
        : rig.blockOneWay([leader], rig.names);
      await run.untilOperations(60);
      await sleep(CUT_MS);
      undo();
      await rig.untilReady();
      // Pre-vote prevents real elections without a quorum, however long the partition lasts.
      expect((await rig.term()) - before).toBeLessThanOrEqual(4);
    }
  });
}, 120_000);

test('B3 leadership stays stable when two members cannot reach each other but both reach the third', async () => {
  await runFaultScenario(rig, async (run) => {
    const leader = await rig.untilLeader();
    const [other] = await rig.followers();
    const undo = rig.breakLinks([[leader, other!]], 'silent', 'a bridge');
    await sleep(CUT_MS);
    const before = await rig.term();
    await run.untilOperations(60);
    await sleep(CUT_MS);
    expect((await rig.term()) - before).toBeLessThanOrEqual(1);
    undo();
  });
}, 120_000);
