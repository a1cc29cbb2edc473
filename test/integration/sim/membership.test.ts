/**
 * Tests membership changes under concurrent failures. No acknowledged write is lost, each term has
 * one leader, the states stay equal, and three voters remain at the end. Runs whole members in
 * virtual time and loses their disks one at a time.
 */
import { describe, expect, test } from 'vitest';
import type { MembershipRequest, MembershipResponse } from '../../../src/model/membership.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

const ASK_EVERY_MS = 100;

function ask(
  at: SimMember,
  request: MembershipRequest,
  told: (a: MembershipResponse) => void,
): void {
  at.member?.changeMembers(request, 2_000, told);
}

/**
 * Sends join requests to random members repeatedly, as a joining member's process does. Returns a
 * function that reports whether the join is complete.
 */
function join(cluster: DamagedCluster, { id, name }: SimMember): () => boolean {
  let isSettled = false;
  const member = { id, name, peerAddress: `${name}:1` };
  const stop = cluster.world.every(ASK_EVERY_MS, () => {
    const others = cluster.standing.filter((sim) => sim.id !== id && sim.isUp);
    if (others.length === 0) return;
    ask(
      cluster.world.random.pick(others),
      { action: 'join', member, by: { actor: 'member:r4', reason: '' } },
      (answer) => {
        isSettled ||= answer.isSettled;
        if (isSettled) stop();
      },
    );
  });
  return () => isSettled;
}

/** Retries an operator's membership request at the leader until it succeeds. */
async function act(
  cluster: DamagedCluster,
  action: 'promote' | 'remove' | 'transfer-leader',
  name: string,
): Promise<void> {
  let isDone = false;
  const stop = cluster.world.every(ASK_EVERY_MS, () => {
    const { leader } = cluster;
    if (leader === undefined || isDone) return;
    ask(leader, { action, name, isDryRun: false, by: { actor: '', reason: '' } }, ({ code }) => {
      isDone ||= code === undefined;
    });
  });
  await cluster.until(`${action} ${name}`, () => isDone);
  stop();
}

function votersOf(cluster: DamagedCluster): string[] {
  const voters = cluster.leader?.member?.core.raft.configuration.voters ?? [];
  return voters.map(({ name, id }) => `${name} ${id}`).sort();
}

/**
 * Crashes or partitions one more member while a joining member catches up. Partitioning one of the
 * two remaining voters leaves the cluster without a leader for a while.
 */
function disturb(cluster: DamagedCluster, newcomer: SimMember): void {
  const { world, network } = cluster;
  const random = world.random;
  const sim = random.pick([newcomer, newcomer, ...cluster.standing]);
  const forMs = random.below(2_000);
  if (random.chance(5_000)) {
    sim.stop(random.pick(['kill', 'power']));
    world.schedule(forMs, () => sim.start());
    return;
  }
  const others = cluster.standing.filter((other) => other !== sim);
  const each = (change: (a: SimMember['id'], b: SimMember['id']) => void) => {
    for (const { id } of others) {
      change(sim.id, id);
      change(id, sim.id);
    }
  };
  each((a, b) => network.cut(a, b));
  world.schedule(forMs, () => each((a, b) => network.heal(a, b)));
}

describe('lost disks', () => {
  const seeds = Array.from({ length: 12 }, (_, i) => 100 + i);
  test.each(seeds)('members that lose their disks one at a time are replaced despite other faults: seed %i', async (seed) => {
    const trimming = seed % 2 === 0 ? { checkpointEntries: 20, logRetainedBytes: 0 } : {};
    const cluster = await DamagedCluster.founded(seed, { silentMs: 1_500, ...trimming });
    for (let round = 0; round < 4; round++) {
      await cluster.write(30);
      const lost = cluster.world.random.pick(cluster.standing);
      lost.stop('power');
      lost.isOut = true;
      const newcomer = cluster.add(lost.name);
      newcomer.start();
      const isSettled = join(cluster, newcomer);
      await cluster.write(cluster.world.random.below(400));
      disturb(cluster, newcomer);
      await cluster.write(50);
      await cluster.until(`${newcomer.name} votes`, isSettled, 60_000);
      await cluster.untilEqual();
    }
    const standing = cluster.standing.map(({ name, id }) => `${name} ${id}`).sort();
    await cluster.until('a leader is elected', () => cluster.leader !== undefined);
    expect(votersOf(cluster)).toEqual(standing);
    expect(cluster.problems).toEqual([]);
    expect(cluster.members.flatMap(({ failure }) => failure ?? [])).toEqual([]);
  });
});

test('a voter that was down when a member joined votes for that member and follows it (R13)', async () => {
  const cluster = await DamagedCluster.founded(7);
  const [r1, r2, away] = cluster.members as [SimMember, SimMember, SimMember];
  away.stop('kill');
  const r4 = cluster.add('r4');
  r4.start();
  const isSettled = join(cluster, r4);
  await cluster.until('r4 has caught up', isSettled);
  expect(votersOf(cluster)).toHaveLength(3);
  await act(cluster, 'promote', 'r4');
  expect(votersOf(cluster)).toHaveLength(4);
  await cluster.write(20);
  await act(cluster, 'transfer-leader', 'r1');
  await cluster.until('r1 leads', () => cluster.leader === r1);
  // An election needs three of the four votes, and only r4 can win: no other member is both up to
  // date and healthy.
  r1.stop('kill');
  r2.member!.core.parts.leadership.setDiskHealth('sick');
  away.start();
  await cluster.until('r4 leads', () => cluster.leader === r4);
  await cluster.until('the restarted voter follows r4', () => away.member?.core.raft.leader === r4.id);
  expect(await cluster.change(r4)).toMatchObject({ type: 'outcome' });
  r1.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member removed while it was down stops with REMOVED on restart, without raising the term', async () => {
  const cluster = await DamagedCluster.founded(8);
  const [r1, , removed] = cluster.members as [SimMember, SimMember, SimMember];
  removed.stop('kill');
  await cluster.write(5);
  await act(cluster, 'remove', 'r3');
  const { term } = cluster.leader!.member!.core.raft;
  removed.start();
  await cluster.until('the removed member stops', () => removed.failure !== undefined);
  expect(removed.failure).toMatchObject({ code: 'REMOVED' });
  expect(r1.member!.core.raft.term).toBe(term);
  expect(votersOf(cluster)).toHaveLength(2);
  expect(cluster.problems).toEqual([]);
});

test('a leader that removes itself transfers leadership and stops', async () => {
  const cluster = await DamagedCluster.founded(9);
  const leader = cluster.leader!;
  await act(cluster, 'remove', leader.name);
  await cluster.until('the old leader stops', () => leader.failure !== undefined);
  await cluster.until('another member is the leader', () => ![undefined, leader].includes(cluster.leader));
  expect(votersOf(cluster)).toHaveLength(2);
  expect(cluster.problems).toEqual([]);
});

test('removing a member is rejected with QUORUM_AT_RISK when it would lose the quorum', async () => {
  const cluster = await DamagedCluster.founded(10);
  const leader = cluster.leader!;
  const [one, other] = cluster.members.filter((sim) => sim !== leader) as [SimMember, SimMember];
  one.stop('kill');
  await cluster.pass(2_500);
  let answer: MembershipResponse | undefined;
  ask(
    leader,
    { action: 'remove', name: other.name, isDryRun: false, by: { actor: '', reason: '' } },
    (told) => {
      answer = told;
    },
  );
  await cluster.until('the response arrives', () => answer !== undefined);
  expect(answer).toMatchObject({ code: 'QUORUM_AT_RISK' });
  expect(answer!.text).toContain(one.name);
  expect(votersOf(cluster)).toHaveLength(3);
});

test('with seven learners, raising the voter target to 5 promotes two, and lowering it to 3 demotes them', async () => {
  const cluster = await DamagedCluster.founded(11);
  const newcomers = Array.from({ length: 7 }, (_, i) => cluster.add(`r${i + 4}`));
  for (const newcomer of newcomers) newcomer.start();
  const settled = newcomers.map((newcomer) => join(cluster, newcomer));
  await cluster.until(
    'all have caught up',
    () => settled.every((isSettled) => isSettled()),
    60_000,
  );
  expect(votersOf(cluster)).toHaveLength(3);
  const by = { actor: 'ada', reason: 'a third rack' };
  for (const count of [5, 3]) {
    ask(cluster.leader!, { action: 'voters', count, isDryRun: false, by }, () => {});
    await cluster.until(`there are ${count} voters`, () => votersOf(cluster).length === count, 60_000);
    await cluster.write(20);
    expect(votersOf(cluster)).toHaveLength(count);
  }
  await cluster.untilEqual();
  const { tree } = cluster.leader!.member!.core;
  const { entries } = tree.audit({ before: tree.revision, limit: 100 });
  expect(
    entries
      .filter(({ actor }) => !actor.includes('member:'))
      .map(({ action, subject }) => [action, subject]),
  ).toEqual([
    ['memberVoters', '3'],
    ['memberVoters', '5'],
  ]);
  expect(cluster.problems).toEqual([]);
});
