/**
 * Tests that SDK clients switch to a new cluster that replaces theirs, in whatever order its
 * members start. In virtual time, every member crashes and restarts with an empty disk and a new
 * cluster ID, while one client watches a service and two others are registered in it.
 */
import { expect, test } from 'vitest';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { Machine } from '../../sim/clients/sdk/machine.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const NO_FAULTS = {
  members: 3,
  tuning: DEFAULT_TUNING,
  raftLimits: RAFT_LIMITS_DEFAULT,
  diskDelayMsMax: 1,
  network: { minDelayMs: 0.2, meanMs: 0.4, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 },
  linksDiffer: false,
};

test.each([21, 22, 23, 24])(
  'SDK clients switch to a replacement cluster and drop the old instance list (seed %i)',
  async (seed) => {
    const world = new World(seed);
    const cluster = new SimulatedCluster(world, { ...drawSwarm(world), ...NO_FAULTS });
    const advance = (ms: number): Promise<void> => world.run(ms, () => undefined);
    const machine = (name: string): Machine =>
      new Machine({ cluster, name, random: world.stream(name), timeoutMs: 2_000 });
    const [caller, survivor, vanishing] = [machine('caller'), machine('stays'), machine('leaves')];
    for (const member of cluster.members) member.start();
    await advance(1_500);
    const view = caller.client.discover('web');
    const updates: string[] = [];
    const originalEpoch = cluster.history;
    view.subscribe(({ state, clusterEpoch, instances }) => {
      const ids = instances.map(({ id }) => id);
      updates.push(`${state} ${clusterEpoch === originalEpoch ? 'ours' : 'other'} ${ids}`);
    });
    const registrations = [survivor, vanishing].map(({ name, client }) =>
      client.register('web', { address: '10.0.0.1', port: name.length }, { id: name }),
    );
    await advance(1_000);
    await Promise.all(registrations);
    expect(updates.at(-1)).toMatch(/^LIVE ours (stays,leaves|leaves,stays)$/);

    cluster.replace('power');
    vanishing.die('vanish');
    await advance(500 + world.stream('pause').below(4_000));
    for (const member of cluster.members) {
      member.start();
      await advance(world.stream('between').below(600));
    }
    await advance(20_000);
    expect(updates.at(-1)).toBe('LIVE other stays');
    // Instances known from the old cluster must never appear in the new cluster's instance list.
    expect(
      updates.filter(
        (update) => /^(LIVE|CONFIRMED_EMPTY) other/.test(update) && update.includes('leaves'),
      ),
    ).toEqual([]);
    expect(cluster.history).not.toBe(originalEpoch);
    expect(caller.client.describe().clusterEpoch).toBe(cluster.history);
  },
);
