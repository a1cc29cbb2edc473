/**
 * Network fault tests that are too slow for the default test run: random partitions of five
 * members, links that flap, lose packets, delay or clog, half-open connections, and state transfers
 * over a slow link.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { NODE_DATA_BYTES_MAX } from '../../../src/common/model/limits.js';
import type { FaultCluster } from '../../support/fault-injection/cluster.js';
import { until } from '../../support/fault-injection/drill.js';
import {
  lostSessions,
  runFaultScenario,
  startFaultCluster,
} from '../../support/fault-injection/scenario.js';
import { faultyMemberLaunch } from '../../support/fault-injection/strace.js';

test('B1 client histories stay consistent when five members are repeatedly partitioned at random', async () => {
  const fixture = await startFaultCluster({ members: 5 });
  await runFaultScenario(fixture, async (run) => {
    for (let i = 0; i < 5; i++) {
      const left = fixture.names.filter(() => fixture.random() < 0.5);
      const right = fixture.names.filter((name) => !left.includes(name));
      const heal = fixture.partition([left, right], i % 2 === 0 ? 'silent' : 'reset');
      await sleep(2_000);
      heal();
      await run.untilOperations(60);
    }
  });
}, 120_000);

test('B4 a follower link that flaps every 200 ms causes at most two elections and no session expiry', async () => {
  const fixture = await startFaultCluster();
  const history = await runFaultScenario(fixture, async (run) => {
    const [flappingMember] = await fixture.followers();
    const before = await fixture.term();
    const untilMs = performance.now() + 20_000;
    while (performance.now() < untilMs) {
      const heal = fixture.isolate(flappingMember!, fixture.random() < 0.5 ? 'silent' : 'reset');
      await sleep(200);
      heal();
      await sleep(200);
    }
    await run.untilOperations(60);
    expect((await fixture.term()) - before).toBeLessThanOrEqual(2);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('B5 packet loss of 1 to 50 % and delays of 75 ± 50 ms or one second only slow the cluster down', async () => {
  const fixture = await startFaultCluster();
  await runFaultScenario(
    fixture,
    async (run) => {
      for (const rule of [
        { loss: 0.01 },
        { loss: 0.1 },
        { loss: 0.5 },
        { delayMs: [25, 125] as const },
        { delayMs: [1_000, 1_000] as const },
      ]) {
        const heal = fixture.applyToAllLinks(rule);
        await sleep(4_000);
        heal();
        await run.untilOperations(30);
      }
    },
    { timeoutMs: 8_000 },
  );
}, 120_000);

test('B6 client histories stay consistent when peer links stall one after another and resume in a different order', async () => {
  const fixture = await startFaultCluster({ members: 5 });
  await runFaultScenario(fixture, async (run) => {
    for (let i = 0; i < 3; i++) {
      const pairs = fixture.names.flatMap((a) => fixture.names.map((b) => [a, b] as const));
      const cloggedPairs = pairs.filter(([a, b]) => a !== b && fixture.random() < 0.5);
      const healers: (() => void)[] = [];
      for (const pair of cloggedPairs) {
        healers.push(
          fixture.applyLinkRule([pair], { isHeld: true }, `clogged ${pair.join(' to ')}`),
        );
        await sleep(200 * fixture.random());
      }
      for (const heal of healers.sort(() => fixture.random() - 0.5)) {
        heal();
        await sleep(200 * fixture.random());
      }
      await run.untilOperations(60);
    }
  });
}, 120_000);

test("B8 clients fail over and keep their sessions when the leader's connections go silent without closing", async () => {
  const fixture = await startFaultCluster();
  const history = await runFaultScenario(fixture, async (run) => {
    const leader = await fixture.untilLeader();
    const pairs = fixture.names.flatMap((name) =>
      run.clients.map((client) => [client, name] as const),
    );
    // One member drops all traffic but keeps running.
    const healClientLinks = fixture.breakLinks(
      pairs.filter(([, name]) => name === leader),
      'silent',
      `${leader} from its clients`,
    );
    const heal = fixture.isolate(leader);
    const before = run.operations;
    await until(() => run.operations > before + 150, 'calls continue on another member', 10_000);
    healClientLinks();
    heal();
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

/**
 * Checkpoint and log retention limits so small that a member that is down briefly must fetch a full
 * snapshot to catch up.
 */
const LIMITS = {
  CHECKPOINT_ENTRIES: 200,
  CHECKPOINT_INTERVAL_MS: 1_000,
  LOG_RETAINED_BYTES: 0,
  LOG_SEGMENT_BYTES: 64 * 1024,
};
const STATE_BYTES = 3_000_000;

/**
 * Starts a cluster with a sizeable state and a stopped follower that will have to fetch it as a
 * snapshot.
 */
async function startWithLaggingFollower(): Promise<{
  fixture: FaultCluster;
  laggingFollower: string;
  leader: string;
}> {
  const fixture = await startFaultCluster({ launch: faultyMemberLaunch({ limits: LIMITS }) });
  const client = fixture.connectDirectly();
  await client.create('/big', '');
  const [laggingFollower] = await fixture.followers();
  await fixture.kill(laggingFollower!);
  const data = Buffer.alloc(50_000, 'state');
  // At 1 Mbit/s, this row alone takes longer than the timeout for a chunk.
  await client.create('/big/largest', Buffer.alloc(NODE_DATA_BYTES_MAX, 'state'));
  for (let i = 0; i < (STATE_BYTES - NODE_DATA_BYTES_MAX) / data.length; i++)
    await client.create(`/big/${i}`, data);
  const leader = await fixture.untilLeader();
  const firstLogIndex = () => fixture.metric(leader, 'raft_log_first_index');
  await until(
    async () => {
      await client.set('/big', 'more');
      return (await firstLogIndex()) > 50;
    },
    'the log no longer reaches back',
    60_000,
  );
  return { fixture, laggingFollower: laggingFollower!, leader };
}

test('B9 a snapshot transfer over a 1 Mbit/s link completes without starving heartbeats', async () => {
  const { fixture, laggingFollower } = await startWithLaggingFollower();
  const before = await fixture.term();
  const history = await runFaultScenario(fixture, async () => {
    const others = fixture.names.filter((name) => name !== laggingFollower);
    const pairs = others.map((name) => [name, laggingFollower] as const);
    const heal = fixture.applyLinkRule(
      pairs,
      { bytesPerSecond: 125_000 },
      `1 Mbit/s to ${laggingFollower}`,
    );
    fixture.startMember(laggingFollower);
    await fixture.untilReady([laggingFollower], 90_000);
    heal();
  });
  expect(lostSessions(history)).toEqual([]);
  expect(await fixture.term()).toBe(before);
}, 240_000);

test('B10 a snapshot transfer that is repeatedly interrupted is installed completely or not at all', async () => {
  const { fixture, laggingFollower } = await startWithLaggingFollower();
  await runFaultScenario(fixture, async (run) => {
    const others = fixture.names.filter((name) => name !== laggingFollower);
    const pairs = others.map((name) => [name, laggingFollower] as const);
    fixture.startMember(laggingFollower);
    for (let i = 0; i < 8; i++) {
      const cutAtByte = Math.floor(STATE_BYTES * 0.8 * fixture.random());
      const heal = fixture.applyLinkRule(pairs, { cutAtByte }, `cut at byte ${cutAtByte}`);
      await run.untilOperations(20);
      heal();
    }
    await fixture.untilReady([laggingFollower], 60_000);
  });
}, 240_000);
