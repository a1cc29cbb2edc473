/**
 * Checks that every member's state, at every revision that it exposes, equals a replay of the
 * committed log from the start (I7, I8). It also periodically validates one complete tree: its
 * links, owners, quotas and recomputed digest.
 */
import type { Tree } from '../../../../src/server/state/state-machine.js';
import { checkTree } from '../../../support/state/invariants.js';
import type { ReportViolation } from '../../interfaces.js';

type DigestSource = { digestAt(revision: number): string | undefined };
type CheckedTree = Pick<Tree, 'revision' | 'digest'>;

/** Number of state changes, across all members, between two full validations of a tree. */
const FULL_CHECK_INTERVAL = 400;

export class StateChecker {
  readonly #truth: DigestSource;
  readonly #reportViolation: ReportViolation;
  readonly #checkedRevisions = new WeakMap<object, number>();
  #changeCount = 0;

  constructor(truth: DigestSource, reportViolation: ReportViolation) {
    this.#truth = truth;
    this.#reportViolation = reportViolation;
  }

  check(name: string, tree: CheckedTree): void {
    const { revision } = tree;
    if (this.#checkedRevisions.get(tree) === revision) return;
    this.#checkedRevisions.set(tree, revision);
    const expected = this.#truth.digestAt(revision);
    if (expected === undefined)
      this.#reportViolation(`I4: ${name} has applied index ${revision}, which is not committed`);
    else if (tree.digest() !== expected)
      this.#reportViolation(
        `I8: the state of ${name} at revision ${revision} differs from the replayed log`,
      );
    if (++this.#changeCount % FULL_CHECK_INTERVAL === 0) this.validateTree(name, tree);
  }

  validateTree(name: string, tree: CheckedTree): void {
    try {
      checkTree(tree);
    } catch (error) {
      this.#reportViolation(`I12: the state of ${name} is broken: ${error}`);
    }
  }
}
