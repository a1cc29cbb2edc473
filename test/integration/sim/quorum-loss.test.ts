/**
 * Tests that a live service instance stays registered through a quorum loss of any length (contract
 * S18). Runs the production SDK and gRPC handlers in virtual time.
 *
 * The test uses few instances on purpose. When many clients disconnect at once, the leader cancels
 * their disconnect grace periods (guarantee G3), which would hide a session that wrongly expires
 * early.
 */
import { expect, test } from 'vitest';
import { MASS_DISCONNECT_SESSIONS_MIN } from '../../../src/common/model/limits.js';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { RAFT_LIMITS_DEFAULT } from '../../../src/server/raft/raft.js';
import { clientNetOf } from '../../sim/clients/net/client-net.js';
import { Machine } from '../../sim/clients/sdk/machine.js';
import { SimulatedCluster } from '../../sim/cluster.js';
import { drawSwarm } from '../../sim/swarm.js';
import { World } from '../../sim/world.js';

const FAULT_FREE_CONFIG = {
  members: 3,
  tuning: DEFAULT_TUNING,
  raftLimits: RAFT_LIMITS_DEFAULT,
  diskDelayMsMax: 1,
  network: { minDelayMs: 0.2, meanMs: 0.4, loss: 0, repeat: 0, overtake: 0, silentDeath: 0 },
  linksDiffer: false,
};
const SERVER_COUNT = MASS_DISCONNECT_SESSIONS_MIN - 8;
/**
 * Maximum client-side network delay after the outage. It simulates a busy machine, so that a
 * client's requests arrive only after the member has confirmed its quorum.
 */
const CLIENT_DELAY_MS_MAX = 150;

interface Outage {
  readonly fault: 'paused' | 'killed';
  readonly members: 'both followers' | 'the leader and a follower' | 'all members';
  readonly outageMs: number;
  readonly sessionTimeoutMs: number;
}

/** Returns the instances that were missing at some time, and the final state of each registration. */
async function runOutage({ fault, members, outageMs, sessionTimeoutMs }: Outage) {
  const world = new World(outageMs);
  const cluster = new SimulatedCluster(world, { ...drawSwarm(world), ...FAULT_FREE_CONFIG });
  const net = clientNetOf(cluster);
  const advance = (ms: number) => world.run(ms, () => undefined);
  const findLeader = () => cluster.members.find(({ member }) => member?.core.raft.isReady);
  for (const member of cluster.members) member.start();
  await advance(1_500);
  const ids = Array.from({ length: SERVER_COUNT }, (_, i) => `s${i}`);
  const pending = ids.map((id, i) => {
    const { client } = new Machine({
      cluster,
      name: id,
      random: world.stream(id),
      timeoutMs: 5_000,
    });
    return client.register(
      'web',
      { address: '10.0.0.1', port: 8_000 + i },
      { id, sessionTimeoutMs },
    );
  });
  await advance(2_000);
  const registrations = await Promise.all(pending);

  const leader = findLeader()!;
  const { revision } = leader.member!.core.tree;
  const followers = cluster.members.filter((member) => member !== leader);
  const failing = {
    'both followers': followers,
    'the leader and a follower': [leader, followers[0]!],
    'all members': cluster.members,
  }[members];
  for (const member of failing) {
    if (fault === 'paused') member.pause(outageMs);
    else member.stop('kill');
  }
  await advance(outageMs - 1);
  for (const { out } of net.paths) out.delayMsMax = CLIENT_DELAY_MS_MAX;
  if (fault === 'killed') for (const member of failing) member.start();

  const missing = new Set<string>();
  await world.run(sessionTimeoutMs + 3_000, () => {
    const tree = findLeader()?.member?.core.tree;
    // A restarted leader may still be replaying its log.
    if (tree === undefined || tree.revision < revision) return;
    for (const id of ids) if (tree.get(`/services/web/${id}`) === undefined) missing.add(id);
  });
  return { missing: [...missing], states: new Set(registrations.map(({ state }) => state)) };
}

const OUTAGES = (['paused', 'killed'] as const).flatMap((fault) =>
  (['both followers', 'the leader and a follower', 'all members'] as const).flatMap(
    (members): Outage[] => [
      // The quorum returns just as the clients give up their sessions.
      { fault, members, outageMs: 8_600, sessionTimeoutMs: 10_000 },
      { fault, members, outageMs: 26_000, sessionTimeoutMs: 10_000 },
      { fault, members, outageMs: 30_000, sessionTimeoutMs: 3_000 },
    ],
  ),
);

test.each(OUTAGES)(
  'no instance with a session timeout of $sessionTimeoutMs ms is deregistered after $members were $fault for $outageMs ms',
  async (outage) => {
    expect(await runOutage(outage)).toEqual({ missing: [], states: new Set(['REGISTERED']) });
  },
);
