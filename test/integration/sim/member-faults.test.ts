/**
 * Tests that a membership change that fails halfway takes effect on all members or on none. Runs
 * the fault scenarios H1, H2 and H18 in virtual time, injecting each fault at the critical moment.
 */
import { expect, test } from 'vitest';
import type {
  MembershipRequest,
  MembershipResponse,
} from '../../../src/common/model/membership.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

const WAIT_MS = 2_000;

function sendMembershipRequest(
  target: SimMember,
  request: MembershipRequest,
): { response?: MembershipResponse } {
  const pending: { response?: MembershipResponse } = {};
  target.changeMembers(request, (result) => {
    pending.response = result;
  });
  return pending;
}

async function requestAndWait(
  cluster: DamagedCluster,
  request: MembershipRequest,
): Promise<MembershipResponse> {
  await cluster.until(
    'a leader is ready',
    () => cluster.leader?.member?.core.raft.isReady === true,
  );
  const pending = sendMembershipRequest(cluster.leader!, request);
  await cluster.until('the request has a response', () => pending.response !== undefined);
  return pending.response!;
}

const membershipRequest = (action: 'remove' | 'promote', name: string) =>
  ({ action, name, isDryRun: false, by: { actor: '', reason: '' } }) as const;

function votersAt({ member }: SimMember): string {
  const { voters } = member!.core.raft.configuration;
  return voters.map(({ name }) => name).join();
}

test('H1: an unreachable joining member never becomes a voter, blocks no writes, and can be removed', async () => {
  const cluster = await DamagedCluster.bootstrap(21);
  const unreachable = { id: cluster.add('r4').id, name: 'r4', peerAddress: 'nowhere:1' };
  expect(
    await requestAndWait(cluster, {
      action: 'join',
      member: unreachable,
      by: { actor: 'member:r4', reason: '' },
    }),
  ).toMatchObject({
    isSettled: false,
  });
  await cluster.write(50);
  expect(votersAt(cluster.leader!)).toBe('r1,r2,r3');
  expect(await requestAndWait(cluster, membershipRequest('promote', 'r4'))).toMatchObject({
    code: 'QUORUM_AT_RISK',
  });
  expect(await cluster.change(cluster.leader!)).toMatchObject({ type: 'outcome' });
  expect((await requestAndWait(cluster, membershipRequest('remove', 'r4'))).code).toBeUndefined();
  expect(cluster.leader!.member!.core.raft.configuration.learners).toEqual([]);
  expect(cluster.problems).toEqual([]);
});

test('H2: of two members that act as leader, only the one with a majority can change the membership', async () => {
  const cluster = await DamagedCluster.bootstrap(22);
  const { world, network } = cluster;
  const oldLeader = cluster.leader!;
  const [first, second] = cluster.members.filter((sim) => sim !== oldLeader) as [
    SimMember,
    SimMember,
  ];
  for (const { id } of [first, second]) {
    network.cut(oldLeader.id, id);
    network.cut(id, oldLeader.id);
  }
  const minorityRequest = sendMembershipRequest(oldLeader, membershipRequest('remove', first.name));
  const findNewLeader = () => [first, second].find(({ member }) => member?.core.raft.isReady);
  await cluster.until('the majority has elected a leader', () => findNewLeader() !== undefined);
  const majorityRequest = sendMembershipRequest(
    findNewLeader()!,
    membershipRequest('remove', oldLeader.name),
  );
  await cluster.until('the request has a response', () => majorityRequest.response !== undefined);
  expect(majorityRequest.response!.code).toBeUndefined();
  // The outcome of the old leader's request is still unknown. It must not be reported as a success.
  expect(
    minorityRequest.response === undefined || minorityRequest.response.code !== undefined,
  ).toBe(true);
  for (const { id } of [first, second]) {
    network.heal(oldLeader.id, id);
    network.heal(id, oldLeader.id);
  }
  await cluster.until(
    'the old leader learns that it was removed',
    () => oldLeader.failure !== undefined,
  );
  expect(oldLeader.failure).toMatchObject({ code: 'REMOVED' });
  expect([first, second].map(votersAt)).toEqual(Array(2).fill(`${first.name},${second.name}`));
  expect([cluster.problems, world.nowMs() > WAIT_MS]).toEqual([[], true]);
});

/**
 * Delays after the request at which the leader crashes. They range from before any follower has
 * received the change to after all members have it on disk.
 */
const CRASH_DELAYS_MS = [0, 1, 2, 3, 5, 8];

test.each(CRASH_DELAYS_MS)(
  'H18: all members agree on the membership when the leader crashes %i ms after a removal request',
  async (afterMs) => {
    const cluster = await DamagedCluster.bootstrap(30 + afterMs);
    const leader = cluster.leader!;
    const removedMember = cluster.members.find((sim) => sim !== leader)!;
    sendMembershipRequest(leader, membershipRequest('remove', removedMember.name));
    await cluster.advance(afterMs);
    leader.stop('power');
    await cluster.advance(WAIT_MS);
    leader.start();
    const remaining = cluster.members.filter((sim) => sim !== removedMember);
    await cluster.until(
      'a leader is ready',
      () => cluster.leader?.member?.core.raft.isReady === true,
    );
    await cluster.advance(WAIT_MS);
    expect(new Set(remaining.map(votersAt)).size).toBe(1);
    // Repeating the request completes the removal if the first attempt did not.
    const retryResult = await requestAndWait(
      cluster,
      membershipRequest('remove', removedMember.name),
    );
    expect([undefined, 'INVALID_ARGUMENT']).toContain(retryResult.code);
    await cluster.until(
      'the member learns that it was removed',
      () => removedMember.failure !== undefined,
    );
    expect(new Set(remaining.map(votersAt))).toEqual(
      new Set([remaining.map(({ name }) => name).join()]),
    );
    expect(cluster.problems).toEqual([]);
  },
);
