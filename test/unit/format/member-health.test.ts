/**
 * Tests member health reporting: a member counts toward the quorum only if it follows the leader,
 * and any other member is named with a hint.
 */
import { expect, it } from 'vitest';
import { createNoQuorumError } from '../../../src/cli/commands/status.js';
import {
  type ClusterStatus,
  describeFailures,
  describeFollowing,
  describeIssue,
  describeLag,
  describeRole,
  describeVersion,
  findMaintenanceBlocker,
  isFollowingLeader,
  type MemberView,
} from '../../../src/format/member-health.js';

const STANDING = {
  name: 'r1',
  leader: 'r1',
  hasQuorum: true,
  clusterVersion: 3,
  autoUpgrade: false,
};
/** How the other members report a member that they have not heard from recently. */
const SILENT = { role: 'unreachable' };

/** Matches hints that would disrupt a working member. */
const DISTURBING = /restart|empty|recover|end that/;

/** Builds the view of a member. By default it is r3, a healthy follower of r1. */
function row(member: object, view: object | undefined = {}, more: object = {}): MemberView {
  const addresses = { peerAddress: 'new:1', configuredAddress: 'new:1' };
  return {
    member: {
      name: 'r3',
      role: 'follower',
      version: '0.1.0',
      maxSupportedVersion: 3,
      disk: 'ok',
      commitIndex: 100,
      ...addresses,
      ...member,
    },
    reportedBy: 'r1',
    view: view && { leader: 'r1', hasQuorum: true, ...view },
    fromHere: 'yes',
    ...more,
  } as MemberView;
}

/** Builds the view of a member that did not report its own status. */
const mute = (member: object, more: object = {}) => ({ ...row(member, {}, more), view: undefined });

const picture = (standing: object, members: readonly MemberView[]) =>
  ({ reference: { ...STANDING, ...standing }, members }) as ClusterStatus;

it.each<[string, MemberView, 'healthy' | 'following' | 'not following']>([
  ['follows the leader', row({}), 'healthy'],
  ['is quarantined and being resynced', row({ role: 'quarantined' }), 'following'],
  ['is stuck as a candidate', row({ role: 'candidate' }, { leader: undefined }), 'not following'],
  ['follows another leader', row({}, { leader: 'r2' }), 'not following'],
  [
    'belongs to another cluster',
    mute({ ...SILENT, address: 'there:1' }, { stranger: 'c2' }),
    'not following',
  ],
  ['lost its leader', row({}, { hasQuorum: false }), 'not following'],
  ['has changed its peer address', row({ configuredAddress: 'old:1' }, { leader: undefined }), 'not following'],
  ['is dead', mute(SILENT), 'not following'],
  ['runs an outdated build', mute({ ...SILENT, maxSupportedVersion: 2 }), 'not following'],
])('reports the health of a member that %s', (_what, member, state) => {
  const trouble = describeIssue(member, STANDING);
  expect(trouble === undefined).toBe(state === 'healthy');
  if (trouble !== undefined) expect(trouble).toMatchSnapshot();
  expect(isFollowingLeader(member, STANDING)).toBe(state !== 'not following');
});

it('a member that only this client cannot reach is counted as healthy, as its peers report', () => {
  const unseen = mute({ voter: true, address: 'r3:8655' }, { fromHere: 'no answer' });
  expect(describeIssue(unseen, STANDING)).toBeUndefined();
  expect(isFollowingLeader(unseen, STANDING)).toBe(true);
  const others = ['r1', 'r2'].map((name) => row({ name, voter: true }));
  const of = { ...STANDING, targetVoters: 3 };
  expect(describeFailures(of, [...others, unseen])).toMatchInlineSnapshot(
    `"survives 1 member failure"`,
  );
  expect(describeRole(unseen)).toBe('follower');
});

it('a member that rejects this client is not reported as dead, and the hint does not suggest a restart', () => {
  const refusing = mute({ ...SILENT, voter: true }, { fromHere: 'refused' });
  expect(describeIssue(refusing, STANDING)).toMatchInlineSnapshot(
    `"r3 is not responding to r1, although it is running: it rejected this request, so it is alive: leave it running, and check its log and the network between the members"`,
  );
  expect(describeIssue(refusing, STANDING)).not.toMatch(DISTURBING);
});

it('hints based on a member without quorum never suggest restarting or wiping another member', () => {
  const cutOff = { ...STANDING, leader: undefined, hasQuorum: false };
  const silent = mute({ ...SILENT, voter: true });
  expect(describeIssue(silent, cutOff)).toMatchInlineSnapshot(
    `"r3 is not responding to r1: check on its machine whether it is running; if not, start it, and leave its data directory untouched"`,
  );
  expect(describeIssue(silent, cutOff)).not.toMatch(DISTURBING);
  const alone = { ...cutOff, leader: undefined };
  const own = row({ name: 'r1', voter: true }, { hasQuorum: false });
  const { message, hint } = createNoQuorumError(picture(alone, [own, silent, silent]));
  expect(message, 'the other two members may have a quorum').toMatchInlineSnapshot(
    `"r1 has no quorum, so writes and consistent reads are unavailable through it"`,
  );
  expect(hint).toMatchInlineSnapshot(
    `"see on their machines whether they run, and start those that do not: r3, r3, not heard by r1; only if the disks of most members are lost, see \`rollcall recover --help\`"`,
  );
  expect(hint).not.toMatch(/restart|empty/);
  expect(createNoQuorumError(picture(alone, [own, own, silent])).message).toMatchInlineSnapshot(
    `"no quorum: writes and consistent reads are unavailable"`,
  );
});

it('the status never reports both a quorum and too few followers, however slowly members respond', () => {
  const late = ['r1', 'r2', 'r3'].map((name) => row({ name, voter: true }, { hasQuorum: false }));
  const gone = ['r1', 'r2', 'r3'].map((name) => mute({ ...SILENT, name, voter: true }));
  for (const rows of [late, gone]) {
    const of = { ...STANDING, targetVoters: 3 };
    expect(describeFailures(of, rows)).toMatchSnapshot();
    expect(describeFollowing(of, rows)).toMatchSnapshot();
  }
});

it('the version summary names the members that block a cluster version upgrade, and whether it is automatic', () => {
  const of = (known: number[], autoUpgrade = false) =>
    describeVersion(
      { ...STANDING, autoUpgrade },
      known.map((maxSupportedVersion, i) => row({ name: `r${i + 1}`, maxSupportedVersion })),
    );
  expect(of([3, 3, 3])).toMatchInlineSnapshot(`"0.1.0, cluster version 3"`);
  expect(of([4, 3, 4])).toMatchInlineSnapshot(
    `"0.1.0, cluster version 3 until these members are upgraded too: r2"`,
  );
  expect(of([4, 4, 4])).toMatchInlineSnapshot(
    `"0.1.0, cluster version 3; all know the next: \`rollcall upgrade\` raises it; no member can go back to an older build then"`,
  );
  expect(of([4, 4, 4], true)).toMatchInlineSnapshot(
    `"0.1.0, cluster version 3, about to be raised"`,
  );
  expect(of([3, 3, 3], true)).toMatchInlineSnapshot(
    `"0.1.0, cluster version 3, raised automatically"`,
  );
});

it.each<[string, object | undefined, object, boolean]>([
  ['has applied all committed entries', { appliedIndex: 90 }, {}, true],
  ['has yet to catch up', { appliedIndex: 89 }, {}, false],
  ['is not responding', undefined, SILENT, false],
  ['sends no status but is reported as caught up', undefined, { appliedIndex: 90 }, true],
  ['sends no status and is reported as lagging', undefined, { appliedIndex: 89 }, false],
  ['has no quorum', { hasQuorum: false }, {}, false],
  ['is quarantined', { appliedIndex: 90 }, { role: 'quarantined' }, false],
  ['has a disk that stalls', { appliedIndex: 90, disk: 'stalled' }, {}, false],
])('decides whether the next member may be stopped while another %s', (_what, view, member, mayStop) => {
  const well = { disk: 'ok', appliedIndex: 100, commitIndex: 100 };
  const others = ['r1', 'r2'].map((name) => row({ name }, well));
  const third = { ...row(member, { ...well, ...view }), ...(view ? {} : { view: undefined }) };
  const found = findMaintenanceBlocker(picture({}, [...others, third]), 90, () => 3_000);
  expect(found === undefined).toBe(mayStop);
  if (!mayStop) expect(found).toMatchSnapshot();
});

it('no member may be stopped while an unresponsive one could have died unnoticed by its peers', () => {
  const well = { disk: 'ok', appliedIndex: 100, commitIndex: 100 };
  const third = { ...row({ appliedIndex: 100 }, well), view: undefined };
  const all = picture({}, [...['r1', 'r2'].map((name) => row({ name }, well)), third]);
  expect(findMaintenanceBlocker(all, 100, () => 2_900)).toMatchInlineSnapshot(
    `"r3 did not respond just now"`,
  );
  expect(findMaintenanceBlocker(all, 100, () => 3_000)).toBeUndefined();
});

it('no member may be stopped when there is no quorum', () => {
  const lacking = row({ voter: true }, { hasQuorum: false });
  expect(
    findMaintenanceBlocker(picture({ hasQuorum: false }, [lacking, lacking]), 0, () => 0),
  ).toMatchInlineSnapshot(`"no quorum"`);
  const others = [lacking, mute({ ...SILENT, voter: true })];
  expect(
    findMaintenanceBlocker(picture({ hasQuorum: false }, others), 0, () => 0),
  ).toMatchInlineSnapshot(`"r1 has no quorum"`);
});

it('the summary shows the failure tolerance of the cluster and lists non-voting members', () => {
  const voters = ['r1', 'r2', 'r3'].map((name) => row({ name, voter: true }));
  const all = [...voters, row({ name: 'r4', voter: false, role: 'learner' })];
  const of = (targetVoters: number, rows = all) =>
    describeFailures({ ...STANDING, targetVoters }, rows);
  expect(of(0)).toMatchInlineSnapshot(`"survives 1 member failure; r4 without a vote"`);
  expect(of(5)).toMatchInlineSnapshot(
    `"survives 1 member failure; 3 voters, target 5; r4 without a vote"`,
  );
  const dead = mute({ ...SILENT, voter: true });
  expect(of(3, [...voters.slice(0, 2), dead])).toMatchInlineSnapshot(
    `"one more failure stops writes"`,
  );
  expect(describeRole(all[3]!)).toMatchInlineSnapshot(`"learns from r1"`);
});

it('without a leader, the summary shows how many voters respond', () => {
  const voters = ['r1', 'r2', 'r3'].map((name) =>
    row({ name, voter: true }, { leader: undefined, hasQuorum: false }),
  );
  const dead = voters.slice(1).map(() => mute({ ...SILENT, voter: true }));
  const of = (rows: MemberView[]) =>
    describeFailures({ ...STANDING, leader: undefined, hasQuorum: false, targetVoters: 3 }, rows);
  expect(of([voters[0]!, ...dead])).toMatchInlineSnapshot(
    `"no writes through r1: 1 of 3 voters answers"`,
  );
  expect(of(voters)).toMatchInlineSnapshot(
    `"no quorum: 3 of 3 voters are reachable, and they have no leader"`,
  );
});

it('the lag of an empty joining member is shown as "all" when cluster revisions start at a high number', () => {
  const [old, young] = [1_885_286_789_283_845, 0].map((appliedIndex) =>
    row({}, { appliedIndex, commitIndex: appliedIndex }),
  );
  expect([old!, young!].map((one) => describeLag(one, [old!, young!]))).toEqual(['0', 'all']);
});
