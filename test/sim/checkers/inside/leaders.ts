/**
 * Checks election safety. Each term has at most one leader (I1), elected by a majority of the
 * voters in its own configuration. All those votes were durable first (I6), and the leader has
 * every committed entry (I3).
 */
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ReportViolation } from '../../interfaces.js';
import type { CommittedLog } from './committed.js';
import type { MemberLog } from './member-log.js';

export interface Candidate {
  readonly id: string;
  readonly name: string;
  readonly log: Pick<MemberLog, 'votes'>;
  /** Returns the logs of the voters in the candidate's configuration. */
  readonly getVoterLogs: () => readonly Pick<MemberLog, 'votes'>[];
}

export class ElectionChecker {
  readonly #committed: Pick<CommittedLog, 'checkNewLeader'>;
  readonly #reportViolation: ReportViolation;
  readonly #onElected: () => void;
  readonly #leaderByTerm = new Map<number, string>();

  constructor(
    committed: Pick<CommittedLog, 'checkNewLeader'>,
    reportViolation: ReportViolation,
    onElected: () => void,
  ) {
    this.#committed = committed;
    this.#reportViolation = reportViolation;
    this.#onElected = onElected;
  }

  check({ id, name, log, getVoterLogs }: Candidate, raft: Raft): void {
    if (raft.role !== 'leader') return;
    const { term } = raft;
    const knownLeader = this.#leaderByTerm.get(term);
    if (knownLeader === id) return;
    if (knownLeader !== undefined)
      return this.#reportViolation(`I1: term ${term} has two leaders, ${knownLeader} and ${id}`);
    this.#leaderByTerm.set(term, id);
    this.#onElected();
    if (log.votes.get(term) !== id)
      this.#reportViolation(`I6: ${name} leads in term ${term}, and its own vote is not durable`);
    const voters = getVoterLogs();
    const votes = voters.filter((voter) => voter.votes.get(term) === id).length;
    if (votes * 2 <= voters.length)
      this.#reportViolation(
        `I1: ${name} leads in term ${term} by ${votes} votes of ${voters.length}`,
      );
    this.#committed.checkNewLeader(name, raft);
  }
}
