/**
 * Model of one member's log across all its restarts, built from the calls to its log store. It
 * tracks both what was written and what was reported durable. Everything durable, including terms
 * and votes, must be present after a restart (I5, I6).
 */

import type {
  HardState,
  LogBatch,
  LogWrite,
  SnapshotMeta,
} from '../../../../src/common/model/raft-log.js';
import type { RecoveredLog } from '../../../../src/server/storage/wal.js';
import type { ReportViolation } from '../../interfaces.js';
import { DurabilityGuarantee } from './durability-guarantee.js';
import type { EntryRegistry } from './entries.js';
import { LogTerms, toLogTerms } from './log-terms.js';

interface PendingWrite {
  /** Entries from this index on may be gone once the write reaches the disk. */
  readonly truncatesFrom: number;
}

/** The dependencies of a `MemberLog`. */
export interface MemberLogDeps {
  readonly name: string;
  readonly entries: EntryRegistry;
  readonly reportViolation: ReportViolation;
  /**
   * Returns the term of the committed entry at an index, or undefined if that index is not
   * committed yet.
   */
  committedTerm(index: number): number | undefined;
}

export class MemberLog {
  written = new LogTerms();
  durable = new LogTerms();
  /**
   * Logs that were durable until damage was detected. Their entries still count as having been
   * durable when they were acknowledged.
   */
  #durableBeforeDamage: LogTerms[] = [];
  /** The candidate that the member durably voted for, by term. */
  readonly votes = new Map<number, string>();
  term = 0;
  readonly #deps: MemberLogDeps;
  readonly #pending: PendingWrite[] = [];
  #boot = 0;

  constructor(deps: MemberLogDeps) {
    this.#deps = deps;
  }

  /**
   * Returns what the member's disk must contain from now on, after any crash that does not corrupt
   * it.
   */
  getDurabilityGuarantee(): DurabilityGuarantee {
    const truncatesFrom = Math.min(...this.#pending.map((pending) => pending.truncatesFrom));
    const vote = this.votes.get(this.term);
    return new DurabilityGuarantee({
      durable: this.durable.copy(),
      truncatesFrom,
      term: this.term,
      vote,
    });
  }

  opened(recovered: RecoveredLog): void {
    this.#boot++;
    const { runs, hardState, damage } = recovered;
    const recoveredTerms = toLogTerms(recovered);
    for (const violation of this.getDurabilityGuarantee().findViolations(recovered))
      this.#reportViolation(violation);
    if (damage !== undefined) this.#durableBeforeDamage.push(this.durable);
    this.#pending.length = 0;
    this.#resetFromRecovery(recoveredTerms, runs);
    this.#recordHardState(hardState);
  }

  /** Returns whether an entry is durable on this member, or was until its disk was damaged. */
  wasDurable(index: number, term: number): boolean {
    return [this.durable, ...this.#durableBeforeDamage].some((terms) => terms.covers(index, term));
  }

  writing(write: LogWrite): () => void {
    const boot = this.#boot;
    const truncatesFrom = write.truncateFrom ?? Number.POSITIVE_INFINITY;
    this.#checkTruncation(write);
    if (write.truncateFrom !== undefined) this.written.truncateFromIndex(write.truncateFrom);
    this.#append(write.runs);
    this.#pending.push({ truncatesFrom });
    return () => {
      if (boot !== this.#boot) return;
      this.#pending.shift();
      this.durable.apply(write);
      if (write.hardState !== undefined) this.#recordHardState(write.hardState);
    };
  }

  resetting(base: SnapshotMeta): () => void {
    const boot = this.#boot;
    this.written.reset(base);
    this.#pending.push({ truncatesFrom: base.index + 1 });
    return () => {
      if (boot !== this.#boot) return;
      this.#pending.shift();
      this.durable.reset(base);
    };
  }

  /** Checks that a committed entry is never truncated, unless the same write appends it again. */
  #checkTruncation({ truncateFrom, runs }: LogWrite): void {
    if (truncateFrom === undefined) return;
    const newTermByIndex = new Map<number, number>();
    for (const { first, count, term } of runs)
      for (let i = 0; i < count; i++) newTermByIndex.set(first + i, term);
    for (let index = truncateFrom as number; index <= this.written.last; index++) {
      const committed = this.#deps.committedTerm(index);
      if (committed === undefined) return;
      if (this.written.at(index) === committed && newTermByIndex.get(index) !== committed)
        this.#reportViolation(`I3: truncated ${index}, which is committed`);
    }
  }

  #resetFromRecovery(recoveredTerms: LogTerms, runs: readonly LogBatch[]): void {
    this.written = new LogTerms();
    this.written.reset({ index: recoveredTerms.base, term: recoveredTerms.baseTerm });
    this.durable = recoveredTerms;
    this.#append(runs);
  }

  #append(runs: readonly LogBatch[]): void {
    const { written } = this;
    for (const run of runs) {
      if (run.first !== written.last + 1)
        this.#reportViolation(
          `I2: wrote index ${run.first} after index ${written.last}, leaving a gap`,
        );
      this.#deps.entries.add(run, written.at(run.first - 1));
      written.apply({ runs: [run] });
    }
  }

  #recordHardState({ term, votedFor }: HardState): void {
    this.term = Math.max(this.term, term);
    if (votedFor === undefined) return;
    const previousVote = this.votes.get(term);
    if (previousVote !== undefined && previousVote !== votedFor)
      this.#reportViolation(`I6: it voted for ${previousVote} and for ${votedFor} in term ${term}`);
    this.votes.set(term, votedFor);
  }

  #reportViolation(text: string): void {
    this.#deps.reportViolation(`${this.#deps.name} ${text}`);
  }
}
