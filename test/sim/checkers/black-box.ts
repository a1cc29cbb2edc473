/**
 * Black-box linearizability checker: tests whether the results that clients saw are consistent with
 * a single tree (guarantee C2, C3), without trusting any revision. It is slow, and serves as a
 * cross-check of the revision-based checkers. Partitions that need too many search steps are
 * counted as undecided.
 */
import type { Checker, History, Violation } from './history.js';
import { partitionHistory } from './wgl/partitions.js';
import { search } from './wgl/search.js';

const RULE = 'I20 black box';
/** A partition with more operations is skipped, because checking it would take too long. */
const PARTITION_OPERATIONS_MAX = 1_500;
const SEARCH_STEPS_MAX = 20_000;

export interface LinearizabilityReport {
  readonly parts: number;
  readonly operations: number;
  readonly undecided: number;
  readonly violations: readonly Violation[];
}

export const blackBox: Checker = (history) => checkLinearizability(history).violations;

export function checkLinearizability(
  history: History,
  stepsMax = SEARCH_STEPS_MAX,
): LinearizabilityReport {
  const violations: Violation[] = [];
  const parts = partitionHistory(history);
  let undecided = 0;
  let operations = 0;
  for (const { steps, directories, createModel } of parts) {
    const verdict =
      steps.length > PARTITION_OPERATIONS_MAX ? undefined : search(steps, createModel(), stepsMax);
    if (verdict === undefined || verdict.type === 'undecided') undecided++;
    else operations += steps.length;
    if (verdict?.type !== 'violation') continue;
    const stuck = verdict.stuck.map(({ id }) => id).slice(0, 8);
    const summary = `${directories.slice(0, 4).join(', ')}: no linearization explains the observed results`;
    violations.push({
      rule: RULE,
      text: `${summary}; the search is stuck at operations ${stuck.join()}`,
    });
  }
  return { parts: parts.length, operations, undecided, violations };
}
