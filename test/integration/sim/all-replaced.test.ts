/**
 * Tests that a client configured only with the initial members is still served after all of them
 * are replaced, even though it never had to reconnect before. Runs complete members in virtual
 * time: new members join, then an operator removes the initial ones.
 */
import { expect, test } from 'vitest';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { Machine } from '../../sim/clients/sdk/machine.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import type { SimMember } from '../../sim/sim-member.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const NO_FAULTS = {
  tuning: DEFAULT_TUNING,
  raftLimits: RAFT_LIMITS_DEFAULT,
  diskDelayMsMax: 1,
  network: { minDelayMs: 0.2, meanMs: 0.4, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 },
  linksDiffer: false,
};

/** Removes a member from the cluster. Its process exits as soon as it learns of the removal. */
async function removeMember(sim: SimMember, cluster: SimulatedCluster): Promise<void> {
  const request = {
    action: 'remove',
    name: sim.name,
    isDryRun: false,
    by: { who: '', why: '' },
  } as const;
  sim.isExpectedFailure = () => true;
  for (let i = 0; i < 100 && sim.isUp; i++) {
    const leader = cluster.members.find(({ member }) => member?.core.raft.isReady);
    leader?.changeMembers({ ...request, by: { actor: 'ada', reason: '' } }, () => undefined);
    await cluster.world.run(200);
  }
  expect(sim.isUp).toBe(false);
}

test.each([1, 3])(
  'a client is still served after all %i initial members have been replaced',
  async (initialSize) => {
    const world = new World(7_100_167);
    const cluster = new SimulatedCluster(world, {
      ...drawSwarm(world),
      ...NO_FAULTS,
      members: initialSize,
    });
    const initialMembers = [...cluster.members];
    const machine = new Machine({
      cluster,
      name: 'caller',
      random: world.stream('caller'),
      timeoutMs: 2_000,
    });
    for (const member of initialMembers) member.start();
    await world.run(1_500);
    const view = machine.client.discover('web');
    await world.run(1_000);
    expect(view.state).toBe('CONFIRMED_EMPTY');

    for (const name of ['r4', 'r5', 'r6']) {
      cluster.add(name).start();
      await world.run(3_000);
    }
    for (const sim of initialMembers) await removeMember(sim, cluster);
    await world.run(5_000);
    expect(view.state).toBe('CONFIRMED_EMPTY');
  },
);
