/**
 * Invariants over all members and the global history that must hold in every state: I2, I3, that no
 * crash or election can lose a committed entry (I7), and that no read misses one. I1 and I4 are
 * checked in `past.ts`, and I5 and I6 in `member.ts`.
 */
import { quorumSize } from '../../../../src/common/model/membership.js';
import type { ServedRead } from './member.js';
import type { GlobalHistory } from './past.js';
import { type MemberView, parseEntryTerm, votersAtLogEnd } from './view.js';

export function checkReads(
  history: GlobalHistory,
  reads: readonly ServedRead[],
  violations: string[],
): void {
  for (const { id, index } of reads) {
    const minIndex = history.readMinIndexes[id] ?? 0;
    if (index < minIndex)
      violations.push(`read ${id} is served at ${index}, ${minIndex} was committed`);
  }
}

/** The views of all members. `initialVoters` lists the initial voters, one letter each. */
export interface ClusterViews {
  readonly views: readonly MemberView[];
  readonly initialVoters: string;
}

/** Checks I2, I3, and that no crash or election can lose a committed entry. */
export function checkInvariants(
  history: GlobalHistory,
  { views, initialVoters }: ClusterViews,
  violations: string[],
): void {
  for (const [i, a] of views.entries()) {
    for (const b of views.slice(i + 1)) checkLogMatching(a, b, violations);
  }
  for (const view of views) {
    checkLeaderCompleteness(history, view, violations);
    checkVoters(history, { view, initialVoters }, violations);
  }
  checkDurability(history, { views, initialVoters }, violations);
}

/**
 * I2 (log matching): if two logs have an entry with the same index and term, all earlier entries
 * are identical.
 */
function checkLogMatching(a: MemberView, b: MemberView, violations: string[]): void {
  let position = Math.min(a.log.length, b.log.length) - 1;
  while (position >= 0 && parseEntryTerm(a.log[position]) !== parseEntryTerm(b.log[position]))
    position--;
  for (; position >= 0; position--) {
    if (a.log[position] === b.log[position]) continue;
    violations.push(`I2: ${a.self} and ${b.self} differ at ${position + 1} before a common entry`);
    return;
  }
}

/** I3 (leader completeness): the leader of the highest term so far has every committed entry. */
function checkLeaderCompleteness(
  { committed, leaders }: GlobalHistory,
  view: MemberView,
  violations: string[],
): void {
  if (view.role !== 'leader' || view.term !== leaders.length - 1) return;
  if (committed.some((entry, i) => view.log[i] !== entry)) {
    violations.push(`I3: ${view.self} leads term ${view.term} and lacks a committed entry`);
  }
}

/**
 * Checks that a member's voters match its own log (R12), and that a leader changes them only after
 * committing an entry in its term (R7).
 */
function checkVoters(
  { committed }: GlobalHistory,
  { view, initialVoters }: { readonly view: MemberView; readonly initialVoters: string },
  violations: string[],
): void {
  const { self, role, term, log, voters } = view;
  const votersInLog = votersAtLogEnd(log, initialVoters);
  if (voters !== votersInLog)
    violations.push(`R12: for ${self} ${voters} vote, and by its log ${votersInLog}`);
  const first = log.findIndex((entry) => parseEntryTerm(entry) === term);
  const hasChanged = log.slice(first).some((entry) => entry.includes(':configuration:'));
  if (role !== 'leader' || first < 0 || !hasChanged || committed[first] === log[first]) return;
  violations.push(`R7: ${self} changes the members, and term ${term} has committed nothing`);
}

/**
 * Checks that committed entries are on the disks of a quorum, and that a member without them cannot
 * win an election: by its own configuration, no quorum has logs that are no more up to date than
 * its own, whichever members crash.
 */
function checkDurability(
  { committed }: GlobalHistory,
  { views, initialVoters }: ClusterViews,
  violations: string[],
): void {
  const isQuorum = (subset: readonly MemberView[], log: readonly string[]) => {
    const voters = votersAtLogEnd(log, initialVoters).replace(/-.*/, '');
    return subset.filter(({ self }) => voters.includes(self)).length >= quorumSize(voters.length);
  };
  const hasAllCommitted = (view: MemberView) =>
    committed.every((entry, i) => view.durable[i] === entry);
  const lacking = views.filter((view) => !hasAllCommitted(view));
  if (!isQuorum(views.filter(hasAllCommitted), committed)) {
    violations.push(`I7: entry ${committed.length} is committed, and not on the disks of a quorum`);
  }
  for (const view of lacking) {
    const voters = views.filter((voter) => isUpToDate(view, voter));
    if (isQuorum(voters, view.durable)) {
      violations.push(`I3: ${view.self} lacks a committed entry, and could be elected`);
    }
  }
}

function isUpToDate(candidate: MemberView, voter: MemberView): boolean {
  const candidateTerm = parseEntryTerm(candidate.durable.at(-1));
  const voterTerm = parseEntryTerm(voter.durable.at(-1));
  if (candidateTerm !== voterTerm) return candidateTerm > voterTerm;
  return candidate.durable.length >= voter.durable.length;
}
