/**
 * Tests that a membership change that fails halfway does no harm: it takes effect on all members or
 * on none. Runs rows of the fault table in virtual time, injecting each fault at the critical
 * moment.
 */
import { expect, test } from 'vitest';
import type { MembershipRequest, MembershipResponse } from '../../../src/model/membership.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

const WAIT_MS = 2_000;

function ask(at: SimMember, request: MembershipRequest): { told?: MembershipResponse } {
  const asked: { told?: MembershipResponse } = {};
  at.changeMembers(request, (answer) => {
    asked.told = answer;
  });
  return asked;
}

async function answerOf(
  cluster: DamagedCluster,
  request: MembershipRequest,
): Promise<MembershipResponse> {
  await cluster.until('a leader is ready', () => cluster.leader?.member?.core.raft.isReady === true);
  const asked = ask(cluster.leader!, request);
  await cluster.until('the request has a response', () => asked.told !== undefined);
  return asked.told!;
}

const act = (action: 'remove' | 'promote', name: string) =>
  ({ action, name, isDryRun: false, by: { actor: '', reason: '' } }) as const;

function votersAt({ member }: SimMember): string {
  const { voters } = member!.core.raft.configuration;
  return voters.map(({ name }) => name).join();
}

test('H1: an unreachable joining member never becomes a voter, blocks no writes, and can be removed', async () => {
  const cluster = await DamagedCluster.founded(21);
  const lost = { id: cluster.add('r4').id, name: 'r4', peerAddress: 'nowhere:1' };
  expect(
    await answerOf(cluster, {
      action: 'join',
      member: lost,
      by: { actor: 'member:r4', reason: '' },
    }),
  ).toMatchObject({
    isSettled: false,
  });
  await cluster.write(50);
  expect(votersAt(cluster.leader!)).toBe('r1,r2,r3');
  expect(await answerOf(cluster, act('promote', 'r4'))).toMatchObject({ code: 'QUORUM_AT_RISK' });
  expect(await cluster.change(cluster.leader!)).toMatchObject({ type: 'outcome' });
  expect((await answerOf(cluster, act('remove', 'r4'))).code).toBeUndefined();
  expect(cluster.leader!.member!.core.raft.configuration.learners).toEqual([]);
  expect(cluster.problems).toEqual([]);
});

test('H2: of two members that act as leader, only the one with a majority can change the membership', async () => {
  const cluster = await DamagedCluster.founded(22);
  const { world, network } = cluster;
  const old = cluster.leader!;
  const [one, other] = cluster.members.filter((sim) => sim !== old) as [SimMember, SimMember];
  for (const { id } of [one, other]) {
    network.cut(old.id, id);
    network.cut(id, old.id);
  }
  const inVain = ask(old, act('remove', one.name));
  const leads = () => [one, other].find(({ member }) => member?.core.raft.isReady);
  await cluster.until('the majority has elected a leader', () => leads() !== undefined);
  const done = ask(leads()!, act('remove', old.name));
  await cluster.until('the request has a response', () => done.told !== undefined);
  expect(done.told!.code).toBeUndefined();
  // The outcome of the old leader's request is still unknown. It must not be reported as a success.
  expect(inVain.told === undefined || inVain.told.code !== undefined).toBe(true);
  for (const { id } of [one, other]) {
    network.heal(old.id, id);
    network.heal(id, old.id);
  }
  await cluster.until('the old leader learns that it was removed', () => old.failure !== undefined);
  expect(old.failure).toMatchObject({ code: 'REMOVED' });
  expect([one, other].map(votersAt)).toEqual(Array(2).fill(`${one.name},${other.name}`));
  expect([cluster.problems, world.nowMs() > WAIT_MS]).toEqual([[], true]);
});

/**
 * Delays after the request at which the leader crashes. They range from before any follower has
 * received the change to after all members have it on disk.
 */
const MOMENTS_MS = [0, 1, 2, 3, 5, 8];

test.each(MOMENTS_MS)(
  'H18: all members agree on the membership when the leader crashes %i ms after a removal request',
  async (afterMs) => {
    const cluster = await DamagedCluster.founded(30 + afterMs);
    const leader = cluster.leader!;
    const gone = cluster.members.find((sim) => sim !== leader)!;
    ask(leader, act('remove', gone.name));
    await cluster.pass(afterMs);
    leader.stop('power');
    await cluster.pass(WAIT_MS);
    leader.start();
    const staying = cluster.members.filter((sim) => sim !== gone);
    await cluster.until('a leader is ready', () => cluster.leader?.member?.core.raft.isReady === true);
    await cluster.pass(WAIT_MS);
    expect(new Set(staying.map(votersAt)).size).toBe(1);
    // Repeating the request completes the removal if the first attempt did not.
    const again = await answerOf(cluster, act('remove', gone.name));
    expect([undefined, 'INVALID_ARGUMENT']).toContain(again.code);
    await cluster.until('the member learns that it was removed', () => gone.failure !== undefined);
    expect(new Set(staying.map(votersAt))).toEqual(
      new Set([staying.map(({ name }) => name).join()]),
    );
    expect(cluster.problems).toEqual([]);
  },
);
