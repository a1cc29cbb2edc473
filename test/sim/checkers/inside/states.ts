/**
 * Checks that every member's state, at every revision that it exposes, equals a replay of the
 * committed log from the start (I7, I8). It also periodically validates one complete tree: its
 * links, owners, quotas and recomputed digest.
 */
import type { Tree } from '../../../../src/state/state-machine.js';
import type { Problem } from '../../parts.js';

type Digests = { digestAt(revision: number): string | undefined };
type State = Pick<Tree, 'revision' | 'digest' | 'checkTree'>;

/** Number of state changes, across all members, between two full validations of a tree. */
const WALK_CHANGES = 400;

export class States {
  readonly #truth: Digests;
  readonly #problem: Problem;
  readonly #seen = new WeakMap<object, number>();
  #changes = 0;

  constructor(truth: Digests, problem: Problem) {
    this.#truth = truth;
    this.#problem = problem;
  }

  look(name: string, tree: State): void {
    const { revision } = tree;
    if (this.#seen.get(tree) === revision) return;
    this.#seen.set(tree, revision);
    const expected = this.#truth.digestAt(revision);
    if (expected === undefined)
      this.#problem(`I4: ${name} has applied index ${revision}, which is not committed`);
    else if (tree.digest() !== expected)
      this.#problem(`I8: the state of ${name} at revision ${revision} differs from the replayed log`);
    if (++this.#changes % WALK_CHANGES === 0) this.walk(name, tree);
  }

  walk(name: string, tree: State): void {
    try {
      tree.checkTree();
    } catch (error) {
      this.#problem(`I12: the state of ${name} is broken: ${error}`);
    }
  }
}
