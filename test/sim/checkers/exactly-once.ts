/**
 * Checks that each (session, seq) has one result, however often and on whichever member it is
 * retried (contract C6, I14). It uses only the results that clients received; another checker
 * verifies against the log that the write was applied once.
 */
import type { Checker, OperationRecord, Violation } from './history.js';
import { outcomeDifference } from './model/equal.js';

const RULE = 'I14 exactly once';

/** Error codes that reject one attempt and are not the result of the request itself. */
const NO_RESULTS: ReadonlySet<string> = new Set([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'RESULT_DROPPED',
  'WINDOW_FULL',
]);

export const exactlyOnce: Checker = ({ operations }) => {
  const first = new Map<string, OperationRecord>();
  const found: Violation[] = [];
  for (const operation of operations) {
    if (operation.seq === 0 || !hasResult(operation)) continue;
    const key = `${operation.session}/${operation.seq}`;
    const before = first.get(key);
    if (before === undefined) first.set(key, operation);
    else {
      const difference = differenceOf(before, operation);
      if (difference !== undefined) found.push({ rule: RULE, text: `${key}: ${difference}` });
    }
  }
  return found;
};

export function hasResult({ seen }: OperationRecord): boolean {
  if (seen?.type !== 'outcome') return false;
  return seen.outcome.type !== 'refused' || !NO_RESULTS.has(seen.outcome.code);
}

function differenceOf(a: OperationRecord, b: OperationRecord): string | undefined {
  if (a.seen?.type !== 'outcome' || b.seen?.type !== 'outcome') return undefined;
  const isReused = b.seen.outcome.type === 'refused' && b.seen.outcome.code === 'SEQ_REUSED';
  if (isReused) return a.asked === b.asked ? 'an identical retry was rejected as a different request' : undefined;
  if (a.seen.revision !== b.seen.revision)
    return `results have different revisions: ${a.seen.revision} and ${b.seen.revision}`;
  return outcomeDifference(b.seen.outcome, a.seen.outcome);
}
