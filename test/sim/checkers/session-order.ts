/**
 * Checks ordering within a session (contract C4, C5). Writes are applied and acknowledged in
 * sequence-number order, reads keep their position among the writes, and no read returns a revision
 * older than one that the session has already observed.
 */
import { hasResult } from './exactly-once.js';
import type { Checker, History, OperationRecord, Violation, WatchRecord } from './history.js';
import { revisionOf } from './model/replay.js';
import { count } from './windows.js';

const FIFO = 'I15 first in first out';
const FLOOR = 'C4 floor';

export const sessionOrder: Checker = (history) => {
  const found: Violation[] = [];
  for (const [key, operations] of bySession(history)) {
    found.push(...outOfOrder(operations), ...goingBack(operations));
    found.push(
      ...behindFloor(
        operations,
        history.watches.filter((one) => keyOf(one) === key),
      ),
    );
  }
  return found;
};

function keyOf({ client, session }: { readonly client: string; readonly session: number }): string {
  return `${client}/${session}`;
}

/**
 * Groups the completed operations by session, in request order. That is also sequence-number order
 * where sequence numbers are known.
 */
function bySession({ operations }: History): ReadonlyMap<string, readonly OperationRecord[]> {
  const groups = new Map<string, OperationRecord[]>();
  for (const operation of operations) {
    if (operation.session === 0 || revisionOf(operation) === 0) continue;
    if (operation.request.type === 'change' && !hasResult(operation)) continue;
    const key = keyOf(operation);
    const group = groups.get(key);
    if (group === undefined) groups.set(key, [operation]);
    else group.push(operation);
  }
  return groups;
}

function outOfOrder(operations: readonly OperationRecord[]): Violation[] {
  const found: Violation[] = [];
  const changes = operations.filter(({ seq }) => seq > 0).sort((a, b) => a.seq - b.seq);
  for (const [i, later] of changes.entries()) {
    const earlier = changes[i - 1];
    if (earlier === undefined || earlier.seq === later.seq) continue;
    const names = `seqs ${earlier.seq} and ${later.seq} of ${later.client}`;
    const [a, b] = [revisionOf(earlier), revisionOf(later)];
    if (a >= b) found.push({ rule: FIFO, text: `${names} were applied at ${a} and ${b}` });
    if (earlier.clientOrder > later.clientOrder)
      found.push({ rule: FIFO, text: `${names} got their responses in reverse order` });
  }
  return found;
}

/**
 * Checks that revisions never decrease from one response to the next, because responses arrive in
 * request order.
 */
function goingBack(operations: readonly OperationRecord[]): Violation[] {
  const found: Violation[] = [];
  let newest: OperationRecord | undefined;
  for (const one of [...operations].sort((a, b) => a.clientOrder - b.clientOrder)) {
    if (isSessionsOwn(one) || isOldResult(one, newest)) continue;
    if (newest !== undefined && revisionOf(one) < revisionOf(newest)) {
      const names = `operations ${newest.id} and ${one.id} of ${one.client}`;
      const text = `${names} got responses in this order, at revisions ${revisionOf(newest)} and ${revisionOf(one)}`;
      found.push({ rule: FIFO, text });
    } else newest = one;
  }
  return found;
}

/**
 * Returns whether a write's older revision can be a replayed result. If the responses to a write
 * and a later read were both lost with a connection, the retried read gets a new revision while the
 * write returns its original one.
 */
function isOldResult(one: OperationRecord, newest: OperationRecord | undefined): boolean {
  if (one.request.type !== 'change' || newest?.request.type !== 'read') return false;
  return newest.endMs !== undefined && one.startMs < newest.endMs;
}

/**
 * Returns whether the operation opens or attaches the session. It comes first on a connection, so
 * results retried from the previous connection may be older.
 */
function isSessionsOwn({ request }: OperationRecord): boolean {
  if (request.type === 'read') return false;
  return request.body.kind === 'attachSession' || request.body.kind === 'openSession';
}

/** A revision that the application observed, and when. */
interface Shown {
  readonly atMs: number;
  readonly revision: number;
}

function behindFloor(
  operations: readonly OperationRecord[],
  watches: readonly WatchRecord[],
): Violation[] {
  const shown = risingOf(operations, watches);
  const found: Violation[] = [];
  for (const operation of operations) {
    const { request, startMs, id, client } = operation;
    if (request.type !== 'read') continue;
    const floor = shown[count(shown, ({ atMs }) => atMs < startMs) - 1]?.revision ?? 0;
    const revision = revisionOf(operation);
    if (revision >= floor) continue;
    const text = `operation ${id} of ${client} read at revision ${revision}, after the session had observed ${floor}`;
    found.push({ rule: FLOOR, text });
  }
  return found;
}

function risingOf(
  operations: readonly OperationRecord[],
  watches: readonly WatchRecord[],
): readonly Shown[] {
  const shown = operations.map((one) => ({ atMs: one.endMs!, revision: revisionOf(one) }));
  for (const { items } of watches)
    for (const item of items)
      if (item.type === 'events') shown.push({ atMs: item.atMs, revision: item.batch.revision });
      else if (item.type === 'snapshot' || item.type === 'bookmark') shown.push(item);
  shown.sort((a, b) => a.atMs - b.atMs);
  let newest = 0;
  return shown.map(({ atMs, revision }) => {
    newest = Math.max(newest, revision);
    return { atMs, revision: newest };
  });
}
