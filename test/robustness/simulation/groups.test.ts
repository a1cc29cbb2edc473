/** Tests 20 workers that share 1,000 keys, in virtual time (guarantees L6 to L8). */
import { expect, inject, test } from 'vitest';
import { sleep } from '../../../src/common/lib/time/timeout.js';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { clientNetOf } from '../../sim/clients/net/client-net.js';
import { createClientFaults } from '../../sim/clients/net/nemesis.js';
import { GroupWorkers } from '../../sim/clients/sdk/group-workers.js';
import { Machine } from '../../sim/clients/sdk/machine.js';
import { runLocked } from '../../sim/clients/sdk/plain-clients.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';
import {
  GROUP_PATH,
  KEY_COUNT,
  NEXT_FIRST_KEY,
  OUTAGE_MS,
  runGroupScenario,
  WORKER_COUNT,
  waitUntilSettled,
} from '../../support/client/group-scenario.js';

const CONFIG = {
  members: 3,
  tuning: DEFAULT_TUNING,
  raftLimits: RAFT_LIMITS_DEFAULT,
  diskDelayMsMax: 1,
  network: { minDelayMs: 0.2, meanMs: 0.4, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 },
  linksDiffer: false,
};

async function setUp(offset: number) {
  const world = new World(inject('seed') + offset);
  const cluster = new SimulatedCluster(world, { ...drawSwarm(world), ...CONFIG });
  clientNetOf(cluster);
  for (const member of cluster.members) member.start();
  await world.run(1_500);
  return { world, cluster, fleet: new GroupWorkers(cluster) };
}

test('each key has one owner through a deploy, kills, pauses and a lost quorum', async () => {
  const { cluster, fleet } = await setUp(0);
  await runGroupScenario(fleet);
  expect(cluster.problems).toEqual([]);
});

async function startSettled(count: number, kind?: 'release' | 'plain') {
  const { cluster, fleet } = await setUp(0);
  const workers = Array.from({ length: count }, () => fleet.start(0, kind));
  await waitUntilSettled(fleet, 'the start');
  await fleet.wait(500);
  const expectSafe = () => expect([...fleet.log.violations, ...cluster.problems]).toEqual([]);
  return { cluster, fleet, workers, expectSafe };
}

test('a worker in a crash loop holds back no more than one share', async () => {
  const { fleet, workers, expectSafe } = await startSettled(3);
  let fewest = KEY_COUNT;
  for (let crashCount = 0; crashCount < 30; crashCount++) {
    const faulty = fleet.start(0);
    for (let i = 0; i < 10; i++) {
      await fleet.wait(100);
      fewest = Math.min(fewest, fleet.log.listRunning(workers).length);
    }
    await fleet.stop(faulty, 'crash');
    await fleet.wait(crashCount % 3 === 0 ? 500 : 50);
  }
  expect(fewest).toBe(0.75 * KEY_COUNT);
  await waitUntilSettled(fleet, 'the crash loop');
  expectSafe();
});

test('functions that throw or hang stop no other key, and are recorded until they recover', async () => {
  const { fleet, expectSafe } = await startSettled(1);
  const readProblems = (index: number) =>
    JSON.parse(fleet.read(`${GROUP_PATH}/problems/participant-seq-000000000${index}`) ?? 'null');
  for (let key = 0; key < KEY_COUNT; key++) fleet.hanging.add(key);
  const second = fleet.start(0);
  await fleet.wait(1_000);
  const running = new Set(fleet.log.listRunning());
  const [stuck, failing] = fleet.hanging.difference(running);
  fleet.hanging.clear();
  fleet.hanging.add(stuck!);
  fleet.throwing.add(failing!);
  await fleet.wait(12_000);
  const abortCount = fleet.log.abortCount;
  const others = fleet.log.listRunning().filter((key) => key !== failing);
  expect(others).toHaveLength(KEY_COUNT - 2);
  const secondIndex = Number(fleet.read(`${GROUP_PATH}/keys/${failing}`)!.at(-1));
  expect([readProblems(0), readProblems(secondIndex)]).toEqual([
    { stuck: [`${stuck}`], failing: [] },
    { stuck: [], failing: [{ key: `${failing}`, error: 'a bad record' }] },
  ]);
  await fleet.wait(60_000);
  expect(fleet.log.abortCount - abortCount, 'restarts with backoff').toBeLessThanOrEqual(6);
  fleet.hanging.clear();
  fleet.throwing.clear();
  await fleet.wait(62_000);
  expect(fleet.log.listRunning([second])).toHaveLength(KEY_COUNT / 2);
  expect([readProblems(0), readProblems(secondIndex)]).toEqual([null, null]);
  expectSafe();
});

test('a list that changes in one worker after the other stops few keys besides those it drops', async () => {
  const { fleet, workers, expectSafe } = await startSettled(5);
  const abortCount = fleet.log.abortCount;
  for (const worker of workers) {
    fleet.setKeys(worker, 5);
    await fleet.wait(300);
  }
  await waitUntilSettled(fleet, 'the new list');
  expect(fleet.log.abortCount - abortCount).toBeLessThanOrEqual(30);
  expectSafe();
});

test.each(['kill', 'pause'])('a member that fails (%s) moves no key', async (fault) => {
  const { cluster, fleet, expectSafe } = await startSettled(5, 'plain');
  for (let i = 0; i < 5; i++) fleet.start(0);
  await waitUntilSettled(fleet, 'the joins');
  const abortCount = fleet.log.abortCount;
  for (const member of cluster.members) {
    if (fault === 'pause') member.pause(OUTAGE_MS);
    else member.stop('kill');
    await fleet.wait(OUTAGE_MS);
    if (fault === 'kill') member.start();
    await fleet.wait(3_000);
  }
  expect([fleet.log.abortCount - abortCount, fleet.log.isSettled]).toEqual([0, true]);
  expectSafe();
});

test('a deploy from 0.2.0 and back spreads the keys evenly at every step', async () => {
  const { fleet, workers, expectSafe } = await startSettled(5, 'release');
  for (const [firstKey, build] of [
    [NEXT_FIRST_KEY, 'sdk'],
    [0, 'release'],
  ] as const)
    for (const worker of workers.splice(0)) {
      workers.push(fleet.start(firstKey, build));
      await fleet.wait(3_000);
      expect(fleet.log.isSettled, 'after a join').toBe(true);
      await fleet.stop(worker, 'gracefully');
      await fleet.wait(3_000);
      expect(fleet.log.isSettled, 'after a leave').toBe(true);
    }
  expect(fleet.log.overlaps).toEqual([]);
  expectSafe();
});

const EVENTS = ['deploy', 'kill', 'crashes', 'pause', 'member', 'list', 'throw', 'hang'] as const;

test.each([1, 2, 3])(
  'each key has one owner when those events overlap at random, on a faulty network (%i)',
  async (offset) => {
    const { world, cluster, fleet } = await setUp(offset);
    const random = world.stream('events');
    const pickList = () => random.pick([0, NEXT_FIRST_KEY]);
    const start = (firstKey: number) =>
      fleet.start(firstKey, random.pick(['sdk', 'sdk', 'sdk', 'plain', 'release'] as const));
    for (let i = 0; i < WORKER_COUNT; i++) start(0);
    const heal = createClientFaults(cluster, world.stream('network'))?.start();
    for (let step = 0; step < 60; step++) {
      const worker = random.pick([...fleet.log.workers.keys()]);
      const event = step === 30 ? 'quorum' : random.pick(EVENTS);
      if (event === 'quorum') await fleet.loseQuorum();
      else if (event === 'pause') fleet.pause(worker, random.below(OUTAGE_MS));
      else if (event === 'member') random.pick(cluster.members).pause(random.below(3_000));
      else if (event === 'list') fleet.setKeys(worker, pickList());
      else if (event === 'throw' || event === 'hang') {
        const keys = event === 'throw' ? fleet.throwing : fleet.hanging;
        for (let i = 0; i < 20; i++) keys.add(random.below(KEY_COUNT));
        world.schedule(random.below(2 * OUTAGE_MS), () => keys.clear());
      } else if (event === 'crashes')
        for (let i = 0; i < 4; i++) {
          const faulty = fleet.start(pickList());
          await fleet.wait(random.pick([5, 50, 500]));
          await fleet.stop(faulty, 'crash');
        }
      else {
        start(pickList());
        await fleet.stop(worker, event === 'kill' ? 'kill' : 'gracefully');
      }
      await fleet.wait(random.pick([1, 10, 100, 2_000]));
    }
    heal?.();
    await fleet.wait(OUTAGE_MS);
    await waitUntilSettled(fleet, 'the faults');
    expect([...fleet.log.violations, ...cluster.problems]).toEqual([]);
  },
);

test.each([1, 2, 3])(
  'a lock has one holder among clients with and without the SDK, on a faulty network (%i)',
  async (offset) => {
    const { world, cluster, fleet } = await setUp(offset);
    const tokens: number[] = [];
    const holders = new Set<Machine>();
    const contend = async (machine: Machine, isPlain: boolean): Promise<void> => {
      const work = async (held: { signal: AbortSignal; fencingToken: number }) => {
        if (holders.size > 0) machine.reportViolation('holds the lock beside another client');
        holders.add(machine);
        held.signal.addEventListener('abort', () => holders.delete(machine));
        tokens.push(held.fencingToken);
        await sleep(machine.time, machine.random.pick([1, 100, 100, OUTAGE_MS]), held.signal);
        holders.delete(machine);
      };
      for (;;)
        if (isPlain) await runLocked(cluster, machine, '/locks/job', work);
        else
          await machine.client
            .lock('/locks/job')
            .run(work)
            .catch(() => sleep(machine.time, 100));
    };
    for (let i = 0; i < 6; i++) {
      const name = `c${i}`;
      void contend(
        new Machine({ cluster, name, random: world.stream(name), timeoutMs: 5_000 }),
        i > 1,
      );
    }
    const random = world.stream('events');
    const heal = createClientFaults(cluster, world.stream('network'))?.start();
    for (let step = 1; step <= 30; step++) {
      if (step % 10 === 0) await fleet.loseQuorum();
      else random.pick(cluster.members).pause(random.below(OUTAGE_MS));
      await world.run(random.below(OUTAGE_MS));
    }
    heal?.();
    const countBefore = tokens.length;
    await world.run(10 * OUTAGE_MS);
    expect([cluster.problems, tokens]).toEqual([[], tokens.toSorted((a, b) => a - b)]);
    expect(Math.min(countBefore, tokens.length - countBefore)).toBeGreaterThan(8);
  },
);
