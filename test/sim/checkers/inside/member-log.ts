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
} from '../../../../src/model/raft-log.js';
import type { RecoveredLog } from '../../../../src/storage/wal.js';
import type { Problem } from '../../parts.js';
import type { EntryRegistry } from './entries.js';
import { Promised } from './promised.js';
import { Terms, termsOf } from './terms.js';

interface Pending {
  /** Entries from this index on may be gone once the write reaches the disk. */
  readonly cutsFrom: number;
}

/** The dependencies of a `MemberLog`. */
export interface MemberLogHost {
  readonly name: string;
  readonly entries: EntryRegistry;
  readonly problem: Problem;
  /**
   * Returns the term of the committed entry at an index, or undefined if that index is not
   * committed yet.
   */
  committedTerm(index: number): number | undefined;
}

export class MemberLog {
  written = new Terms();
  durable = new Terms();
  /**
   * Logs that were durable until damage was detected. Their entries still count as having been
   * durable when they were acknowledged.
   */
  #damaged: Terms[] = [];
  /** The candidate that the member durably voted for, by term. */
  readonly votes = new Map<number, string>();
  term = 0;
  readonly #host: MemberLogHost;
  readonly #pending: Pending[] = [];
  #life = 0;

  constructor(host: MemberLogHost) {
    this.#host = host;
  }

  /**
   * Returns what the member's disk must contain from now on, after any crash that does not corrupt
   * it.
   */
  promised(): Promised {
    const cutsFrom = Math.min(...this.#pending.map((pending) => pending.cutsFrom));
    const vote = this.votes.get(this.term);
    return new Promised({ durable: this.durable.copy(), cutsFrom, term: this.term, vote });
  }

  opened(recovered: RecoveredLog): void {
    this.#life++;
    const { runs, hardState, damage } = recovered;
    const found = termsOf(recovered);
    for (const problem of this.promised().broken(recovered)) this.#problem(problem);
    if (damage !== undefined) this.#damaged.push(this.durable);
    this.#pending.length = 0;
    this.#learn(found, runs);
    this.#voted(hardState);
  }

  /** Returns whether an entry is durable on this member, or was until its disk was damaged. */
  hasHad(index: number, term: number): boolean {
    return [this.durable, ...this.#damaged].some((terms) => terms.covers(index, term));
  }

  writing(write: LogWrite): () => void {
    const life = this.#life;
    const cutsFrom = write.truncateFrom ?? Number.POSITIVE_INFINITY;
    this.#checkCut(write);
    if (write.truncateFrom !== undefined) this.written.cut(write.truncateFrom);
    this.#append(write.runs);
    this.#pending.push({ cutsFrom });
    return () => {
      if (life !== this.#life) return;
      this.#pending.shift();
      this.durable.apply(write);
      if (write.hardState !== undefined) this.#voted(write.hardState);
    };
  }

  resetting(base: SnapshotMeta): () => void {
    const life = this.#life;
    this.written.reset(base);
    this.#pending.push({ cutsFrom: base.index + 1 });
    return () => {
      if (life !== this.#life) return;
      this.#pending.shift();
      this.durable.reset(base);
    };
  }

  /** Checks that a committed entry is never truncated, unless the same write appends it again. */
  #checkCut({ truncateFrom, runs }: LogWrite): void {
    if (truncateFrom === undefined) return;
    const after = new Map<number, number>();
    for (const { first, count, term } of runs)
      for (let i = 0; i < count; i++) after.set(first + i, term);
    for (let index = truncateFrom as number; index <= this.written.last; index++) {
      const committed = this.#host.committedTerm(index);
      if (committed === undefined) return;
      if (this.written.at(index) === committed && after.get(index) !== committed)
        this.#problem(`I3: cut ${index}, which is committed`);
    }
  }

  #learn(found: Terms, runs: readonly LogBatch[]): void {
    this.written = new Terms();
    this.written.reset({ index: found.base, term: found.baseTerm });
    this.durable = found;
    this.#append(runs);
  }

  #append(runs: readonly LogBatch[]): void {
    const { written } = this;
    for (const run of runs) {
      if (run.first !== written.last + 1)
        this.#problem(`I2: wrote index ${run.first} after index ${written.last}, leaving a gap`);
      this.#host.entries.add(run, written.at(run.first - 1));
      written.apply({ runs: [run] });
    }
  }

  #voted({ term, votedFor }: HardState): void {
    this.term = Math.max(this.term, term);
    if (votedFor === undefined) return;
    const known = this.votes.get(term);
    if (known !== undefined && known !== votedFor)
      this.#problem(`I6: it voted for ${known} and for ${votedFor} in term ${term}`);
    this.votes.set(term, votedFor);
  }

  #problem(text: string): void {
    this.#host.problem(`${this.#host.name} ${text}`);
  }
}
