/**
 * Builds the web UI's view of member health, from each member's own status and this member's
 * knowledge of it.
 */

import { describeSession } from '../../../common/format/addresses-and-ids.js';
import {
  type ClusterStatus,
  describeCertificateExpiry,
  describeFailures,
  describeIssue,
  describeRole,
  findIssue,
  getApplyLag,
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
import { NO_SESSION } from '../../../common/model/id-types.js';
import { isAbsentRole, quorumSize } from '../../../common/model/membership.js';
import type { ClusterView, HealthIssue, MemberRow } from '../../../common/model/ui-views.js';
import { UI_ROWS_MAX } from '../limits.js';
import { CACHE_MAX_AGE_MS, type ViewDataSource } from './data-source.js';
import { buildRegionsPanel } from './region-views.js';

export async function getClusterStatus(source: ViewDataSource): Promise<ClusterStatus | undefined> {
  const [memberList, localStatus, peerResults] = await Promise.all([
    source.queryLocalMember('Members', {}),
    source.queryLocalMember('Status', {}),
    source.queryOtherMembers('Status', {}),
  ]);
  if (memberList === undefined || localStatus === undefined) return undefined;
  const views = [localStatus, ...peerResults.responses].map((status) => {
    return { ...status, leader: status.leader || undefined, endpoint: '' };
  });
  const reportedBy = localStatus.name;
  const members = memberList.members.map((member): MemberView => {
    // Ignore a cached status if the member has become unreachable since.
    const isReachable = !isAbsentRole(member.role);
    const view = isReachable ? views.find(({ name }) => name === member.name) : undefined;
    return {
      member,
      reportedBy,
      view,
      clock: undefined,
      reachability: view === undefined ? 'no response' : 'yes',
    };
  });
  return { reference: views[0]!, members };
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
    // Do not report a reachable member's problem until it has outlasted the status cache, because
    // the status may be outdated; for example, it may still show no leader just after an election.
    if (!isAbsent(row) && source.time - startedAt < CACHE_MAX_AGE_MS) continue;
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
): Promise<Omit<ClusterView, 'frame'>> {
  const request = { type: 'sessions', after: NO_SESSION, limit: UI_ROWS_MAX } as const;
  const [clusterStatus, localStatus, sessionPage] = await Promise.all([
    getClusterStatus(source),
    source.queryLocalMember('Status', {}),
    source.readIfAllowed(request, 'sessions'),
  ]);
  const sessions = (sessionPage?.sessions ?? []).map(
    ({ id, label, member, ephemeralCount, openedTime, detached }) => {
      const fields = { id, name: describeSession(id), label, member: source.nameOfMember(member) };
      return { ...fields, nodes: ephemeralCount, opened: openedTime, isDetached: detached };
    },
  );
  const tokenExpiryWarning = clusterStatus && tokenWarning(clusterStatus.reference);
  return {
    ...(tokenExpiryWarning && {
      tokenWarning: asSentence(`${tokenExpiryWarning.message}: ${tokenExpiryWarning.hint}`),
    }),
    members: clusterStatus?.members.map((row) => toMemberRow(row, clusterStatus)) ?? [],
    failureTolerance: describeFailureTolerance(clusterStatus),
    ...(await buildRegionsPanel(source)),
    sessions,
    accessNotice: sessionPage === undefined ? 'Sessions are shown only to cluster operators.' : '',
    totalSessions: localStatus?.sessions ?? 0,
    nodes: localStatus?.nodes ?? 0,
    watches: localStatus?.watches ?? 0,
  };
}

function toMemberRow(row: MemberView, { reference, members }: ClusterStatus): MemberRow {
  const { name, address, version } = row.member;
  const isLeaderless = !reference.hasQuorum && !isAbsent(row);
  const issue = isLeaderless ? `${name} has no leader` : (describeIssue(row, reference) ?? '');
  const applyLag = getApplyLag(row, members);
  return {
    name,
    address,
    role: describeRole(row),
    issue,
    version,
    isHealthy: issue === '' && isDiskHealthy(row),
    isAbsent: isAbsent(row),
    ...(mayBeRestarting(row, reference) && { mayBeRestarting: true }),
    ...(applyLag !== undefined && { behind: applyLag }),
  };
}
