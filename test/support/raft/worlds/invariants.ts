/**
 * Invariants over all members and the global history that must hold in every state: I2, I3, that no
 * crash or election can lose a committed entry (I7), and that no read misses one. I1 and I4 are
 * checked in `past.ts`, and I5 and I6 in `member.ts`.
 */
import { quorumSize } from '../../../../src/model/membership.js';
import type { Served } from './member.js';
import type { Past } from './past.js';
import { termOf, type View, votersBy } from './view.js';

export function judgeReads(past: Past, reads: readonly Served[], problems: string[]): void {
  for (const { id, index } of reads) {
    const floor = past.floors[id] ?? 0;
    if (index < floor) problems.push(`read ${id} is served at ${index}, ${floor} was committed`);
  }
}

/** The views of all members. `founders` lists the initial voters, one letter each. */
export interface Members {
  readonly views: readonly View[];
  readonly founders: string;
}

/** Checks I2, I3, and that no crash or election can lose a committed entry. */
export function judge(past: Past, { views, founders }: Members, problems: string[]): void {
  for (const [i, a] of views.entries()) {
    for (const b of views.slice(i + 1)) judgeMatching(a, b, problems);
  }
  for (const view of views) {
    judgeLeader(past, view, problems);
    judgeVoters(past, { view, founders }, problems);
  }
  judgeDurability(past, { views, founders }, problems);
}

/**
 * I2 (log matching): if two logs have an entry with the same index and term, all earlier entries
 * are identical.
 */
function judgeMatching(a: View, b: View, problems: string[]): void {
  let at = Math.min(a.log.length, b.log.length) - 1;
  while (at >= 0 && termOf(a.log[at]) !== termOf(b.log[at])) at--;
  for (; at >= 0; at--) {
    if (a.log[at] === b.log[at]) continue;
    problems.push(`I2: ${a.self} and ${b.self} differ at ${at + 1} before a common entry`);
    return;
  }
}

/** I3 (leader completeness): the leader of the highest term so far has every committed entry. */
function judgeLeader({ committed, leaders }: Past, view: View, problems: string[]): void {
  if (view.role !== 'leader' || view.term !== leaders.length - 1) return;
  if (committed.some((entry, i) => view.log[i] !== entry)) {
    problems.push(`I3: ${view.self} leads term ${view.term} and lacks a committed entry`);
  }
}

/**
 * Checks that a member's voters match its own log (R12), and that a leader changes them only after
 * committing an entry in its term (R7).
 */
function judgeVoters(
  { committed }: Past,
  { view, founders }: { readonly view: View; readonly founders: string },
  problems: string[],
): void {
  const { self, role, term, log, voters } = view;
  const known = votersBy(log, founders);
  if (voters !== known) problems.push(`R12: for ${self} ${voters} vote, and by its log ${known}`);
  const first = log.findIndex((entry) => termOf(entry) === term);
  const hasChanged = log.slice(first).some((entry) => entry.includes(':configuration:'));
  if (role !== 'leader' || first < 0 || !hasChanged || committed[first] === log[first]) return;
  problems.push(`R7: ${self} changes the members, and term ${term} has committed nothing`);
}

/**
 * Checks that committed entries are on the disks of a quorum, and that a member without them cannot
 * win an election: by its own configuration, no quorum has logs that are no more up to date than
 * its own, whichever members crash.
 */
function judgeDurability(
  { committed }: Past,
  { views, founders }: Members,
  problems: string[],
): void {
  const isQuorum = (some: readonly View[], log: readonly string[]) => {
    const voters = votersBy(log, founders).replace(/-.*/, '');
    return some.filter(({ self }) => voters.includes(self)).length >= quorumSize(voters.length);
  };
  const holds = (view: View) => committed.every((entry, i) => view.durable[i] === entry);
  const lacking = views.filter((view) => !holds(view));
  if (!isQuorum(views.filter(holds), committed)) {
    problems.push(`I7: entry ${committed.length} is committed, and not on the disks of a quorum`);
  }
  for (const view of lacking) {
    const voters = views.filter((voter) => isUpToDate(view, voter));
    if (isQuorum(voters, view.durable)) {
      problems.push(`I3: ${view.self} lacks a committed entry, and could be elected`);
    }
  }
}

function isUpToDate(candidate: View, voter: View): boolean {
  const own = termOf(candidate.durable.at(-1));
  const other = termOf(voter.durable.at(-1));
  if (own !== other) return own > other;
  return candidate.durable.length >= voter.durable.length;
}
