/**
 * Checks that revision order matches real-time order (linearizability, contract C2, C3). An
 * operation that completed before a write began has a lower revision than the write; one that
 * completed before a linearizable read began has no higher revision than the read. No response has
 * a revision that no member had applied when it arrived.
 */
import type { Checker, History, OperationRecord, Violation } from './history.js';
import { revisionOf } from './model/replay.js';

const RULE = 'I20 real time';

interface Timed {
  readonly operation: OperationRecord;
  readonly revision: number;
}

export const realTime: Checker = (history) => [...fromPast(history), ...fromFuture(history)];

/**
 * Scans operations by start time, and compares each with the highest revision among those that
 * completed before it began.
 */
function fromPast({ operations }: History): Violation[] {
  const found: Violation[] = [];
  const timed = operations.flatMap((operation) => {
    const revision = revisionOf(operation);
    return revision === 0 ? [] : [{ operation, revision }];
  });
  const ended = [...timed].sort((a, b) => a.operation.endMs! - b.operation.endMs!);
  let over = 0;
  let newest: Timed | undefined;
  for (const next of timed.sort((a, b) => a.operation.startMs - b.operation.startMs)) {
    for (; isBefore(ended[over]!, next); over++)
      if (newest === undefined || ended[over]!.revision > newest.revision) newest = ended[over]!;
    if (newest !== undefined && isOutOfOrder(newest, next)) found.push(violation(newest, next));
  }
  return found;
}

/** Returns true if `a` ended strictly before `b` began. Equal timestamps imply no order. */
function isBefore(a: Timed, b: Timed): boolean {
  return a.operation.endMs! < b.operation.startMs;
}

function isOutOfOrder(earlier: Timed, later: Timed): boolean {
  const { request } = later.operation;
  if (request.type === 'read')
    return request.consistency === 'linearizable' && later.revision < earlier.revision;
  if (isRepeat(earlier.operation, later.operation)) return false;
  return later.revision <= earlier.revision;
}

function isRepeat(a: OperationRecord, b: OperationRecord): boolean {
  return a.seq > 0 && a.seq === b.seq && a.session === b.session;
}

function violation(earlier: Timed, later: Timed): Violation {
  const a = `operation ${earlier.operation.id} completed with revision ${earlier.revision}`;
  const b = `operation ${later.operation.id} of ${later.operation.client} began after that`;
  return { rule: RULE, text: `${a}, ${b} and returned revision ${later.revision}` };
}

function fromFuture({ operations, truth }: History): Violation[] {
  const { entries, to } = truth;
  const found: Violation[] = [];
  const applied = new Map(entries?.map(({ revision, appliedMs }) => [revision, appliedMs]));
  for (const operation of operations) {
    const revision = revisionOf(operation);
    const who = `operation ${operation.id} of ${operation.client}`;
    if (revision > to)
      found.push({ rule: RULE, text: `${who} returned revision ${revision}, which is beyond the last revision` });
    const appliedMs = applied.get(revision) ?? 0;
    if (revision > 0 && appliedMs > operation.endMs!) {
      const text = `${who} returned revision ${revision} at ${operation.endMs} ms, but no member applied it before ${appliedMs} ms`;
      found.push({ rule: RULE, text });
    }
  }
  return found;
}
