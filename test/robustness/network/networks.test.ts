/**
 * Tests full, partial and one-way partitions between members while eight clients contend for the
 * same nodes. Every result that the clients received is checked for consistency. A healed member
 * rejoins without an election.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { FaultCluster } from '../../support/fault-injection/cluster.js';
import { lostSessions, runFaultScenario } from '../../support/fault-injection/scenario.js';

/** Duration of a partition, long enough for several election timeouts. */
const PARTITION_MS = 1_500;
const cleanups: (() => Promise<void>)[] = [];
let fixture: FaultCluster;

beforeAll(async () => {
  fixture = await FaultCluster.start({ onEnd: (close) => void cleanups.push(close) });
}, 120_000);

afterAll(async () => {
  for (const close of cleanups) await close();
});

test('B1 an isolated leader is replaced, and an isolated follower rejoins without an election', async () => {
  const history = await runFaultScenario(fixture, async (run) => {
    const leader = await fixture.untilLeader();
    const heal = fixture.isolate(leader);
    await run.untilOperations(80);
    heal();
    await fixture.untilReady();
    const [follower] = await fixture.followers();
    const before = await fixture.term();
    const healFollower = fixture.isolate(follower!);
    await sleep(PARTITION_MS);
    healFollower();
    await fixture.untilReady();
    expect(await fixture.term()).toBe(before);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('B2 a leader that can only send, or only receive, gives up leadership', async () => {
  await runFaultScenario(fixture, async (run) => {
    for (const blocksInbound of [true, false]) {
      const leader = await fixture.untilLeader();
      const before = await fixture.term();
      const heal = blocksInbound
        ? fixture.blockOneWay(fixture.names, [leader])
        : fixture.blockOneWay([leader], fixture.names);
      await run.untilOperations(60);
      await sleep(PARTITION_MS);
      heal();
      await fixture.untilReady();
      // The term must barely grow: with Raft's pre-vote, a member that cannot reach a quorum does
      // not increment its term, however long the partition lasts.
      expect((await fixture.term()) - before).toBeLessThanOrEqual(4);
    }
  });
}, 120_000);

test('B3 leadership stays stable when two members cannot reach each other but both reach the third', async () => {
  await runFaultScenario(fixture, async (run) => {
    const leader = await fixture.untilLeader();
    const [follower] = await fixture.followers();
    const heal = fixture.breakLinks([[leader, follower!]], 'silent', 'a bridge');
    await sleep(PARTITION_MS);
    const before = await fixture.term();
    await run.untilOperations(60);
    await sleep(PARTITION_MS);
    expect((await fixture.term()) - before).toBeLessThanOrEqual(1);
    heal();
  });
}, 120_000);
