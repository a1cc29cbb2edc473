/**
 * Checks election safety. Each term has at most one leader (I1), elected by a majority of the
 * voters in its own configuration. All those votes were durable first (I6), and the leader has
 * every committed entry (I3).
 */
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';
import type { CommittedLog } from './committed.js';
import type { MemberLog } from './member-log.js';

export interface Candidate {
  readonly id: string;
  readonly name: string;
  readonly log: Pick<MemberLog, 'votes'>;
  /** Returns the logs of the voters in the candidate's configuration. */
  readonly electorate: () => readonly Pick<MemberLog, 'votes'>[];
}

export class Leaders {
  readonly #committed: Pick<CommittedLog, 'checkNewLeader'>;
  readonly #problem: Problem;
  readonly #elected: () => void;
  readonly #terms = new Map<number, string>();

  constructor(
    committed: Pick<CommittedLog, 'checkNewLeader'>,
    problem: Problem,
    elected: () => void,
  ) {
    this.#committed = committed;
    this.#problem = problem;
    this.#elected = elected;
  }

  look({ id, name, log, electorate }: Candidate, raft: Raft): void {
    if (raft.role !== 'leader') return;
    const { term } = raft;
    const known = this.#terms.get(term);
    if (known === id) return;
    if (known !== undefined)
      return this.#problem(`I1: term ${term} has two leaders, ${known} and ${id}`);
    this.#terms.set(term, id);
    this.#elected();
    if (log.votes.get(term) !== id)
      this.#problem(`I6: ${name} leads in term ${term}, and its own vote is not durable`);
    const voters = electorate();
    const votes = voters.filter((voter) => voter.votes.get(term) === id).length;
    if (votes * 2 <= voters.length)
      this.#problem(`I1: ${name} leads in term ${term} by ${votes} votes of ${voters.length}`);
    this.#committed.checkNewLeader(name, raft);
  }
}
