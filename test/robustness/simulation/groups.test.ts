/** Tests 20 workers that share 1,000 keys, in virtual time (guarantees L6 and L7). */
import { expect, inject, test } from 'vitest';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { clientNetOf } from '../../sim/clients/net/client-net.js';
import { createClientFaults } from '../../sim/clients/net/nemesis.js';
import { GroupWorkers } from '../../sim/clients/sdk/group-workers.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';
import {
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

test.each([1, 2, 3])(
  'each key has one owner when those events overlap at random, on a faulty network (%i)',
  async (offset) => {
    const { world, cluster, fleet } = await setUp(offset);
    const random = world.stream('events');
    for (let i = 0; i < WORKER_COUNT; i++) fleet.start(0);
    const heal = createClientFaults(cluster, world.stream('network'))?.start();
    for (let step = 0; step < 40; step++) {
      const worker = random.pick([...fleet.log.workers.keys()]);
      const event = step === 20 ? 'quorum' : random.pick(['deploy', 'kill', 'pause', 'member']);
      if (event === 'quorum') await fleet.loseQuorum();
      else if (event === 'pause') fleet.pause(worker, random.below(OUTAGE_MS));
      else if (event === 'member') random.pick(cluster.members).pause(random.below(3_000));
      else {
        fleet.start(random.pick([0, NEXT_FIRST_KEY]));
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
