/**
 * Tests that the members of an idle cluster sleep between heartbeats, and that elections are timed
 * as if they woke up on every tick. Runs a complete cluster in virtual time.
 */
import { expect, test, vi } from 'vitest';
import { DEFAULT_TUNING } from '../../../src/server/member/tuning-parameters.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

const { raftTickMs, electionTicksMin, electionTicksMax } = DEFAULT_TUNING;

const getRaft = ({ member }: SimMember) => member!.core.raft;

async function startCluster(seed: number) {
  const cluster = await DamagedCluster.bootstrap(seed);
  await cluster.advance(3_000);
  const leader = cluster.leader!;
  return { cluster, leader, followers: cluster.members.filter((member) => member !== leader) };
}

test('an idle member runs its periodic work at most 16 times a second', async () => {
  const { cluster } = await startCluster(1);
  const spies = cluster.members.map(({ member }) => vi.spyOn(member!.core, 'tick'));
  await cluster.advance(10_000);
  for (const { mock } of spies) expect(mock.calls.length).toBeLessThanOrEqual(160);
  for (const { member } of cluster.members) expect(member!.core.hasQuorum).toBe(true);
});

test('an idle leader sends each follower at most 15 batches of messages a second', async () => {
  const { cluster, leader, followers } = await startCluster(2);
  const { mock } = vi.spyOn(followers[0]!.member!.core, 'receive');
  await cluster.advance(10_000);
  expect(mock.calls.filter(([from]) => from === leader.id).length).toBeLessThanOrEqual(150);
});

test.each([1, 2, 3, 4, 5, 6])(
  'an election starts within the election timeout after the last message of a hung leader (seed %i)',
  async (seed) => {
    const { cluster, leader, followers } = await startCluster(seed);
    const { peers } = followers[0]!.member!.core;
    leader.pause(60_000);
    await cluster.until('a follower campaigns', () =>
      followers.some((follower) => getRaft(follower).leader !== leader.id),
    );
    const silentMs = followers[0]!.clock.nowMs() - peers.lastContactMs(leader.id)!;
    expect(silentMs).toBeGreaterThanOrEqual((electionTicksMin - 2) * raftTickMs);
    expect(silentMs).toBeLessThanOrEqual((electionTicksMax + 1) * raftTickMs);
  },
);

test('a long pause of all members causes no election', async () => {
  const { cluster, leader, followers } = await startCluster(3);
  leader.pause(5_100);
  for (const follower of followers) follower.pause(5_000);
  const endMs = cluster.world.nowMs() + 6_000;
  while (cluster.world.nowMs() < endMs) {
    await cluster.advance(5);
    for (const member of cluster.members) expect(getRaft(member).leader).toBe(leader.id);
  }
});
