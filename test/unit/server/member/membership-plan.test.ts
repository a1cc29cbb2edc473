/** Tests the leader's membership decisions, case by case. */
import { expect, test } from 'vitest';
import { asMemberId } from '../../../../src/common/model/id-types.js';
import type { Configuration, ConfiguredMember } from '../../../../src/common/model/raft-log.js';
import { LEARNERS_MAX } from '../../../../src/server/member/limits.js';
import {
  type ClusterView,
  planAutomaticChange,
  planJoin,
  planMemberAction,
  planVoters,
} from '../../../../src/server/member/membership/membership-planner.js';
import { mentioning } from '../../../support/assertions/errors.js';

const member = (name: string, incarnation = 1): ConfiguredMember => ({
  id: asMemberId(`${name}-${incarnation}`),
  name,
  peerAddress: `${name}:1`,
});
const members = (...names: string[]) => names.map((name) => member(name));

interface ClusterSetup extends Partial<Configuration> {
  readonly dead?: readonly string[];
  readonly behind?: readonly string[];
}

/** Builds the cluster as the leader r1 sees it. `dead` and `behind` list member IDs. */
function makeCluster({ dead = [], behind = [], ...configuration }: ClusterSetup): ClusterView {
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
function getNextVoters(setup: ClusterSetup): string[] | undefined {
  const plan = planAutomaticChange(makeCluster(setup));
  return plan?.type === 'change' ? plan.next.voters.map(({ id }) => id) : undefined;
}

const getPlanText = (plan: { readonly text: string }) => plan.text;

test('a single voter waits until two learners have caught up, then promotes them one at a time', () => {
  const voters = members('r1');
  expect(getNextVoters({ voters, learners: members('r2') })).toBeUndefined();
  const learners = members('r2', 'r3');
  expect(getNextVoters({ voters, learners, behind: ['r3-1'] })).toBeUndefined();
  expect(getNextVoters({ voters, learners })).toEqual(['r1-1', 'r2-1']);
  const halfGrown = { voters: members('r1', 'r2'), learners: members('r3') };
  expect(getNextVoters(halfGrown)).toEqual(['r1-1', 'r2-1', 'r3-1']);
});

test('a member that joins a cluster with enough voters stays a learner, and its join is complete', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: members('r4') };
  expect(getNextVoters(setup)).toBeUndefined();
  expect(planJoin(makeCluster(setup), member('r4'))).toMatchObject({ isSettled: true });
});

test('a dead voter is removed only after its replacement has caught up', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: [member('r2', 2)] };
  expect(getNextVoters(setup)).toBeUndefined();
  expect(getNextVoters({ ...setup, dead: ['r2-1'], behind: ['r2-2'] })).toBeUndefined();
  const pendingPlan = planJoin(makeCluster(setup), member('r2', 2));
  expect(pendingPlan).toMatchObject({ isSettled: false });
  expect(getPlanText(pendingPlan)).toMatchInlineSnapshot(
    `"r2 has caught up, and becomes a voter once the former r2 has been unreachable for long enough"`,
  );
  const plan = planAutomaticChange(makeCluster({ ...setup, dead: ['r2-1'] }));
  expect(plan).toMatchObject({ next: { voters: members('r1', 'r3'), removed: ['r2-1'] } });
  const removed = { voters: members('r1', 'r3'), learners: [member('r2', 2)] };
  expect(getNextVoters(removed)).toEqual(['r1-1', 'r3-1', 'r2-2']);
});

test('a join is rejected if its name or address is in use, or its ID or name belongs to a removed member', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), removed: [member('r9').id], barred: ['r8'] };
  const join = (joiningMember: ConfiguredMember) => planJoin(makeCluster(setup), joiningMember);
  expect(join(member('r2', 2))).toMatchObject({ type: 'refused', code: 'ID_IN_USE' });
  const sameAddressMember = { ...member('r4'), peerAddress: 'r2:1' };
  expect(join(sameAddressMember)).toMatchObject({ type: 'refused', code: 'ID_IN_USE' });
  expect(join(member('r9'))).toMatchObject({ type: 'refused', code: 'REMOVED' });
  expect(join(member('r8'))).toMatchObject({ type: 'refused', code: 'DENIED' });
});

test('the error for an address in use suggests removing its owner only if that member is unreachable', () => {
  const setup = { voters: members('r1', 'r2', 'r3') };
  const sameAddressMember = { ...member('r4'), peerAddress: 'r2:1' };
  const join = (dead: readonly string[]) =>
    planJoin(makeCluster({ ...setup, dead }), sameAddressMember);
  expect(getPlanText(join([]))).toMatchInlineSnapshot(
    `"r2:1 is already in use by the running member r2: use another address"`,
  );
  expect(getPlanText(join(['r2-1']))).toMatchInlineSnapshot(
    `"r2:1 is the address of r2, which is unreachable: use another address, or remove r2 if it is permanently gone"`,
  );
});

test('a joining member is not notified that it was removed until the removal is committed', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), removed: [member('r9').id] };
  const uncommitted = { ...makeCluster(setup), isCommitted: false };
  expect(planJoin(uncommitted, member('r9'))).toMatchObject({ type: 'refused', code: 'BEHIND' });
});

test('the number of learners is bounded, and a dead learner is evicted to admit a new one', () => {
  const names = Array.from({ length: LEARNERS_MAX }, (_, i) => `pod-${i}`);
  const setup = { voters: members('r1', 'r2', 'r3'), learners: members(...names) };
  expect(planJoin(makeCluster(setup), member('late'))).toMatchObject({ code: 'OVERLOADED' });
  expect(
    planJoin(makeCluster({ ...setup, dead: ['pod-7-1', 'pod-9-1'] }), member('late')),
  ).toMatchObject({
    text: mentioning('pod-7'),
    next: { removed: ['pod-7-1'] },
  });
});

test('adding a member that already exists is rejected with a hint on how to replace a lost disk', () => {
  const setup = makeCluster({ voters: members('r1', 'r2', 'r3'), dead: ['r2-1'] });
  expect(planMemberAction(setup, 'add', 'r2')).toMatchObject({
    code: 'ID_IN_USE',
    text: mentioning('--join r1:1'),
  });
});

test('a joining member that needs a snapshot is notified that it is fetching the state, not an entry count', () => {
  const withLearner = {
    voters: members('r1', 'r2', 'r3'),
    learners: members('r4'),
    behind: ['r4-1'],
  };
  const needsSnapshot = { ...makeCluster(withLearner), getLag: () => undefined };
  expect(getPlanText(planJoin(needsSnapshot, member('r4')))).toMatchInlineSnapshot(
    `"r4 is catching up: it is fetching the state"`,
  );
  expect(getPlanText(planJoin(makeCluster(withLearner), member('r4')))).toMatchInlineSnapshot(
    `"r4 is catching up: 7 entries remaining"`,
  );
});

test('rejects promoting a lagging learner, making it leader, removing an unknown member or removing the last voter', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: members('r4') };
  const lagging = makeCluster({ ...setup, behind: ['r4-1'] });
  expect(planMemberAction(lagging, 'promote', 'r4')).toMatchObject({ code: 'BEHIND' });
  expect(planMemberAction(lagging, 'transfer-leader', 'r4')).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
  expect(planMemberAction(lagging, 'remove', 'r7')).toMatchObject({
    text: mentioning('r7', 'r1, r2, r3, r4'),
  });
  expect(planMemberAction(makeCluster({ voters: members('r1') }), 'remove', 'r1')).toMatchObject({
    code: 'QUORUM_AT_RISK',
  });
});

test('removing a member whose replacement is dead removes the replacement first, so that it cannot block removing the voter', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: [member('r2', 2)] };
  const remove = (dead: string[]) =>
    planMemberAction(makeCluster({ ...setup, dead }), 'remove', 'r2');
  expect(remove(['r2-1'])).toMatchObject({ type: 'refused', code: 'BEHIND' });
  const plan = remove(['r2-1', 'r2-2']);
  expect(getPlanText(plan)).toMatchInlineSnapshot(
    `"the unreachable joining member r2 is removed; the voter r2 remains: repeat the command to remove it too: 3 voters with a quorum of 2; one more failure stops writes"`,
  );
  expect(plan).toMatchObject({
    next: { voters: setup.voters, learners: [], removed: ['r2-2'] },
  });
});

test('the cluster grows to its voter target two voters at a time, and further members stay learners', () => {
  const voters = members('r1', 'r2', 'r3');
  const learners = members('r4', 'r5', 'r6', 'r7');
  expect(getNextVoters({ voters, learners: members('r4'), target: 5 })).toBeUndefined();
  const votersAfterStep = getNextVoters({ voters, learners, target: 5 });
  expect(votersAfterStep).toEqual(['r1-1', 'r2-1', 'r3-1', 'r4-1']);
  const remaining = { learners: members('r5', 'r6', 'r7'), target: 5 };
  expect(getNextVoters({ voters: members('r1', 'r2', 'r3', 'r4'), ...remaining })).toHaveLength(5);
  const atTarget = { voters: members('r1', 'r2', 'r3', 'r4', 'r5'), learners: members('r6', 'r7') };
  expect(getNextVoters({ ...atTarget, target: 5 })).toBeUndefined();
});

test('shrinking the voter target demotes unreachable voters first, then the newest, and never the leader', () => {
  const setup = { voters: members('r2', 'r3', 'r4', 'r5', 'r1'), target: 3 };
  expect(getNextVoters(setup)).toEqual(['r2-1', 'r3-1', 'r4-1', 'r1-1']);
  expect(getNextVoters({ ...setup, dead: ['r3-1'] })).toEqual(['r2-1', 'r4-1', 'r5-1', 'r1-1']);
  const atThreeVoters = {
    voters: members('r2', 'r3', 'r1'),
    learners: members('r4', 'r5'),
    target: 3,
  };
  expect(getNextVoters(atThreeVoters)).toBeUndefined();
});

test('an even or out-of-range voter target is rejected, and promoting beyond the target raises it', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: members('r4'), target: 3 };
  for (const count of [0, 4, 9])
    expect(planVoters(makeCluster(setup), count)).toMatchObject({ code: 'INVALID_ARGUMENT' });
  const plan = planVoters(makeCluster(setup), 5);
  expect(getPlanText(plan)).toMatchInlineSnapshot(
    `"the target is 5 voters: 2 more will be promoted, two at a time once they have caught up; current learners: r4: 3 voters with a quorum of 2; survives 1 member failure"`,
  );
  expect(plan).toMatchObject({
    next: { target: 5, change: { action: 'memberVoters', subject: '5' } },
  });
  expect(planMemberAction(makeCluster(setup), 'promote', 'r4')).toMatchObject({
    next: { target: 5 },
  });
});

test('an eighth voter is neither promoted automatically nor on request', () => {
  const names = ['r1', 'r2', 'r3', 'r4', 'r5', 'r6', 'r7'];
  const setup = { voters: members(...names), learners: members('r8', 'r9') };
  expect(getNextVoters(setup)).toBeUndefined();
  expect(planMemberAction(makeCluster(setup), 'promote', 'r8')).toMatchObject({
    code: 'INVALID_ARGUMENT',
  });
});

test('the leader updates the address of a member that reports a new one, unless another member has it', () => {
  const setup = makeCluster({ voters: members('r1', 'r2', 'r3') });
  const withR2Address = (address: string): ClusterView => ({
    ...setup,
    getAddress: (id) => (id === 'r2-1' ? address : undefined),
  });
  expect(planAutomaticChange(withR2Address('elsewhere:1'))).toMatchObject({
    next: { voters: [{}, { name: 'r2', peerAddress: 'elsewhere:1' }, {}] },
  });
  expect(planAutomaticChange(withR2Address('r2:1'))).toBeUndefined();
  expect(planAutomaticChange(withR2Address('r3:1'))).toBeUndefined();
});

test('the removal of a voter names the learner that takes its place, if one is ready', () => {
  const setup = { voters: members('r1', 'r2', 'r3'), learners: members('r4') };
  const remove = (behind: string[]) =>
    planMemberAction(makeCluster({ ...setup, behind }), 'remove', 'r3').text;
  expect(remove([])).toMatch(/one more failure stops writes, until r4 becomes a voter$/);
  expect(remove(['r4-1'])).toMatch(/one more failure stops writes$/);
});
