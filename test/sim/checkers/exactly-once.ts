/**
 * Checks that each (session, seq) has one result, however often and on whichever member it is
 * retried (guarantee C6, I14). It uses only the results that clients received; another checker
 * verifies against the log that the write was applied once.
 */
import type { Checker, OperationRecord, Violation } from './history.js';
import { outcomeDifference } from './model/equal.js';

const RULE = 'I14 exactly once';

/** Error codes that reject one attempt and are not the result of the request itself. */
const ATTEMPT_ONLY_CODES: ReadonlySet<string> = new Set([
  'SESSION_EXPIRED',
  'MOVED',
  'SEQ_GAP',
  'RESULT_DROPPED',
  'WINDOW_FULL',
]);

export const exactlyOnce: Checker = ({ operations }) => {
  const firstByKey = new Map<string, OperationRecord>();
  const violations: Violation[] = [];
  for (const operation of operations) {
    if (operation.seq === 0 || !hasResult(operation)) continue;
    const key = `${operation.session}/${operation.seq}`;
    const earlier = firstByKey.get(key);
    if (earlier === undefined) firstByKey.set(key, operation);
    else {
      const difference = describeDifference(earlier, operation);
      if (difference !== undefined) violations.push({ rule: RULE, text: `${key}: ${difference}` });
    }
  }
  return violations;
};

export function hasResult({ result }: OperationRecord): boolean {
  if (result?.type !== 'outcome') return false;
  return result.outcome.type !== 'refused' || !ATTEMPT_ONLY_CODES.has(result.outcome.code);
}

function describeDifference(a: OperationRecord, b: OperationRecord): string | undefined {
  if (a.result?.type !== 'outcome' || b.result?.type !== 'outcome') return undefined;
  const isReused = b.result.outcome.type === 'refused' && b.result.outcome.code === 'SEQ_REUSED';
  if (isReused)
    return a.request === b.request
      ? 'an identical retry was rejected as a different request'
      : undefined;
  if (a.result.revision !== b.result.revision)
    return `results have different revisions: ${a.result.revision} and ${b.result.revision}`;
  return outcomeDifference(b.result.outcome, a.result.outcome);
}
