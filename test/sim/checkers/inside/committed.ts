/**
 * The log as the whole cluster has committed it, each entry as it was when a member first said so. An entry gets here
 * only when a majority has it on disk (C1), and stays what it is for ever: no member may take another for committed,
 * whatever its life (I4), and no leader may be without it (I3).
 */
import type { Raft } from '../../../../src/raft/raft.js';
import type { Problem } from '../../parts.js';
import type { Entries, Entry } from './entries.js';
import type { MemberLog } from './member-log.js';

/** Of one member, in one of its lives. */
export interface Seen {
  readonly name: string;
  readonly log: MemberLog;
  /** Up to here its log was held against what is committed. */
  compared: number;
}

/** Who says that an entry is committed, and its term when it first did. */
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
      // In memory, and not yet told to its disk: later.
      if (term === undefined || written.at(index) !== term) return;
      this.#compare({ name: seen.name, inTerm: raft.term }, { index, term }, electorates);
      seen.compared = index;
    }
  }

  /**
   * A new leader has everything that was committed in the terms before its own. One whose votes came late may
   * still take the lead of an old term, and knows nothing of what a later one has committed.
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
      return this.#problem(`I4: ${name} takes ${index} for committed, behind ${this.last}`);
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
