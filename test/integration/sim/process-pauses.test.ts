/**
 * Tests that no client starves while others write, however long the delays are. Runs a cluster in
 * virtual time that loses a member while all processes are paused in turn, with client deadlines
 * that expire at about the time the responses arrive.
 */
import { expect, test } from 'vitest';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { clientNetOf } from '../../sim/clients/net/client-net.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { OverloadScenario } from '../../sim/overload.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const BASE_OPTIONS = { members: 3, tuning: DEFAULT_TUNING, raftLimits: RAFT_LIMITS_DEFAULT };

test('a continuously writing client is not starved by newer clients while member processes pause', async () => {
  const world = new World(1);
  const cluster = new SimulatedCluster(world, {
    ...drawSwarm(world),
    ...BASE_OPTIONS,
    diskDelayMsMax: 1,
  });
  clientNetOf(cluster);
  cluster.slowDown();
  for (const member of cluster.members) member.start();
  await world.run(1_500);
  const stop = new OverloadScenario(cluster, world.stream('standstills')).start();
  await world.run(12_000);
  stop();
  expect(cluster.problems).toEqual([]);
});
