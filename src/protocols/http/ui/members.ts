/**
 * Builds the web UI's view of member health, from each member's own status and this member's
 * knowledge of it.
 */

import {
  behindOf,
  certificateTrouble,
  describeFailures,
  describeRole,
  follows,
  isAbsent,
  isHalfTold,
  isSound,
  type MemberView,
  type Picture,
  troubleIn,
  troubleOf,
} from '../../../format/member-health.js';
import { describeSession } from '../../../format/names.js';
import { asSentence } from '../../../format/sentence.js';
import { tokenWarning } from '../../../format/tokens.js';
import { NO_SESSION } from '../../../model/ids.js';
import { PAGE_ROWS_MAX } from '../../../model/limits.js';
import { quorumSize } from '../../../model/membership.js';
import type { ClusterView, MemberRow, Problem } from '../../../model/ui-views.js';
import { AGE_MS_MAX, type Sight } from './data-source.js';

export async function pictureOf(sight: Sight): Promise<Picture | undefined> {
  const [known, own, others] = await Promise.all([
    sight.own('Members', {}),
    sight.own('Status', {}),
    sight.others('Status', {}),
  ]);
  if (known === undefined || own === undefined) return undefined;
  const views = [own, ...others.answers].map((status) => {
    return { ...status, leader: status.leader || undefined, endpoint: '' };
  });
  const heardBy = own.name;
  const members = known.members.map((member): MemberView => {
    // Ignore a cached status if the member has become unreachable since.
    const isHeard = member.role !== 'unreachable';
    const view = isHeard ? views.find(({ name }) => name === member.name) : undefined;
    return {
      member,
      heardBy,
      view,
      clock: undefined,
      fromHere: view === undefined ? 'no answer' : 'yes',
    };
  });
  return { standing: views[0]!, members };
}

/**
 * Describes how many member failures the cluster can tolerate. Empty if the user may not see the
 * cluster status.
 */
export function survivalIn(picture: Picture | undefined): string {
  if (picture === undefined) return '';
  const { standing, members } = picture;
  const isAlone = members.length === 1 && standing.hasQuorum;
  if (isAlone) return 'The cluster has one member: writes are unavailable while it is down.';
  const text = describeFailures(standing, members);
  return asSentence(text.startsWith('survives') ? `the cluster ${text}` : text);
}

/** Returns the time since which this member has had no leader, or 0 if it has one. */
export function leaderlessSince(sight: Sight): number {
  const { hasQuorum, confirmationAgeMs, uptimeMs } = sight.service.status();
  return hasQuorum ? 0 : sight.began('no leader', Math.min(confirmationAgeMs, uptimeMs));
}

const WHAT_TO_DO = { cause: 'cluster', causeText: 'View cluster' };

/** Returns the problems of the cluster's members, most severe first. */
export function memberProblems(sight: Sight, { standing, members }: Picture): Problem[] {
  const { isCorrupt } = sight.service.status();
  const survival = describeFailures(standing, members);
  const problems: Problem[] = [];
  if (isCorrupt) {
    const text = "No requests are served: the members' states have diverged";
    problems.push({ level: 'broken', word: 'CORRUPT', text, since: 0, ...WHAT_TO_DO });
  }
  const since = leaderlessSince(sight);
  if (since > 0) {
    const text = describeLeaderless(standing.name, members);
    problems.push({ level: 'broken', word: 'NO LEADER', text, since, ...WHAT_TO_DO });
  }
  for (const row of members) {
    const { name } = row.member;
    const what = isAbsent(row) ? 'is not responding' : otherTrouble(row, standing, sight.time);
    // Without a leader, no member can be following one, so report only unreachable members.
    if (what === undefined || (since > 0 && !isAbsent(row))) continue;
    const from = silentSince(sight, name);
    // The member's status may be a few seconds old; for example, it may still report no leader just
    // after an election.
    if (!isAbsent(row) && sight.time - from < AGE_MS_MAX) continue;
    const isKnown = since === 0 && !isHalfTold(standing, members);
    const text = isKnown ? `${name} ${what}: ${survival}` : `${name} ${what}`;
    problems.push({ level: 'risk', word: 'RISK', text, since: from, ...WHAT_TO_DO });
  }
  const tokens = tokenWarning(standing);
  if (tokens !== undefined)
    problems.push({ level: 'risk', word: 'TOKEN', text: tokens.what, since: 0, ...WHAT_TO_DO });
  return problems;
}

function otherTrouble(
  row: MemberView,
  standing: Picture['standing'],
  time: number,
): string | undefined {
  if (!follows(row, standing) || row.member.role === 'quarantined')
    return troubleIn(row, standing)?.what;
  if (!isSound(row)) return `has a disk that is ${(row.view ?? row.member).disk}`;
  return row.view && certificateTrouble(row.view, time)?.what;
}

function silentSince(sight: Sight, name: string): number {
  const { uptimeMs } = sight.service.status();
  const heard = sight.service.members().find(({ status }) => status.name === name);
  const isSilent = heard?.reachable === false;
  const forMs = isSilent ? Math.min(heard.silentMs, uptimeMs) : undefined;
  return sight.began(`trouble of ${name}`, forMs);
}

/**
 * Describes the lack of a leader. A member that reaches too few voters may itself be partitioned
 * while the others work.
 */
function describeLeaderless(name: string, members: readonly MemberView[]): string {
  const voters = members.filter(({ member }) => member.voter);
  const heard = voters.filter((row) => !isAbsent(row)).length;
  return heard >= quorumSize(voters.length)
    ? 'The cluster has no leader: writes are unavailable'
    : `${name} can reach ${heard} of ${voters.length} members, including itself: writes through it are unavailable`;
}

export async function clusterView(sight: Sight): Promise<Omit<ClusterView, 'frame'>> {
  const asked = { type: 'sessions', after: NO_SESSION, limit: PAGE_ROWS_MAX } as const;
  const [picture, own, found] = await Promise.all([
    pictureOf(sight),
    sight.own('Status', {}),
    sight.glimpse(asked, 'sessions'),
  ]);
  const sessions = (found?.sessions ?? []).map(
    ({ id, label, member, ephemeralCount, openedTime, detached }) => {
      const shown = { id, name: describeSession(id), label, member: sight.nameOfMember(member) };
      return { ...shown, nodes: ephemeralCount, opened: openedTime, isDetached: detached };
    },
  );
  const tokens = picture && tokenWarning(picture.standing);
  return {
    ...(tokens && { tokenWarning: asSentence(`${tokens.what}: ${tokens.hint}`) }),
    members: picture?.members.map((row) => rowOf(row, picture)) ?? [],
    survival: survivalIn(picture),
    sessions,
    unseen: found === undefined ? 'Sessions are shown only to cluster operators.' : '',
    sessionsInAll: own?.sessions ?? 0,
    nodes: own?.nodes ?? 0,
    watches: own?.watches ?? 0,
  };
}

function rowOf(row: MemberView, { standing, members }: Picture): MemberRow {
  const { name, address, version } = row.member;
  const isLeaderless = !standing.hasQuorum && !isAbsent(row);
  const trouble = isLeaderless ? `${name} has no leader` : (troubleOf(row, standing) ?? '');
  const behind = behindOf(row, members);
  return {
    name,
    address,
    role: describeRole(row),
    trouble,
    version,
    isWell: trouble === '' && isSound(row),
    isAbsent: isAbsent(row),
    ...(behind !== undefined && { behind }),
  };
}
