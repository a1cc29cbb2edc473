/**
 * Checks that revision order matches real-time order (linearizability, guarantee C2, C3). An
 * operation that completed before a write began has a lower revision than the write; one that
 * completed before a linearizable read began has no higher revision than the read. No response has
 * a revision that no member had applied when it arrived.
 */
import type { Checker, History, OperationRecord, Violation } from './history.js';
import { getOperationRevision } from './model/replay.js';

const RULE = 'I20 real time';

interface RevisionedOperation {
  readonly operation: OperationRecord;
  readonly revision: number;
}

export const realTime: Checker = (history) => [
  ...findStaleResults(history),
  ...findFutureResults(history),
];

/**
 * Scans operations by start time, and compares each with the highest revision among those that
 * completed before it began.
 */
function findStaleResults({ operations }: History): Violation[] {
  const violations: Violation[] = [];
  const revisioned = operations.flatMap((operation) => {
    const revision = getOperationRevision(operation);
    return revision === 0 ? [] : [{ operation, revision }];
  });
  const byEndTime = [...revisioned].sort((a, b) => a.operation.endMs! - b.operation.endMs!);
  let completedCount = 0;
  let newest: RevisionedOperation | undefined;
  for (const next of revisioned.sort((a, b) => a.operation.startMs - b.operation.startMs)) {
    for (; isBefore(byEndTime[completedCount]!, next); completedCount++)
      if (newest === undefined || byEndTime[completedCount]!.revision > newest.revision)
        newest = byEndTime[completedCount]!;
    if (newest !== undefined && isOutOfOrder(newest, next))
      violations.push(orderViolation(newest, next));
  }
  return violations;
}

/** Returns true if `a` ended strictly before `b` began. Equal timestamps imply no order. */
function isBefore(a: RevisionedOperation, b: RevisionedOperation): boolean {
  return a.operation.endMs! < b.operation.startMs;
}

function isOutOfOrder(earlier: RevisionedOperation, later: RevisionedOperation): boolean {
  const { request } = later.operation;
  if (request.type === 'read')
    return request.consistency === 'linearizable' && later.revision < earlier.revision;
  if (isRetry(earlier.operation, later.operation)) return false;
  return later.revision <= earlier.revision;
}

function isRetry(a: OperationRecord, b: OperationRecord): boolean {
  return a.seq > 0 && a.seq === b.seq && a.session === b.session;
}

function orderViolation(earlier: RevisionedOperation, later: RevisionedOperation): Violation {
  const a = `operation ${earlier.operation.id} completed with revision ${earlier.revision}`;
  const b = `operation ${later.operation.id} of ${later.operation.client} began after that`;
  return { rule: RULE, text: `${a}, ${b} and returned revision ${later.revision}` };
}

function findFutureResults({ operations, truth }: History): Violation[] {
  const { entries, to } = truth;
  const violations: Violation[] = [];
  const appliedTimes = new Map(entries?.map(({ revision, appliedMs }) => [revision, appliedMs]));
  for (const operation of operations) {
    const revision = getOperationRevision(operation);
    const operationLabel = `operation ${operation.id} of ${operation.client}`;
    if (revision > to)
      violations.push({
        rule: RULE,
        text: `${operationLabel} returned revision ${revision}, which is beyond the last revision`,
      });
    const appliedMs = appliedTimes.get(revision) ?? 0;
    if (revision > 0 && appliedMs > operation.endMs!) {
      const text = `${operationLabel} returned revision ${revision} at ${operation.endMs} ms, but no member applied it before ${appliedMs} ms`;
      violations.push({ rule: RULE, text });
    }
  }
  return violations;
}
