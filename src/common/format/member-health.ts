/**
 * Evaluates member health: whether each member follows the leader and, if not, why and what to do.
 * A member that responds but does not follow counts toward no majority, so it is as good as down.
 * Has no side effects.
 */

import { inlineCommand } from '../lib/shell-quote.js';
import { EXPIRY_WARNING_MS } from '../model/access.js';
import { describeFailureTolerance, isAbsentRole, quorumSize } from '../model/membership.js';
import { allowsUnauthenticatedPeers } from '../model/peer-messages.js';
import type { MemberStatusView, MemberSummary } from '../rpc/response-views.js';

/**
 * The result of contacting a member from this machine. A failure may be caused by the local network
 * rather than by the member.
 */
export type Reachability = 'yes' | 'rejected' | 'no response' | 'another cluster';

export interface MemberView {
  /** The member as reported by another member, or by itself. */
  readonly member: MemberSummary;
  /** The name of the member that reported `member`. */
  readonly reportedBy: string;
  /** The member's own status, or undefined if it did not respond in time. */
  readonly view: MemberStatusView | undefined;
  /**
   * How far the member's clock is ahead of the local one, and the margin of error. Undefined if it
   * did not respond.
   */
  readonly clock: { readonly aheadMs: number; readonly withinMs: number } | undefined;
  readonly reachability: Reachability;
  /** The ID of a different cluster that responds at the member's address, if any. */
  readonly otherClusterId?: string;
}

export interface ClusterStatus {
  /**
   * The status that is treated as authoritative: that of a member with a quorum, if any responds.
   */
  readonly reference: MemberStatusView;
  readonly members: readonly MemberView[];
}

export type ReferenceStatus = Pick<
  MemberStatusView,
  'name' | 'leader' | 'hasQuorum' | 'clusterVersion' | 'autoUpgrade'
>;

/** The roles of a member that has recently been in contact with the leader. */
const ROLES_IN_CONTACT: ReadonlySet<string> = new Set([
  'leader',
  'follower',
  'learner',
  'quarantined',
]);

/**
 * Returns whether a member follows the current leader. If it did not respond itself, the other
 * member's report is used.
 */
export function isFollowingLeader(
  { member, view }: MemberView,
  { leader, hasQuorum }: ReferenceStatus,
): boolean {
  if (leader === undefined || !hasQuorum) return false;
  if (view === undefined) return ROLES_IN_CONTACT.has(member.role);
  return view.hasQuorum && view.leader === leader;
}

/** Returns whether another member reports this one as unreachable or permanently stopped. */
function isUnreachable({ role }: Pick<MemberSummary, 'role'>): boolean {
  return isAbsentRole(role);
}

/** Returns whether a member neither responds itself nor is reachable by the reporting member. */
export function isAbsent({ member, view }: MemberView): boolean {
  return view === undefined && isUnreachable(member);
}

const DISK_OK = 'ok';

/**
 * Returns whether a member's disk is healthy. Returns true for an unreachable member, which is
 * reported separately.
 */
export function isDiskHealthy(row: MemberView): boolean {
  const { disk } = row.view ?? row.member;
  return isAbsent(row) || disk === DISK_OK || disk === '';
}

/**
 * Returns the number of committed entries that a member has not applied, or undefined if it is
 * unknown.
 */
export function getApplyLag(
  row: MemberView,
  memberViews: readonly MemberView[],
): number | undefined {
  if (isAbsent(row)) return undefined;
  const highestCommitIndex = Math.max(
    ...memberViews
      .filter(({ member }) => member.role !== 'fenced')
      .map(({ member, view }) => (view ?? member).commitIndex),
  );
  return Math.max(0, highestCommitIndex - (row.view ?? row.member).appliedIndex);
}

/**
 * Formats the number of entries that a member has yet to apply. Returns "all" if it has applied
 * none, since the log need not start at index 1 and the difference would mislead.
 */
export function describeLag(row: MemberView, memberViews: readonly MemberView[]): string {
  const lagEntries = getApplyLag(row, memberViews);
  return lagEntries && (row.view ?? row.member).appliedIndex === 0 ? 'all' : `${lagEntries ?? ''}`;
}

const getVoters = (memberViews: readonly MemberView[]) =>
  memberViews.filter(({ member }) => member.voter);

const countFollowing = (reference: ReferenceStatus, memberViews: readonly MemberView[]) =>
  memberViews.filter((row) => isFollowingLeader(row, reference)).length;

/**
 * Returns whether the cluster has a quorum even though fewer than a quorum of voters reported
 * following the leader. This happens when some voters answer the status request too slowly.
 */
export function isQuorumUnderreported(
  reference: ReferenceStatus,
  memberViews: readonly MemberView[],
): boolean {
  const voters = getVoters(memberViews);
  return reference.hasQuorum && countFollowing(reference, voters) < quorumSize(voters.length);
}

/** Formats how many members follow the leader, such as "3 of 3 members follow r1". */
export function describeFollowing(
  reference: ReferenceStatus,
  memberViews: readonly MemberView[],
): string {
  const followerCount = isQuorumUnderreported(reference, memberViews)
    ? `at least ${quorumSize(getVoters(memberViews).length)}`
    : countFollowing(reference, memberViews);
  return `${followerCount} of ${memberViews.length} members follow ${reference.leader}`;
}

/**
 * Returns whether the cluster has certainly lost its quorum, which is the case when a majority of
 * voters report having none. With fewer such reports, the voters that did not respond might still
 * form a quorum.
 */
export function isWithoutQuorum(
  reference: ReferenceStatus,
  memberViews: readonly MemberView[],
): boolean {
  const voters = getVoters(memberViews);
  const withoutQuorum = voters.filter(({ view }) => view?.hasQuorum === false);
  return !reference.hasQuorum && withoutQuorum.length >= quorumSize(voters.length);
}

/**
 * Describes the cluster's current failure tolerance, the target number of voters if it differs, and
 * any non-voting members.
 */
export function describeFailures(
  reference: ReferenceStatus & Pick<MemberStatusView, 'targetVoters'>,
  memberViews: readonly MemberView[],
): string {
  const voters = getVoters(memberViews);
  const learners = memberViews
    .filter(({ member }) => !member.voter)
    .map(({ member }) => member.name);
  const { targetVoters } = reference;
  const differsFromTarget = targetVoters > 0 && targetVoters !== voters.length;
  return [
    describeWrites(reference, memberViews),
    ...(differsFromTarget ? [`${voters.length} voters, target ${targetVoters}`] : []),
    ...(learners.length > 0 ? [`non-voting: ${learners.join(', ')}`] : []),
  ].join('; ');
}

/** Returns whether writes are known to stay available if one more voter fails. */
export function toleratesFailure(
  reference: ReferenceStatus,
  memberViews: readonly MemberView[],
): boolean {
  if (!reference.hasQuorum || isQuorumUnderreported(reference, memberViews)) return false;
  const voters = getVoters(memberViews);
  return countFollowing(reference, voters) > quorumSize(voters.length);
}

function describeWrites(reference: ReferenceStatus, memberViews: readonly MemberView[]): string {
  const voters = getVoters(memberViews);
  if (isQuorumUnderreported(reference, memberViews))
    return 'writes are available; too few members responded to determine the failure tolerance';
  if (reference.hasQuorum)
    return describeFailureTolerance(voters.length, countFollowing(reference, voters));
  const respondingCount = voters.filter((row) => !isAbsent(row)).length;
  const responseSummary = `${respondingCount} of ${voters.length} voters respond${respondingCount === 1 ? 's' : ''}`;
  if (!isWithoutQuorum(reference, memberViews))
    return `no writes through ${reference.name}: ${responseSummary}`;
  return respondingCount < quorumSize(voters.length)
    ? `no writes: ${responseSummary}`
    : `no writes: ${responseSummary}, and they have no leader`;
}

/** Describes the running builds, the cluster version, and what prevents it from being raised. */
export function describeVersion(
  { clusterVersion, autoUpgrade }: ReferenceStatus,
  views: readonly MemberView[],
): string {
  const builds = new Set(views.flatMap(({ member }) => member.version || []));
  const text = [[...builds].sort().join(' and '), `cluster version ${clusterVersion}`].join(', ');
  const supportsNextVersion = ({ member }: MemberView) =>
    member.maxSupportedVersion > clusterVersion;
  // Mention automatic upgrades, because once the cluster version is raised, members can no longer
  // be downgraded.
  const autoUpgradeNote = autoUpgrade ? ', raised automatically' : '';
  if (!views.some(supportsNextVersion)) return `${text}${autoUpgradeNote}`;
  const outdatedMemberNames = views
    .filter((row) => !supportsNextVersion(row))
    .map(({ member }) => member.name);
  if (outdatedMemberNames.length === 0)
    return autoUpgrade
      ? `${text}, about to be raised`
      : `${text}; all members support the next version: \`rollcall upgrade\` raises it, after which no member can be downgraded`;
  return `${text} until these members are upgraded too: ${outdatedMemberNames.join(', ')}${autoUpgradeNote}`;
}

/** Describes a member's current role in a word or two. */
export function describeRole({ member, view }: MemberView): string {
  if (view === undefined) return member.role === 'unreachable' ? 'no response' : member.role;
  if (member.role === 'learner' && view.leader !== undefined) return `learner of ${view.leader}`;
  if (member.role !== 'follower') return member.role;
  return view.leader === undefined ? 'no leader' : `follows ${view.leader}`;
}

export interface MemberIssue {
  /** The problem, as a phrase that follows the member's name. */
  readonly message: string;
  readonly hint: string;
}

/**
 * Describes why a member does not follow the leader and what to do, in one sentence. Returns
 * undefined if there is no problem.
 */
export function describeIssue(row: MemberView, reference: ReferenceStatus): string | undefined {
  const issue = findIssue(row, reference);
  return issue && `${row.member.name} ${issue.message}: ${issue.hint}`;
}

export function findIssue(row: MemberView, reference: ReferenceStatus): MemberIssue | undefined {
  const { member } = row;
  if (member.role === 'fenced')
    return {
      message: 'has stopped because the log has forked',
      hint: 'keep its data directory, and see "Resolve a forked log" in docs/operations/runbook.md',
    };
  if (isAbsent(row)) return findAbsenceIssue(row, reference);
  if (row.view !== undefined && !isFollowingLeader(row, reference))
    return {
      message: 'responds, but does not follow the leader',
      hint: getNotFollowingHint(member),
    };
  if (member.role !== 'quarantined') return undefined;
  return {
    message: 'is in quarantine',
    hint: 'wait until it has fetched the state from the leader',
  };
}

/**
 * Returns an issue if so many voters are in quarantine that the others cannot elect a leader. Only a
 * leader can end a quarantine, so waiting does not help.
 */
export function findQuorumDamage(
  reference: ReferenceStatus,
  memberViews: readonly MemberView[],
): MemberIssue | undefined {
  const voters = getVoters(memberViews);
  const names = voters.flatMap(({ member }) => (member.role === 'quarantined' ? member.name : []));
  if (reference.hasQuorum || names.length === 0) return undefined;
  if (voters.length - names.length >= quorumSize(voters.length)) return undefined;
  return {
    message: `damaged data keeps ${names.join(', ')} in quarantine, and too few voters remain to elect a leader`,
    hint: 'stop all members, and run `rollcall recover DIR... --to NEW_DIR` on their data directories; it begins with a dry run',
  };
}

/**
 * Returns the problem description and hint for a member that does not respond. The hints never
 * suggest stopping a process that may be working.
 */
function findAbsenceIssue(row: MemberView, reference: ReferenceStatus): MemberIssue {
  const { member, reportedBy, reachability, otherClusterId } = row;
  const { clusterVersion, hasQuorum } = reference;
  const { address, maxSupportedVersion } = member;
  if (maxSupportedVersion > 0 && maxSupportedVersion < clusterVersion) {
    const hint =
      `its build supports cluster version ${maxSupportedVersion}, and the cluster is at ${clusterVersion}; ` +
      'start it with a newer build';
    return { message: 'has stopped', hint };
  }
  const description = `is not responding to ${reportedBy}`;
  if (otherClusterId !== undefined) {
    const hint =
      `a member of another cluster, ${otherClusterId}, is running at ${address}; do not stop either until you know which is in use: ` +
      `${inlineCommand`rollcall status --endpoints ${address}`} shows the other cluster`;
    return { message: description, hint };
  }
  if (reachability === 'rejected')
    return {
      message: `${description}, although it is running`,
      hint: 'it rejected this request, so it is alive: leave it running, and check its log and the network between the members',
    };
  if (mayBeRestarting(row, reference)) return { message: description, hint: WAIT_HINT };
  return { message: description, hint: hasQuorum ? RESTART_HINT : CHECK_FIRST_HINT };
}

/** How long a restart may take, including that of a pod, before an operator should intervene. */
const RESTART_GRACE_MS = 60_000;

/**
 * Returns whether a member has been absent so briefly that it may be restarting. A normal restart
 * keeps the quorum, so this is false without one.
 */
export function mayBeRestarting(
  { member, view }: MemberView,
  { hasQuorum }: ReferenceStatus,
): boolean {
  const isDown = view === undefined && member.role === 'unreachable';
  return hasQuorum && isDown && member.unreachableMs < RESTART_GRACE_MS;
}

const WAIT_HINT = 'it may be restarting; wait up to a minute for it to return';
const RESTART_HINT =
  'check its log and, unless it reports overload, restart it, even if its process is still running; if its disk is lost, start it on an empty directory with --join';
/**
 * The hint for an unreachable member while there is no quorum. It asks the operator to check first,
 * because the reporting member may itself be partitioned.
 */
const CHECK_FIRST_HINT =
  'check on its machine whether it is running; if not, start it, and leave its data directory untouched';

function getNotFollowingHint({ peerAddress, configuredAddress }: MemberSummary): string {
  if (configuredAddress === '' || peerAddress === configuredAddress) return 'see its log';
  return `it is running at ${peerAddress}, but the other members expect it at ${configuredAddress}; start it at that address`;
}

export type PeerAuthStatus = Pick<MemberSummary, 'name' | 'role' | 'peerAuth'>;

export const PEER_AUTH_HINT =
  'give all members certificates or a join secret, one member at a time: see "Authenticate members" in docs/operations/clustering.md';

/**
 * Returns an issue if a member accepts unauthenticated peers although access rules are enforced for
 * clients.
 */
export function findOpenPeerPortIssue(
  member: PeerAuthStatus,
  { accessMode }: Pick<MemberStatusView, 'accessMode'>,
): MemberIssue | undefined {
  if (
    accessMode !== 'enforce' ||
    isUnreachable(member) ||
    !allowsUnauthenticatedPeers(member.peerAuth)
  )
    return undefined;
  const description = 'lets anyone who can reach its peer port join as a member, with full access';
  return { message: description, hint: PEER_AUTH_HINT };
}

/**
 * Returns an issue if a member's certificate expires soon or has expired. `now` is in Unix
 * milliseconds.
 */
export function findCertificateIssue(
  { name, certificateExpiresAt }: Pick<MemberStatusView, 'name' | 'certificateExpiresAt'>,
  now: number,
): MemberIssue | undefined {
  const expiryText = describeCertificateExpiry(certificateExpiresAt, now);
  if (expiryText === undefined) return undefined;
  const hint = `renew it, for example with ${inlineCommand`rollcall cert member ${name} --renew`}`;
  return { message: `its certificate ${expiryText}`, hint };
}

/** Returns "expires on DATE" or "expired on DATE", or undefined if no warning is due. */
export function describeCertificateExpiry(expiresAt: number, now: number): string | undefined {
  if (expiresAt === 0 || expiresAt - now > EXPIRY_WARNING_MS) return undefined;
  const [expiryDate] = new Date(expiresAt).toISOString().split('T');
  return expiresAt > now ? `expires on ${expiryDate}` : `expired on ${expiryDate}`;
}

/**
 * Returns the reason why no member should be taken down now, or undefined if it is safe.
 * `committedRevision` is a recently committed revision, which every member should have applied by
 * now.
 */
export function findMaintenanceBlocker(
  { reference, members }: ClusterStatus,
  committedRevision: number,
): string | undefined {
  const damage = findQuorumDamage(reference, members);
  if (damage !== undefined) return `${damage.message}: ${damage.hint}`;
  if (!reference.hasQuorum)
    return isWithoutQuorum(reference, members) ? 'no quorum' : `${reference.name} has no quorum`;
  for (const row of members) {
    const { name } = row.member;
    const { disk, appliedIndex } = row.view ?? row.member;
    const issue = describeIssue(row, reference);
    if (issue !== undefined) return issue;
    if (!isDiskHealthy(row)) return `${name}: its disk is ${disk}`;
    const isBehind = appliedIndex < committedRevision;
    // A member that is still joining follows the leader, but does not serve clients yet.
    if (row.view === undefined && (isBehind || row.reachability === 'no response'))
      return `${name} did not respond just now`;
    if (isBehind) return `${name} is catching up: ${getApplyLag(row, members)} entries behind`;
  }
  return undefined;
}
