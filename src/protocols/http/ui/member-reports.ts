/**
 * Combines the status reports that members send each other twice a second. During a failover they
 * describe different moments, so each is interpreted by its Raft term, which has at most one
 * leader. Has no side effects.
 */
import {
  type ClusterStatus,
  getApplyLag,
  type MemberView,
} from '../../../common/format/member-health.js';
import { isAbsentRole } from '../../../common/model/membership.js';
import type { MemberStatus } from '../../../common/model/peer-messages.js';
import type { MemberStatusView, MemberSummary } from '../../../common/rpc/response-views.js';

export type MemberReport = Pick<MemberStatus, 'name' | 'role' | 'term' | 'hasQuorum'>;

export interface ReportInputs {
  /** This member's own status. */
  readonly local: MemberStatusView;
  readonly members: readonly MemberSummary[];
  /** The last report of each member, including this one. */
  readonly reports: readonly MemberReport[];
  /** When the members' certificates expire, which the reports do not include. */
  readonly certificates: readonly Pick<MemberStatusView, 'name' | 'certificateExpiresAt'>[];
}

/** The role of a member whose last report claims a leadership that has ended. */
const FORMER_LEADER = 'former leader';

/**
 * Returns how many committed entries a member has not applied. Only the leader's report says what
 * is committed, or a follower's newer report would make the leader itself seem behind.
 */
export function getReportedLag(row: MemberView, rows: readonly MemberView[]): number | undefined {
  const leaders = rows.filter(({ member }) => member.role === 'leader');
  return getApplyLag(row, leaders.length > 0 ? leaders : rows);
}

export function combineReports({
  local,
  members,
  reports,
  certificates,
}: ReportInputs): ClusterStatus {
  const rows = members.map((summary): MemberView => {
    const row = { member: summary, reportedBy: local.name, clock: undefined };
    const lastReport = reports.find(({ name }) => name === summary.name);
    if (lastReport === undefined || isAbsentRole(summary.role))
      return { ...row, view: undefined, reachability: 'no response' };
    const state = interpretReport(lastReport, local, reports);
    const member = { ...summary, role: state.role };
    const { certificateExpiresAt = 0 } =
      [local, ...certificates].find(({ name }) => name === summary.name) ?? {};
    // The fields that neither source overrides are the same for the whole cluster, or unused.
    const view = { ...local, ...member, ...state, certificateExpiresAt };
    return { ...row, member, view, reachability: 'yes' };
  });
  // A quorum is confirmed for a while after the last contact, but writes need a leader now.
  const hasLeader = rows.some(
    ({ member, view }) =>
      member.role === 'leader' && member.name === local.leader && view?.term === local.term,
  );
  const reference = { ...local, hasQuorum: local.hasQuorum && hasLeader };
  return { reference, members: rows };
}

const hasLeaderAfter = (term: number, reports: readonly MemberReport[]): boolean =>
  reports.some((report) => report.role === 'leader' && report.term > term);

function interpretReport(
  { name, role, term, hasQuorum }: MemberReport,
  local: MemberStatusView,
  reports: readonly MemberReport[],
) {
  // Raft's messages reach this member sooner than the leader's next report.
  if (name === local.leader && term <= local.term && !hasLeaderAfter(local.term, reports))
    return { role: 'leader', term: local.term, hasQuorum: local.hasQuorum, leader: name };
  if (name === local.name && role !== 'leader')
    return { role, term, hasQuorum, leader: local.leader };
  const isOutdated = term < local.term || hasLeaderAfter(term, reports);
  const knownLeader = term === local.term ? local.leader : undefined;
  const leader =
    isOutdated || role === 'candidate'
      ? undefined
      : (knownLeader ??
        reports.find((report) => report.role === 'leader' && report.term === term)?.name);
  return { role: role === 'leader' && isOutdated ? FORMER_LEADER : role, term, hasQuorum, leader };
}
