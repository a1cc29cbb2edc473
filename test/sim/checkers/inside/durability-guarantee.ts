/**
 * A snapshot of what a member's log has reported as durable. Any later recovery of its disk must
 * find all of it (I5, I6), except entries that a write in progress truncates. If recovery detects
 * damage, only the term and vote are checked, provided that they are intact.
 */
import type { RecoveredLog } from '../../../../src/server/storage/wal.js';
import type { LogTerms } from './log-terms.js';
import { toLogTerms } from './log-terms.js';

export interface DurableState {
  readonly durable: LogTerms;
  /** Entries from this index on may be gone, because a pending write truncates them. */
  readonly truncatesFrom: number;
  readonly term: number;
  /** The candidate that the member voted for in `term`. */
  readonly vote: string | undefined;
}

export class DurabilityGuarantee {
  readonly #state: DurableState;

  constructor(state: DurableState) {
    this.#state = state;
  }

  /**
   * Returns a message for each guarantee that the recovered log violates, or an empty list if there
   * is none.
   */
  findViolations(recovered: RecoveredLog): string[] {
    const violations = recovered.hardStateIntact ? this.#checkHardState(recovered.hardState) : [];
    if (recovered.damage === undefined)
      violations.push(...this.#findMissingEntries(toLogTerms(recovered)));
    return violations;
  }

  #checkHardState({ term, votedFor }: RecoveredLog['hardState']): string[] {
    const { term: durableTerm, vote } = this.#state;
    if (term < durableTerm) return [`I5: its term went from ${durableTerm} back to ${term}`];
    const isLost = term === durableTerm && vote !== undefined && vote !== votedFor;
    return isLost ? [`I6: its vote in ${term} is lost`] : [];
  }

  #findMissingEntries(recoveredTerms: LogTerms): string[] {
    const { durable, truncatesFrom } = this.#state;
    const lastIndex = Math.min(durable.last, truncatesFrom - 1);
    for (let index = Math.max(durable.base, recoveredTerms.base) + 1; index <= lastIndex; index++)
      if (recoveredTerms.at(index) !== durable.at(index))
        return [`I6: ${index} was durable, but is missing after a restart`];
    return recoveredTerms.last < durable.base
      ? ['I6: after a restart its log ends before its checkpoint']
      : [];
  }
}
