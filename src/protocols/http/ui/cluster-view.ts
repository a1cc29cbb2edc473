/**
 * Builds the web UI's view of member health, from the status that each member last reported to
 * this one.
 */

import { describeSession } from '../../../common/format/addresses-and-ids.js';
import {
  type ClusterStatus,
  describeCertificateExpiry,
  describeFailures,
  describeIssue,
  describeRole,
  findIssue,
  isAbsent,
  isDiskHealthy,
  isFollowingLeader,
  isQuorumUnderreported,
  type MemberView,
  mayBeRestarting,
  toleratesFailure,
} from '../../../common/format/member-health.js';
import { asSentence } from '../../../common/format/sentence-case.js';
import { findStorageIssues } from '../../../common/format/storage-quota.js';
import { tokenWarning } from '../../../common/format/token-expiry-warning.js';
import { asSessionId } from '../../../common/model/id-types.js';
import { quorumSize } from '../../../common/model/membership.js';
import { resolveNamespaceRoot } from '../../../common/model/namespace.js';
import { ROOT } from '../../../common/model/path.js';
import type { ClusterView, HealthIssue, MemberRow } from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import type { ViewDataSource } from './data-source.js';
import { combineReports, getReportedLag } from './member-reports.js';
import { parseCount, type Query } from './query-params.js';
import { buildRegionsPanel } from './region-views.js';

export async function getClusterStatus(source: ViewDataSource): Promise<ClusterStatus | undefined> {
  // This may wait, so it comes first. The other inputs are then read in one event-loop iteration.
  const { responses: certificates } = await source.queryOtherMembers('Status', {});
  const reports = source.service.members().map(({ status }) => status);
  const [memberList, localStatus] = await Promise.all([
    source.queryLocalMember('Members', {}),
    source.queryLocalMember('Status', {}),
  ]);
  if (memberList === undefined || localStatus === undefined) return undefined;
  const local = { ...localStatus, leader: localStatus.leader || undefined, endpoint: '' };
  return combineReports({ local, members: memberList.members, reports, certificates });
}

/**
 * Describes how many member failures the cluster can tolerate. Empty if the user may not see the
 * cluster status.
 */
export function describeFailureTolerance(clusterStatus: ClusterStatus | undefined): string {
  if (clusterStatus === undefined) return '';
  const { reference, members } = clusterStatus;
  const isAlone = members.length === 1 && reference.hasQuorum;
  if (isAlone) return 'The cluster has one member: writes are unavailable while it is down.';
  // The members that have failed are not known yet, so any count would be wrong.
  if (!reference.hasQuorum && !members.some(isAbsent))
    return `Writes through ${reference.name} are unavailable until it has a leader.`;
  const text = describeFailures(reference, members);
  return asSentence(toleratesFailure(reference, members) ? `the cluster ${text}` : text);
}

/** Returns the time since which this member has had no leader, or 0 if it has one. */
export function getLeaderlessSince(source: ViewDataSource): number {
  const { hasQuorum, confirmationAgeMs, uptimeMs } = source.service.status();
  return hasQuorum
    ? 0
    : source.getConditionStart('no leader', Math.min(confirmationAgeMs, uptimeMs));
}

/**
 * How long a reachable member must have a problem before it counts as a fault. Until then, its last
 * report may predate an election, or it may have failed without being known as unreachable yet.
 */
const SETTLE_MS = 3_000;

const CLUSTER_LINK = { cause: 'cluster', causeText: 'View cluster' };

/** Returns the problems of the cluster's members, most severe first. */
export function findMemberIssues(
  source: ViewDataSource,
  { reference, members }: ClusterStatus,
): HealthIssue[] {
  const { isCorrupt } = source.service.status();
  const failureTolerance = describeFailures(reference, members);
  const issues: HealthIssue[] = [];
  if (isCorrupt) {
    const text = "No requests are served: the members' states have diverged";
    issues.push({ level: 'broken', label: 'CORRUPT', text, since: 0, ...CLUSTER_LINK });
  }
  const leaderlessSince = getLeaderlessSince(source);
  if (leaderlessSince > 0) {
    const text = describeLeaderless(reference.name, members);
    issues.push({
      level: 'broken',
      label: 'NO LEADER',
      text,
      since: leaderlessSince,
      ...CLUSTER_LINK,
    });
  }
  for (const row of members) {
    const { name } = row.member;
    const issue = isAbsent(row)
      ? 'is not responding'
      : describeOtherIssue(row, reference, source.time);
    // Without a leader, no member can be following one, so report only unreachable members.
    if (issue === undefined || (leaderlessSince > 0 && !isAbsent(row))) continue;
    const startedAt = getIssueStart(source, name);
    if (!isAbsent(row) && source.time - startedAt < SETTLE_MS) continue;
    const isToleranceKnown = leaderlessSince === 0 && !isQuorumUnderreported(reference, members);
    const text = isToleranceKnown ? `${name} ${issue}: ${failureTolerance}` : `${name} ${issue}`;
    issues.push({ level: 'risk', label: 'RISK', text, since: startedAt, ...CLUSTER_LINK });
  }
  for (const { message: text } of findStorageIssues(reference.storage))
    issues.push({ level: 'risk', label: 'QUOTA', text, since: 0, ...CLUSTER_LINK });
  const tokenExpiryWarning = tokenWarning(reference);
  if (tokenExpiryWarning !== undefined)
    issues.push({
      level: 'risk',
      label: 'TOKEN',
      text: tokenExpiryWarning.message,
      since: 0,
      ...CLUSTER_LINK,
    });
  return issues;
}

function describeOtherIssue(
  row: MemberView,
  reference: ClusterStatus['reference'],
  time: number,
): string | undefined {
  if (!isFollowingLeader(row, reference) || row.member.role === 'quarantined')
    return findIssue(row, reference)?.message;
  if (!isDiskHealthy(row)) return `has a disk that is ${(row.view ?? row.member).disk}`;
  const expiry = row.view && describeCertificateExpiry(row.view.certificateExpiresAt, time);
  return expiry && `has a certificate that ${expiry}`;
}

function getIssueStart(source: ViewDataSource, name: string): number {
  const { uptimeMs } = source.service.status();
  const member = source.service.members().find(({ status }) => status.name === name);
  const isUnreachable = member?.reachable === false;
  const forMs = isUnreachable ? Math.min(member.silentMs, uptimeMs) : undefined;
  return source.getConditionStart(`issue of ${name}`, forMs);
}

/**
 * Describes the lack of a leader. A member that reaches too few voters may itself be partitioned
 * while the others work.
 */
function describeLeaderless(name: string, members: readonly MemberView[]): string {
  const voters = members.filter(({ member }) => member.voter);
  const reachableCount = voters.filter((row) => !isAbsent(row)).length;
  return reachableCount >= quorumSize(voters.length)
    ? 'The cluster has no leader: writes are unavailable'
    : `${name} can reach ${reachableCount} of ${voters.length} members, including itself: writes through it are unavailable`;
}

export async function buildClusterView(
  source: ViewDataSource,
  query: Query,
): Promise<Omit<ClusterView, 'frame'>> {
  const after = asSessionId(parseCount(query.after));
  const request = { type: 'sessions', after, limit: UI_ROWS_MAX } as const;
  const [clusterStatus, sessionPage] = await Promise.all([
    getClusterStatus(source),
    source.readIfAllowed(request, 'sessions'),
  ]);
  const sessions = (sessionPage?.sessions ?? []).map(
    ({ id, label, member, ephemeralCount, openedTime, detached }) => {
      const fields = { id, name: describeSession(id), label, member: source.nameOfMember(member) };
      return { ...fields, nodes: ephemeralCount, opened: openedTime, isDetached: detached };
    },
  );
  const tokenExpiryWarning = clusterStatus && tokenWarning(clusterStatus.reference);
  const isDefaultNamespace = resolveNamespaceRoot(source.viewer.principal) === ROOT;
  return {
    ...(tokenExpiryWarning && {
      tokenWarning: asSentence(`${tokenExpiryWarning.message}: ${tokenExpiryWarning.hint}`),
    }),
    members: clusterStatus?.members.map((row) => toMemberRow(source, row, clusterStatus)) ?? [],
    failureTolerance: describeFailureTolerance(clusterStatus),
    ...(await buildRegionsPanel(source)),
    sessions,
    hasMoreSessions: sessionPage?.more ?? false,
    accessNotice: sessionPage === undefined ? 'Sessions are shown only to cluster operators.' : '',
    ...(clusterStatus && isDefaultNamespace && { totals: toTotals(clusterStatus) }),
  };
}

function toTotals({ reference: { sessions, nodes, watches } }: ClusterStatus) {
  return { sessions, nodes, watches };
}

function toMemberRow(
  source: ViewDataSource,
  row: MemberView,
  { reference, members }: ClusterStatus,
): MemberRow {
  const { name, address, version } = row.member;
  const isUnconfirmed = mayBeOutdated(source, row, reference);
  const issue = describeMemberIssue(row, reference, isUnconfirmed);
  const applyLag = getReportedLag(row, members);
  return {
    name,
    address,
    role: describeRole(row),
    issue,
    version,
    isHealthy: issue === '' && isDiskHealthy(row),
    isAbsent: isAbsent(row),
    ...(mayBeRestarting(row, reference) && { mayBeRestarting: true }),
    ...(isUnconfirmed && { isUnconfirmed }),
    ...(applyLag !== undefined && { behind: applyLag }),
  };
}

/** Returns whether a member that seems not to follow the leader may only be in an election. */
function mayBeOutdated(
  source: ViewDataSource,
  row: MemberView,
  reference: ClusterStatus['reference'],
): boolean {
  if (row.view === undefined || isFollowingLeader(row, reference)) return false;
  if (!reference.hasQuorum)
    return source.time - (getLeaderlessSince(source) || source.time) < SETTLE_MS;
  return (
    row.view.term < reference.term ||
    source.time - getIssueStart(source, row.member.name) < SETTLE_MS
  );
}

function describeMemberIssue(
  row: MemberView,
  reference: ClusterStatus['reference'],
  isUnconfirmed: boolean,
): string {
  const { name } = row.member;
  if (row.view !== undefined && !reference.hasQuorum)
    return row.view.hasQuorum && name !== reference.name
      ? `${name} last reported a leader that ${reference.name} does not follow`
      : `${name} has no leader`;
  if (isUnconfirmed) return `${name} has not yet confirmed that ${reference.leader} is the leader`;
  return describeIssue(row, reference) ?? '';
}
