/**
 * Tracks the log that the cluster has committed, recording each entry when a member first reports
 * it as committed. An entry may be added only when a majority has it on disk (C1), and then never
 * changes: no member may commit a different entry at that index, even after a restart (I4), and
 * every leader must have it (I3).
 */
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';
import type { Entries, Entry } from './entries.js';
import type { MemberLog } from './member-log.js';

/** The comparison progress for one member during one boot. */
export interface Seen {
  readonly name: string;
  readonly log: MemberLog;
  /** The index up to which the member's log has been compared with the committed log. */
  compared: number;
}

/** The member that first reported an entry as committed, and its term at that time. */
interface Seer {
  readonly name: string;
  readonly inTerm: number;
}

type Holder = Pick<MemberLog, 'hasHad'>;

export class Committed {
  readonly #problem: Problem;
  readonly #entries: Entries;
  readonly #log: Entry[] = [];
  /** For each entry, the term in which it was committed. */
  readonly #inTerm: number[] = [];

  constructor(entries: Entries, problem: Problem) {
    this.#entries = entries;
    this.#problem = problem;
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
  follow(seen: Seen, raft: Raft, electorates: readonly (readonly Holder[])[]): void {
    const { written } = seen.log;
    seen.compared = Math.max(seen.compared, written.base);
    while (seen.compared < raft.commitIndex) {
      const index = seen.compared + 1;
      const term = raft.termAt(index) ?? written.at(index);
      // The entry is in memory but not yet submitted to disk, so check it later.
      if (term === undefined || written.at(index) !== term) return;
      this.#compare({ name: seen.name, inTerm: raft.term }, { index, term }, electorates);
      seen.compared = index;
    }
  }

  /**
   * Checks that a new leader has every entry committed in earlier terms. A candidate whose votes
   * arrive late may still become leader of an old term, and need not have what later terms
   * committed.
   */
  leads(name: string, raft: Raft): void {
    for (let index = Math.max(raft.trimmedIndex, 1); index <= this.last; index++) {
      const term = this.#log[index - 1]!.term;
      if (this.#inTerm[index - 1]! > raft.term) return;
      if (raft.termAt(index) === term) continue;
      this.#problem(`I3: ${name} leads in term ${raft.term} without ${index} of term ${term}`);
      return;
    }
  }

  #compare(
    seer: Seer,
    { index, term }: Pick<Entry, 'index' | 'term'>,
    electorates: readonly (readonly Holder[])[],
  ): void {
    const known = this.#log[index - 1];
    if (known === undefined) return this.#commit(seer, { index, term }, electorates);
    if (known.term !== term)
      this.#problem(
        `I4: ${seer.name} takes ${index} of term ${term} for committed, not ${known.term}`,
      );
  }

  #commit(
    { name, inTerm }: Seer,
    { index, term }: Pick<Entry, 'index' | 'term'>,
    electorates: readonly (readonly Holder[])[],
  ): void {
    const entry = this.#entries.get(index, term);
    if (entry === undefined || index !== this.last + 1)
      return this.#problem(`I4: ${name} commits ${index}, but the last committed index is ${this.last}`);
    const holdersIn = (logs: readonly Holder[]) =>
      logs.filter((log) => log.hasHad(index, term)).length;
    if (electorates.every((logs) => holdersIn(logs) * 2 <= logs.length)) {
      const holders = electorates.map((logs) => `${holdersIn(logs)} of ${logs.length}`).join(', ');
      this.#problem(`C1: ${name} takes ${index} for committed, which ${holders} have on disk`);
    }
    this.#log.push(entry);
    this.#inTerm.push(inTerm);
  }
}
