/**
 * Tracks the log that the cluster has committed, recording each entry when a member first reports
 * it as committed. An entry may be added only when a majority has it on disk (C1), and then never
 * changes: no member may commit a different entry at that index, even after a restart (I4), and
 * every leader must have it (I3).
 */
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { ReportViolation } from '../../interfaces.js';
import type { Entry, EntryRegistry } from './entries.js';
import type { MemberLog } from './member-log.js';

/** The comparison progress for one member during one boot. */
export interface MemberLogCursor {
  readonly name: string;
  readonly log: MemberLog;
  /** The index up to which the member's log has been compared with the committed log. */
  comparedIndex: number;
}

/** The member that first reported an entry as committed, and its term at that time. */
interface CommitWitness {
  readonly name: string;
  readonly commitTerm: number;
}

type ReplicaLog = Pick<MemberLog, 'wasDurable'>;

export class CommittedLog {
  readonly #reportViolation: ReportViolation;
  readonly #entries: EntryRegistry;
  readonly #log: Entry[] = [];
  /** For each entry, the term in which it was committed. */
  readonly #commitTerms: number[] = [];

  constructor(entries: EntryRegistry, reportViolation: ReportViolation) {
    this.#entries = entries;
    this.#reportViolation = reportViolation;
  }

  get last(): number {
    return this.#log.length;
  }

  at(index: number): Entry | undefined {
    return this.#log[index - 1];
  }

  /**
   * Checks what this member has committed since the last call. `electorates` holds the voters' logs
   * for each configuration that `CommitConfigurations` returns. A majority of any one is enough.
   */
  checkCommitted(
    cursor: MemberLogCursor,
    raft: Raft,
    voterSets: readonly (readonly ReplicaLog[])[],
  ): void {
    const { written } = cursor.log;
    cursor.comparedIndex = Math.max(cursor.comparedIndex, written.base);
    while (cursor.comparedIndex < raft.commitIndex) {
      const index = cursor.comparedIndex + 1;
      const term = raft.termAt(index) ?? written.at(index);
      // The entry is in memory but not yet submitted to disk, so check it later.
      if (term === undefined || written.at(index) !== term) return;
      this.#compare({ name: cursor.name, commitTerm: raft.term }, { index, term }, voterSets);
      cursor.comparedIndex = index;
    }
  }

  /**
   * Checks that a new leader has every entry committed in earlier terms. A candidate whose votes
   * arrive late may still become leader of an old term, and need not have what later terms
   * committed.
   */
  checkNewLeader(name: string, raft: Raft): void {
    for (let index = Math.max(raft.trimmedIndex, 1); index <= this.last; index++) {
      const term = this.#log[index - 1]!.term;
      if (this.#commitTerms[index - 1]! > raft.term) return;
      if (raft.termAt(index) === term) continue;
      this.#reportViolation(
        `I3: ${name} leads in term ${raft.term} without ${index} of term ${term}`,
      );
      return;
    }
  }

  #compare(
    witness: CommitWitness,
    { index, term }: Pick<Entry, 'index' | 'term'>,
    voterSets: readonly (readonly ReplicaLog[])[],
  ): void {
    const existing = this.#log[index - 1];
    if (existing === undefined) return this.#commit(witness, { index, term }, voterSets);
    if (existing.term !== term)
      this.#reportViolation(
        `I4: ${witness.name} commits ${index} of term ${term}, not of term ${existing.term}`,
      );
  }

  #commit(
    { name, commitTerm }: CommitWitness,
    { index, term }: Pick<Entry, 'index' | 'term'>,
    voterSets: readonly (readonly ReplicaLog[])[],
  ): void {
    const entry = this.#entries.get(index, term);
    if (entry === undefined || index !== this.last + 1)
      return this.#reportViolation(
        `I4: ${name} commits ${index}, but the last committed index is ${this.last}`,
      );
    const countReplicas = (logs: readonly ReplicaLog[]) =>
      logs.filter((log) => log.wasDurable(index, term)).length;
    if (voterSets.every((logs) => countReplicas(logs) * 2 <= logs.length)) {
      const replicaCounts = voterSets
        .map((logs) => `${countReplicas(logs)} of ${logs.length}`)
        .join(', ');
      this.#reportViolation(`C1: ${name} commits ${index}, which ${replicaCounts} have on disk`);
    }
    this.#log.push(entry);
    this.#commitTerms.push(commitTerm);
  }
}
