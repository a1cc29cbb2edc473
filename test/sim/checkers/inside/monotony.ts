/**
 * Checks the values that must never decrease while a member is running (I5): its term, commit
 * index, trimmed index, applied revision and compact revision.
 */
import type { Raft } from '../../../../src/raft/raft.js';
import type { Tree } from '../../../../src/state/state-machine.js';
import type { Problem } from '../../parts.js';

type RaftMarks = Pick<Raft, 'term' | 'commitIndex' | 'trimmedIndex'>;
type TreeMarks = Pick<Tree, 'revision' | 'compactRevision'>;

/** Checks that a member's indexes never decrease. Each boot of a member needs its own instance. */
export class Monotony {
  readonly #name: string;
  readonly #problem: Problem;
  #term = 0;
  #commit = 0;
  #trimmed = 0;
  #revision = 0;
  #floor = 0;

  constructor(name: string, problem: Problem) {
    this.#name = name;
    this.#problem = problem;
  }

  look({ term, commitIndex, trimmedIndex }: RaftMarks, tree: TreeMarks): void {
    const { revision, compactRevision } = tree;
    if (term !== this.#term) this.#term = this.#next('term', this.#term, term);
    if (commitIndex !== this.#commit)
      this.#commit = this.#next('commit', this.#commit, commitIndex);
    if (trimmedIndex !== this.#trimmed)
      this.#trimmed = this.#next('trim point', this.#trimmed, trimmedIndex);
    if (revision !== this.#revision) this.#revision = this.#next('state', this.#revision, revision);
    if (compactRevision !== this.#floor)
      this.#floor = this.#next('compact revision', this.#floor, compactRevision);
    if (revision > commitIndex)
      this.#problem(`I5: ${this.#name} has applied ${revision}, and committed is ${commitIndex}`);
  }

  #next(what: string, before: number, now: number): number {
    if (now < before)
      this.#problem(`I5: ${this.#name} went back with its ${what}, ${before} → ${now}`);
    return now;
  }
}
