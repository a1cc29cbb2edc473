/** Tests the leader's membership decisions, case by case. */
import { expect, test } from 'vitest';
import { asMemberId } from '../../../src/model/ids.js';
import { LEARNERS_MAX } from '../../../src/model/limits.js';
import type { Configuration, ConfiguredMember } from '../../../src/model/raft-log.js';
import {
  type ClusterView,
  planAutomaticChange,
  planJoin,
  planMemberAction,
  planVoters,
} from '../../../src/server/membership/plan.js';
import { mentioning } from '../../support/errors.js';

const member = (name: string, life = 1): ConfiguredMember => ({
  id: asMemberId(`${name}-${life}`),
  name,
  peerAddress: `${name}:1`,
});
const members = (...names: string[]) => names.map((name) => member(name));

interface Given extends Partial<Configuration> {
  readonly dead?: readonly string[];
  readonly behind?: readonly string[];
}

/** Builds the cluster as the leader r1 sees it. `dead` and `behind` list member IDs. */
function cluster({ dead = [], behind = [], ...configuration }: Given): ClusterView {
  return {
    self: member('r1').id,
    configuration: { voters: [], learners: [], ...configuration },
    isCommitted: true,
    isReachable: (id) => !dead.includes(id),
    isPresumedDead: (id) => dead.includes(id),
    hasCaughtUp: (id) => !behind.includes(id),
    getAddress: () => undefined,
    getLag: () => 7,
    findBarredJoiner: () => undefined,
  };
}

/** Returns the voters after the leader's next automatic change, or `undefined` if it makes none. */
function nextVoters(given: Given): string[] | undefined {
  const plan = planAutomaticChange(cluster(given));
  return plan?.type === 'change' ? plan.next.voters.map(({ id }) => id) : undefined;
}

const textOf = (plan: { readonly text: string }) => plan.text;

test('a single voter waits until two learners have caught up, then promotes them one at a time', () => {
  const voters = members('r1');
  expect(nextVoters({ voters, learners: members('r2') })).toBeUndefined();
  const learners = members('r2', 'r3');
  expect(nextVoters({ voters, learners, behind: ['r3-1'] })).toBeUndefined();
  expect(nextVoters({ voters, learners })).toEqual(['r1-1', 'r2-1']);
  const half = { voters: members('r1', 'r2'), learners: members('r3') };
  expect(nextVoters(half)).toEqual(['r1-1', 'r2-1', 'r3-1']);
});

test('a member that joins a cluster with enough voters stays a learner, and its join is complete', () => {
  const given = { voters: members('r1', 'r2', 'r3'), learners: members('r4') };
  expect(nextVoters(given)).toBeUndefined();
  expect(planJoin(cluster(given), member('r4'))).toMatchObject({ isSettled: true });
});

test('a dead voter is removed only after its replacement has caught up', () => {
  const given = { voters: members('r1', 'r2', 'r3'), learners: [member('r2', 2)] };
  expect(nextVoters(given)).toBeUndefined();
  expect(nextVoters({ ...given, dead: ['r2-1'], behind: ['r2-2'] })).toBeUndefined();
  const waiting = planJoin(cluster(given), member('r2', 2));
  expect(waiting).toMatchObject({ isSettled: false });
  expect(textOf(waiting)).toMatchInlineSnapshot(
    `"r2 has caught up, and becomes a voter once the former r2 has been unreachable for long enough"`,
  );
  const plan = planAutomaticChange(cluster({ ...given, dead: ['r2-1'] }));
  expect(plan).toMatchObject({ next: { voters: members('r1', 'r3'), removed: ['r2-1'] } });
  const removed = { voters: members('r1', 'r3'), learners: [member('r2', 2)] };
  expect(nextVoters(removed)).toEqual(['r1-1', 'r3-1', 'r2-2']);
});

test('a join is rejected for a name or address in use, a removed ID or a barred name', () => {
  const given = { voters: members('r1', 'r2', 'r3'), removed: [member('r9').id], barred: ['r8'] };
  const join = (newcomer: ConfiguredMember) => planJoin(cluster(given), newcomer);
  expect(join(member('r2', 2))).toMatchObject({ type: 'refused', code: 'ID_IN_USE' });
  const there = { ...member('r4'), peerAddress: 'r2:1' };
  expect(join(there)).toMatchObject({ type: 'refused', code: 'ID_IN_USE' });
  expect(join(member('r9'))).toMatchObject({ type: 'refused', code: 'REMOVED' });
  expect(join(member('r8'))).toMatchObject({ type: 'refused', code: 'DENIED' });
});

test('the error for an address in use suggests removing its owner only if that member is unreachable', () => {
  const given = { voters: members('r1', 'r2', 'r3') };
  const there = { ...member('r4'), peerAddress: 'r2:1' };
  const join = (dead: readonly string[]) => planJoin(cluster({ ...given, dead }), there);
  expect(textOf(join([]))).toMatchInlineSnapshot(
    `"r2:1 is already in use by the running member r2: use another address"`,
  );
  expect(textOf(join(['r2-1']))).toMatchInlineSnapshot(
    `"r2:1 is the address of r2, which is unreachable: use another address, or remove r2 if it is permanently gone"`,
  );
});

test('a joining member is not told that it was removed until the removal is committed', () => {
  const given = { voters: members('r1', 'r2', 'r3'), removed: [member('r9').id] };
  const open = { ...cluster(given), isCommitted: false };
  expect(planJoin(open, member('r9'))).toMatchObject({ type: 'refused', code: 'BEHIND' });
});

test('the number of learners is bounded, and a dead learner is evicted to admit a new one', () => {
  const names = Array.from({ length: LEARNERS_MAX }, (_, i) => `pod-${i}`);
  const given = { voters: members('r1', 'r2', 'r3'), learners: members(...names) };
  expect(planJoin(cluster(given), member('late'))).toMatchObject({ code: 'OVERLOADED' });
  expect(
    planJoin(cluster({ ...given, dead: ['pod-7-1', 'pod-9-1'] }), member('late')),
  ).toMatchObject({
    text: mentioning('pod-7'),
    next: { removed: ['pod-7-1'] },
  });
});

test('adding a member that already exists is rejected with a hint on how to replace a lost disk', () => {
  const given = cluster({ voters: members('r1', 'r2', 'r3'), dead: ['r2-1'] });
  expect(planMemberAction(given, 'add', 'r2')).toMatchObject({
    code: 'ID_IN_USE',
    text: mentioning('--join r1:1'),
  });
});

test('a joining member that needs a snapshot is told that it is fetching the state, not an entry count', () => {
  const learning = { voters: members('r1', 'r2', 'r3'), learners: members('r4'), behind: ['r4-1'] };
  const far = { ...cluster(learning), getLag: () => undefined };
  expect(textOf(planJoin(far, member('r4')))).toMatchInlineSnapshot(
    `"r4 is catching up: it is fetching the state"`,
  );
  expect(textOf(planJoin(cluster(learning), member('r4')))).toMatchInlineSnapshot(
    `"r4 is catching up: 7 entries remaining"`,
  );
});

test('rejects promoting a lagging learner, making it leader, removing an unknown member or removing the last voter', () => {
  const given = { voters: members('r1', 'r2', 'r3'), learners: members('r4') };
  const lagging = cluster({ ...given, behind: ['r4-1'] });
  expect(planMemberAction(lagging, 'promote', 'r4')).toMatchObject({ code: 'BEHIND' });
  expect(planMemberAction(lagging, 'transfer-leader', 'r4')).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
  expect(planMemberAction(lagging, 'remove', 'r7')).toMatchObject({
    text: mentioning('r7', 'r1, r2, r3, r4'),
  });
  expect(planMemberAction(cluster({ voters: members('r1') }), 'remove', 'r1')).toMatchObject({
    code: 'QUORUM_AT_RISK',
  });
});

test('a dead replacement is removed first, so that it does not block the removal of the voter', () => {
  const given = { voters: members('r1', 'r2', 'r3'), learners: [member('r2', 2)] };
  const remove = (dead: string[]) => planMemberAction(cluster({ ...given, dead }), 'remove', 'r2');
  expect(remove(['r2-1'])).toMatchObject({ type: 'refused', code: 'BEHIND' });
  const plan = remove(['r2-1', 'r2-2']);
  expect(textOf(plan)).toMatchInlineSnapshot(
    `"the unreachable joining member r2 is removed; the voter r2 remains: repeat the command to remove it too: 3 voters with a quorum of 2; one more failure stops writes"`,
  );
  expect(plan).toMatchObject({
    next: { voters: given.voters, learners: [], removed: ['r2-2'] },
  });
});

test('the cluster grows to its voter target two voters at a time, and further members stay learners', () => {
  const voters = members('r1', 'r2', 'r3');
  const learners = members('r4', 'r5', 'r6', 'r7');
  expect(nextVoters({ voters, learners: members('r4'), target: 5 })).toBeUndefined();
  const four = nextVoters({ voters, learners, target: 5 });
  expect(four).toEqual(['r1-1', 'r2-1', 'r3-1', 'r4-1']);
  const rest = { learners: members('r5', 'r6', 'r7'), target: 5 };
  expect(nextVoters({ voters: members('r1', 'r2', 'r3', 'r4'), ...rest })).toHaveLength(5);
  const whole = { voters: members('r1', 'r2', 'r3', 'r4', 'r5'), learners: members('r6', 'r7') };
  expect(nextVoters({ ...whole, target: 5 })).toBeUndefined();
});

test('shrinking the voter target demotes unreachable voters first, then the newest, and never the leader', () => {
  const given = { voters: members('r2', 'r3', 'r4', 'r5', 'r1'), target: 3 };
  expect(nextVoters(given)).toEqual(['r2-1', 'r3-1', 'r4-1', 'r1-1']);
  expect(nextVoters({ ...given, dead: ['r3-1'] })).toEqual(['r2-1', 'r4-1', 'r5-1', 'r1-1']);
  const three = { voters: members('r2', 'r3', 'r1'), learners: members('r4', 'r5'), target: 3 };
  expect(nextVoters(three)).toBeUndefined();
});

test('an even or out-of-range voter target is rejected, and promoting beyond the target raises it', () => {
  const given = { voters: members('r1', 'r2', 'r3'), learners: members('r4'), target: 3 };
  for (const count of [0, 4, 9])
    expect(planVoters(cluster(given), count)).toMatchObject({ code: 'INVALID_ARGUMENT' });
  const plan = planVoters(cluster(given), 5);
  expect(textOf(plan)).toMatchInlineSnapshot(
    `"the target is 5 voters: 2 more will be promoted, two at a time once they have caught up; learners now: r4: 3 voters with a quorum of 2; survives 1 member failure"`,
  );
  expect(plan).toMatchObject({
    next: { target: 5, act: { action: 'memberVoters', subject: '5' } },
  });
  expect(planMemberAction(cluster(given), 'promote', 'r4')).toMatchObject({ next: { target: 5 } });
});

test('an eighth voter is neither promoted automatically nor on request', () => {
  const names = ['r1', 'r2', 'r3', 'r4', 'r5', 'r6', 'r7'];
  const given = { voters: members(...names), learners: members('r8', 'r9') };
  expect(nextVoters(given)).toBeUndefined();
  expect(planMemberAction(cluster(given), 'promote', 'r8')).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});

test('the leader updates the address of a member that reports a new one, unless another member has it', () => {
  const given = cluster({ voters: members('r1', 'r2', 'r3') });
  const saying = (address: string): ClusterView => ({
    ...given,
    getAddress: (id) => (id === 'r2-1' ? address : undefined),
  });
  expect(planAutomaticChange(saying('elsewhere:1'))).toMatchObject({
    next: { voters: [{}, { name: 'r2', peerAddress: 'elsewhere:1' }, {}] },
  });
  expect(planAutomaticChange(saying('r2:1'))).toBeUndefined();
  expect(planAutomaticChange(saying('r3:1'))).toBeUndefined();
});
