/**
 * Checks the values that must never decrease while a member is running (I5): its term, commit
 * index, trimmed index, applied revision and compact revision.
 */
import type { Raft } from '../../../../src/server/raft/raft.js';
import type { Tree } from '../../../../src/server/state/state-machine.js';
import type { ReportViolation } from '../../interfaces.js';

type RaftIndexes = Pick<Raft, 'term' | 'commitIndex' | 'trimmedIndex'>;
type TreeRevisions = Pick<Tree, 'revision' | 'compactRevision'>;

/** Checks that a member's indexes never decrease. Each boot of a member needs its own instance. */
export class MonotonicityChecker {
  readonly #name: string;
  readonly #reportViolation: ReportViolation;
  #term = 0;
  #commitIndex = 0;
  #trimmedIndex = 0;
  #revision = 0;
  #compactRevision = 0;

  constructor(name: string, reportViolation: ReportViolation) {
    this.#name = name;
    this.#reportViolation = reportViolation;
  }

  check({ term, commitIndex, trimmedIndex }: RaftIndexes, tree: TreeRevisions): void {
    const { revision, compactRevision } = tree;
    if (term !== this.#term) this.#term = this.#checkNotDecreased('term', this.#term, term);
    if (commitIndex !== this.#commitIndex)
      this.#commitIndex = this.#checkNotDecreased('commit', this.#commitIndex, commitIndex);
    if (trimmedIndex !== this.#trimmedIndex)
      this.#trimmedIndex = this.#checkNotDecreased('trim point', this.#trimmedIndex, trimmedIndex);
    if (revision !== this.#revision)
      this.#revision = this.#checkNotDecreased('state', this.#revision, revision);
    if (compactRevision !== this.#compactRevision)
      this.#compactRevision = this.#checkNotDecreased(
        'compact revision',
        this.#compactRevision,
        compactRevision,
      );
    if (revision > commitIndex)
      this.#reportViolation(
        `I5: ${this.#name} has applied ${revision}, and committed is ${commitIndex}`,
      );
  }

  #checkNotDecreased(valueName: string, previous: number, current: number): number {
    if (current < previous)
      this.#reportViolation(
        `I5: ${this.#name} went back with its ${valueName}, ${previous} → ${current}`,
      );
    return current;
  }
}
