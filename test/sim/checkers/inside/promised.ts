/**
 * A snapshot of what a member's log has reported as durable. Any later recovery of its disk must
 * find all of it (I5, I6), except entries that a write in progress truncates. If recovery detects
 * damage, only the term and vote are checked, provided that they are intact.
 */
import type { RecoveredLog } from '../../../../src/storage/wal.js';
import type { Terms } from './terms.js';
import { termsOf } from './terms.js';

export interface PromisedState {
  readonly durable: Terms;
  /** Entries from this index on may be gone, because a pending write truncates them. */
  readonly cutsFrom: number;
  readonly term: number;
  /** The candidate that the member voted for in `term`. */
  readonly vote: string | undefined;
}

export class Promised {
  readonly #state: PromisedState;

  constructor(state: PromisedState) {
    this.#state = state;
  }

  /**
   * Returns a message for each guarantee that the recovered log violates, or an empty list if there
   * is none.
   */
  broken(found: RecoveredLog): string[] {
    const broken = found.hardStateIntact ? this.#brokenState(found.hardState) : [];
    if (found.damage === undefined) broken.push(...this.#missing(termsOf(found)));
    return broken;
  }

  #brokenState({ term, votedFor }: RecoveredLog['hardState']): string[] {
    const { term: promised, vote } = this.#state;
    if (term < promised) return [`I5: its term went from ${promised} back to ${term}`];
    const isLost = term === promised && vote !== undefined && vote !== votedFor;
    return isLost ? [`I6: its vote in ${term} is lost`] : [];
  }

  #missing(found: Terms): string[] {
    const { durable, cutsFrom } = this.#state;
    const to = Math.min(durable.last, cutsFrom - 1);
    for (let index = Math.max(durable.base, found.base) + 1; index <= to; index++)
      if (found.at(index) !== durable.at(index))
        return [`I6: ${index} was durable, and its next life does not have it`];
    return found.last < durable.base ? ['I6: its next life ends before its state'] : [];
  }
}
