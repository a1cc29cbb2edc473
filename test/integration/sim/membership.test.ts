/**
 * Tests membership changes under concurrent failures. No acknowledged write is lost, each term has
 * one leader, the states stay equal, and three voters remain at the end. Runs whole members in
 * virtual time and loses their disks one at a time.
 */
import { describe, expect, test } from 'vitest';
import type {
  MembershipRequest,
  MembershipResponse,
} from '../../../src/common/model/membership.js';
import { DamagedCluster } from '../../sim/damage.js';
import type { SimMember } from '../../sim/sim-member.js';

const RETRY_INTERVAL_MS = 100;

function requestChange(
  target: SimMember,
  request: MembershipRequest,
  onResponse: (a: MembershipResponse) => void,
): void {
  target.member?.changeMembers(request, 2_000, onResponse);
}

/**
 * Sends join requests to random members repeatedly, as a joining member's process does. Returns a
 * function that reports whether the join is complete.
 */
function join(cluster: DamagedCluster, { id, name }: SimMember): () => boolean {
  let isSettled = false;
  const member = { id, name, peerAddress: `${name}:1` };
  const stop = cluster.world.every(RETRY_INTERVAL_MS, () => {
    const others = cluster.activeMembers.filter((sim) => sim.id !== id && sim.isUp);
    if (others.length === 0) return;
    requestChange(
      cluster.world.random.pick(others),
      { action: 'join', member, by: { actor: 'member:r4', reason: '' } },
      (response) => {
        isSettled ||= response.isSettled;
        if (isSettled) stop();
      },
    );
  });
  return () => isSettled;
}

/** Retries an operator's membership request at the leader until it succeeds. */
async function runOperatorAction(
  cluster: DamagedCluster,
  action: 'promote' | 'remove' | 'transfer-leader',
  name: string,
): Promise<void> {
  let isDone = false;
  const stop = cluster.world.every(RETRY_INTERVAL_MS, () => {
    const { leader } = cluster;
    if (leader === undefined || isDone) return;
    requestChange(
      leader,
      { action, name, isDryRun: false, by: { actor: '', reason: '' } },
      ({ code }) => {
        isDone ||= code === undefined;
      },
    );
  });
  await cluster.until(`${action} ${name}`, () => isDone);
  stop();
}

function listVoters(cluster: DamagedCluster): string[] {
  const voters = cluster.leader?.member?.core.raft.configuration.voters ?? [];
  return voters.map(({ name, id }) => `${name} ${id}`).sort();
}

/**
 * Crashes or partitions one more member while a joining member catches up. Partitioning one of the
 * two remaining voters leaves the cluster without a leader for a while.
 */
function injectFault(cluster: DamagedCluster, joiningMember: SimMember): void {
  const { world, network } = cluster;
  const random = world.random;
  const sim = random.pick([joiningMember, joiningMember, ...cluster.activeMembers]);
  const durationMs = random.below(2_000);
  if (random.chance(5_000)) {
    sim.stop(random.pick(['kill', 'power']));
    world.schedule(durationMs, () => sim.start());
    return;
  }
  const others = cluster.activeMembers.filter((peer) => peer !== sim);
  const forEachLink = (change: (a: SimMember['id'], b: SimMember['id']) => void) => {
    for (const { id } of others) {
      change(sim.id, id);
      change(id, sim.id);
    }
  };
  forEachLink((a, b) => network.cut(a, b));
  world.schedule(durationMs, () => forEachLink((a, b) => network.heal(a, b)));
}

describe('lost disks', () => {
  const seeds = Array.from({ length: 12 }, (_, i) => 100 + i);
  test.each(seeds)(
    'members that lose their disks one at a time are replaced despite other faults: seed %i',
    async (seed) => {
      const compactionTuning = seed % 2 === 0 ? { checkpointEntries: 20, logRetainedBytes: 0 } : {};
      const cluster = await DamagedCluster.bootstrap(seed, {
        silentMs: 1_500,
        ...compactionTuning,
      });
      for (let round = 0; round < 4; round++) {
        await cluster.write(30);
        const lost = cluster.world.random.pick(cluster.activeMembers);
        lost.stop('power');
        lost.isOut = true;
        const joiningMember = cluster.add(lost.name);
        joiningMember.start();
        const isSettled = join(cluster, joiningMember);
        await cluster.write(cluster.world.random.below(400));
        injectFault(cluster, joiningMember);
        await cluster.write(50);
        await cluster.until(`${joiningMember.name} votes`, isSettled, 60_000);
        await cluster.untilEqual();
      }
      const expectedVoters = cluster.activeMembers.map(({ name, id }) => `${name} ${id}`).sort();
      await cluster.until('a leader is elected', () => cluster.leader !== undefined);
      expect(listVoters(cluster)).toEqual(expectedVoters);
      expect(cluster.problems).toEqual([]);
      expect(cluster.members.flatMap(({ failure }) => failure ?? [])).toEqual([]);
    },
  );
});

test('a voter that was down while a new member joined can still elect the new member as leader and follow it (R13)', async () => {
  const cluster = await DamagedCluster.bootstrap(7);
  const [r1, r2, offline] = cluster.members as [SimMember, SimMember, SimMember];
  offline.stop('kill');
  const r4 = cluster.add('r4');
  r4.start();
  const isSettled = join(cluster, r4);
  await cluster.until('r4 has caught up', isSettled);
  expect(listVoters(cluster)).toHaveLength(3);
  await runOperatorAction(cluster, 'promote', 'r4');
  expect(listVoters(cluster)).toHaveLength(4);
  await cluster.write(20);
  await runOperatorAction(cluster, 'transfer-leader', 'r1');
  await cluster.until('r1 leads', () => cluster.leader === r1);
  // An election needs three of the four votes, and only r4 can win: no other member is both up to
  // date and healthy.
  r1.stop('kill');
  r2.member!.core.raft.setHealth('stalled');
  offline.start();
  await cluster.until('r4 leads', () => cluster.leader === r4);
  await cluster.until(
    'the restarted voter follows r4',
    () => offline.member?.core.raft.leader === r4.id,
  );
  expect(await cluster.change(r4)).toMatchObject({ type: 'outcome' });
  r1.start();
  await cluster.untilEqual();
  expect(cluster.problems).toEqual([]);
});

test('a member removed while it was down stops with REMOVED on restart, without raising the term', async () => {
  const cluster = await DamagedCluster.bootstrap(8);
  const [r1, , removed] = cluster.members as [SimMember, SimMember, SimMember];
  removed.stop('kill');
  await cluster.write(5);
  await runOperatorAction(cluster, 'remove', 'r3');
  const { term } = cluster.leader!.member!.core.raft;
  removed.start();
  await cluster.until('the removed member stops', () => removed.failure !== undefined);
  expect(removed.failure).toMatchObject({ code: 'REMOVED' });
  expect(r1.member!.core.raft.term).toBe(term);
  expect(listVoters(cluster)).toHaveLength(2);
  expect(cluster.problems).toEqual([]);
});

test('a leader that removes itself transfers leadership and stops', async () => {
  const cluster = await DamagedCluster.bootstrap(9);
  const leader = cluster.leader!;
  await runOperatorAction(cluster, 'remove', leader.name);
  await cluster.until('the old leader stops', () => leader.failure !== undefined);
  await cluster.until(
    'another member is the leader',
    () => ![undefined, leader].includes(cluster.leader),
  );
  expect(listVoters(cluster)).toHaveLength(2);
  expect(cluster.problems).toEqual([]);
});

test('removing a member is rejected with QUORUM_AT_RISK when it would lose the quorum', async () => {
  const cluster = await DamagedCluster.bootstrap(10);
  const leader = cluster.leader!;
  const [stoppedFollower, liveFollower] = cluster.members.filter((sim) => sim !== leader) as [
    SimMember,
    SimMember,
  ];
  stoppedFollower.stop('kill');
  await cluster.advance(2_500);
  let response: MembershipResponse | undefined;
  requestChange(
    leader,
    { action: 'remove', name: liveFollower.name, isDryRun: false, by: { actor: '', reason: '' } },
    (result) => {
      response = result;
    },
  );
  await cluster.until('the response arrives', () => response !== undefined);
  expect(response).toMatchObject({ code: 'QUORUM_AT_RISK' });
  expect(response!.text).toContain(stoppedFollower.name);
  expect(listVoters(cluster)).toHaveLength(3);
});

test('with seven learners, raising the voter target to 5 promotes two, and lowering it to 3 demotes them', async () => {
  const cluster = await DamagedCluster.bootstrap(11);
  const joiningMembers = Array.from({ length: 7 }, (_, i) => cluster.add(`r${i + 4}`));
  for (const joiningMember of joiningMembers) joiningMember.start();
  const joinChecks = joiningMembers.map((joiningMember) => join(cluster, joiningMember));
  await cluster.until(
    'all have caught up',
    () => joinChecks.every((isSettled) => isSettled()),
    60_000,
  );
  expect(listVoters(cluster)).toHaveLength(3);
  const auditInfo = { actor: 'ada', reason: 'a third rack' };
  for (const count of [5, 3]) {
    requestChange(
      cluster.leader!,
      { action: 'voters', count, isDryRun: false, by: auditInfo },
      () => {},
    );
    await cluster.until(
      `there are ${count} voters`,
      () => listVoters(cluster).length === count,
      60_000,
    );
    await cluster.write(20);
    expect(listVoters(cluster)).toHaveLength(count);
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
