/**
 * Network fault tests that are too slow for the default test run: random partitions of five
 * members, links that flap, lose packets, delay or clog, half-open connections, and state transfers
 * over a slow link.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { until } from '../../support/drill.js';
import type { Rig } from '../../support/rig.js';
import { lostSessions, runFaultScenario, startRig } from '../../support/rig-row.js';
import { faultyMemberLaunch } from '../../support/strace.js';

test('B1 client histories stay consistent when five members are repeatedly partitioned at random', async () => {
  const rig = await startRig({ members: 5 });
  await runFaultScenario(rig, async (run) => {
    for (let i = 0; i < 5; i++) {
      const left = rig.names.filter(() => rig.random() < 0.5);
      const right = rig.names.filter((name) => !left.includes(name));
      const undo = rig.partition([left, right], i % 2 === 0 ? 'silent' : 'reset');
      await sleep(2_000);
      undo();
      await run.untilOperations(60);
    }
  });
}, 120_000);

test('B4 a follower link that flaps every 200 ms causes at most two elections and no session expiry', async () => {
  const rig = await startRig();
  const history = await runFaultScenario(rig, async (run) => {
    const [flapping] = await rig.followers();
    const before = await rig.term();
    const untilMs = performance.now() + 20_000;
    while (performance.now() < untilMs) {
      const undo = rig.isolate(flapping!, rig.random() < 0.5 ? 'silent' : 'reset');
      await sleep(200);
      undo();
      await sleep(200);
    }
    await run.untilOperations(60);
    expect((await rig.term()) - before).toBeLessThanOrEqual(2);
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

test('B5 packet loss of 1 to 50 % and delays of 75 ± 50 ms or one second only slow the cluster down', async () => {
  const rig = await startRig();
  await runFaultScenario(
    rig,
    async (run) => {
      for (const rule of [
        { loss: 0.01 },
        { loss: 0.1 },
        { loss: 0.5 },
        { delayMs: [25, 125] as const },
        { delayMs: [1_000, 1_000] as const },
      ]) {
        const undo = rig.applyToAllLinks(rule);
        await sleep(4_000);
        undo();
        await run.untilOperations(30);
      }
    },
    { timeoutMs: 8_000 },
  );
}, 120_000);

test('B6 client histories stay consistent when links clog one after another and unclog in a different order', async () => {
  const rig = await startRig({ members: 5 });
  await runFaultScenario(rig, async (run) => {
    for (let i = 0; i < 3; i++) {
      const pairs = rig.names.flatMap((a) => rig.names.map((b) => [a, b] as const));
      const chosen = pairs.filter(([a, b]) => a !== b && rig.random() < 0.5);
      const undos: (() => void)[] = [];
      for (const pair of chosen) {
        undos.push(rig.applyLinkRule([pair], { isHeld: true }, `clogged ${pair.join(' to ')}`));
        await sleep(200 * rig.random());
      }
      for (const undo of undos.sort(() => rig.random() - 0.5)) {
        undo();
        await sleep(200 * rig.random());
      }
      await run.untilOperations(60);
    }
  });
}, 120_000);

test("B8 clients fail over and keep their sessions when the leader's connections go silent without closing", async () => {
  const rig = await startRig();
  const history = await runFaultScenario(rig, async (run) => {
    const leader = await rig.untilLeader();
    const pairs = rig.names.flatMap((name) => run.clients.map((client) => [client, name] as const));
    // One member drops all traffic but keeps running.
    const undoClients = rig.breakLinks(
      pairs.filter(([, name]) => name === leader),
      'silent',
      `${leader} from its clients`,
    );
    const undo = rig.isolate(leader);
    const before = run.operations;
    await until(() => run.operations > before + 150, 'calls go on elsewhere', 10_000);
    undoClients();
    undo();
  });
  expect(lostSessions(history)).toEqual([]);
}, 120_000);

/** Limits so small that a member that is briefly away must fetch a full snapshot. */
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
async function startBehind(): Promise<{ rig: Rig; behind: string; leader: string }> {
  const rig = await startRig({ launch: faultyMemberLaunch({ limits: LIMITS }) });
  const client = rig.connectDirectly();
  await client.create('/big', '');
  const [behind] = await rig.followers();
  await rig.kill(behind!);
  const data = Buffer.alloc(50_000, 'state');
  for (let i = 0; i < STATE_BYTES / data.length; i++) await client.create(`/big/${i}`, data);
  const leader = await rig.untilLeader();
  const first = () => rig.metric(leader, 'raft_log_first_index');
  await until(
    async () => {
      await client.set('/big', 'more');
      return (await first()) > 50;
    },
    'the log no longer reaches back',
    60_000,
  );
  return { rig, behind: behind!, leader };
}

test('B9 a snapshot transfer over a 1 Mbit/s link completes without starving heartbeats', async () => {
  const { rig, behind } = await startBehind();
  const before = await rig.term();
  const history = await runFaultScenario(rig, async () => {
    const others = rig.names.filter((name) => name !== behind);
    const pairs = others.map((name) => [name, behind] as const);
    const undo = rig.applyLinkRule(pairs, { bytesPerSecond: 125_000 }, `1 Mbit/s to ${behind}`);
    rig.startMember(behind);
    await rig.untilReady([behind], 90_000);
    undo();
  });
  expect(lostSessions(history)).toEqual([]);
  expect(await rig.term()).toBe(before);
}, 240_000);

test('B10 a snapshot transfer that is repeatedly interrupted is installed completely or not at all', async () => {
  const { rig, behind } = await startBehind();
  await runFaultScenario(rig, async (run) => {
    const others = rig.names.filter((name) => name !== behind);
    const pairs = others.map((name) => [name, behind] as const);
    rig.startMember(behind);
    for (let i = 0; i < 8; i++) {
      const cutAtByte = Math.floor(STATE_BYTES * 0.8 * rig.random());
      const undo = rig.applyLinkRule(pairs, { cutAtByte }, `cut at byte ${cutAtByte}`);
      await run.untilOperations(20);
      undo();
    }
    await rig.untilReady([behind], 60_000);
  });
}, 240_000);
