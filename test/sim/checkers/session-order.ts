/**
 * Checks ordering within a session (guarantee C4, C5). Writes are applied and acknowledged in
 * sequence-number order, reads keep their position among the writes, and no read returns a revision
 * older than one that the session has already observed.
 */
import { hasResult } from './exactly-once.js';
import type { Checker, History, OperationRecord, Violation, WatchRecord } from './history.js';
import { getOperationRevision } from './model/replay.js';
import { countPrefix } from './revision-windows.js';

const FIFO_RULE = 'I15 first in first out';
const MIN_REVISION_RULE = 'C4 minimum revision';

export const sessionOrder: Checker = (history) => {
  const violations: Violation[] = [];
  for (const [key, operations] of groupBySession(history)) {
    violations.push(...checkWriteOrder(operations), ...checkResponseOrder(operations));
    violations.push(
      ...checkMonotonicReads(
        operations,
        history.watches.filter((record) => getSessionKey(record) === key),
      ),
    );
  }
  return violations;
};

function getSessionKey({
  client,
  session,
}: {
  readonly client: string;
  readonly session: number;
}): string {
  return `${client}/${session}`;
}

/**
 * Groups the completed operations by session, in request order. That is also sequence-number order
 * where sequence numbers are known.
 */
function groupBySession({ operations }: History): ReadonlyMap<string, readonly OperationRecord[]> {
  const groups = new Map<string, OperationRecord[]>();
  for (const operation of operations) {
    if (operation.session === 0 || getOperationRevision(operation) === 0) continue;
    if (operation.request.type === 'change' && !hasResult(operation)) continue;
    const key = getSessionKey(operation);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [operation]);
    else group.push(operation);
  }
  return groups;
}

function checkWriteOrder(operations: readonly OperationRecord[]): Violation[] {
  const violations: Violation[] = [];
  const changes = operations.filter(({ seq }) => seq > 0).sort((a, b) => a.seq - b.seq);
  for (const [i, later] of changes.entries()) {
    const earlier = changes[i - 1];
    if (earlier === undefined || earlier.seq === later.seq) continue;
    const names = `seqs ${earlier.seq} and ${later.seq} of ${later.client}`;
    const [a, b] = [getOperationRevision(earlier), getOperationRevision(later)];
    if (a >= b)
      violations.push({ rule: FIFO_RULE, text: `${names} were applied at ${a} and ${b}` });
    if (earlier.clientOrder > later.clientOrder)
      violations.push({ rule: FIFO_RULE, text: `${names} got their responses in reverse order` });
  }
  return violations;
}

/**
 * Checks that revisions never decrease from one response to the next, because responses arrive in
 * request order.
 */
function checkResponseOrder(operations: readonly OperationRecord[]): Violation[] {
  const violations: Violation[] = [];
  let newest: OperationRecord | undefined;
  for (const record of [...operations].sort((a, b) => a.clientOrder - b.clientOrder)) {
    if (isSessionHandshake(record) || isReplayedWriteResult(record, newest)) continue;
    if (newest !== undefined && getOperationRevision(record) < getOperationRevision(newest)) {
      const names = `operations ${newest.id} and ${record.id} of ${record.client}`;
      const text = `${names} got responses in this order, at revisions ${getOperationRevision(newest)} and ${getOperationRevision(record)}`;
      violations.push({ rule: FIFO_RULE, text });
    } else newest = record;
  }
  return violations;
}

/**
 * Returns whether a write's older revision can be a replayed result. If the responses to a write
 * and a later read were both lost with a connection, the retried read gets a new revision while the
 * write returns its original one.
 */
function isReplayedWriteResult(
  record: OperationRecord,
  newest: OperationRecord | undefined,
): boolean {
  if (record.request.type !== 'change' || newest?.request.type !== 'read') return false;
  return newest.endMs !== undefined && record.startMs < newest.endMs;
}

/**
 * Returns whether the operation opens or attaches the session. It comes first on a connection, so
 * results retried from the previous connection may be older.
 */
function isSessionHandshake({ request }: OperationRecord): boolean {
  if (request.type === 'read') return false;
  return request.body.kind === 'attachSession' || request.body.kind === 'openSession';
}

/** A revision that the application observed, and when. */
interface ObservedRevision {
  readonly atMs: number;
  readonly revision: number;
}

function checkMonotonicReads(
  operations: readonly OperationRecord[],
  watches: readonly WatchRecord[],
): Violation[] {
  const observed = getHighestObservedOverTime(operations, watches);
  const violations: Violation[] = [];
  for (const operation of operations) {
    const { request, startMs, id, client } = operation;
    if (request.type !== 'read') continue;
    const minRevision =
      observed[countPrefix(observed, ({ atMs }) => atMs < startMs) - 1]?.revision ?? 0;
    const revision = getOperationRevision(operation);
    if (revision >= minRevision) continue;
    const text = `operation ${id} of ${client} read at revision ${revision}, after the session had observed ${minRevision}`;
    violations.push({ rule: MIN_REVISION_RULE, text });
  }
  return violations;
}

function getHighestObservedOverTime(
  operations: readonly OperationRecord[],
  watches: readonly WatchRecord[],
): readonly ObservedRevision[] {
  const observed = operations.map((record) => ({
    atMs: record.endMs!,
    revision: getOperationRevision(record),
  }));
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events') observed.push({ atMs: item.atMs, revision: item.batch.revision });
      else if (item.type === 'snapshot' || item.type === 'bookmark') observed.push(item);
  observed.sort((a, b) => a.atMs - b.atMs);
  let newest = 0;
  return observed.map(({ atMs, revision }) => {
    newest = Math.max(newest, revision);
    return { atMs, revision: newest };
  });
}
