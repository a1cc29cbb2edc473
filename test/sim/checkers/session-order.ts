/**
 * Within a session everything keeps its order (contract C4, C5): changes apply in the order of their seqs and are
 * answered in it, reads keep their place among them, and no read goes back behind what the session was shown before.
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

/** In order of asking: that of their seqs, where those can be seen. */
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
      found.push({ rule: FIFO, text: `${names} were answered the other way round` });
  }
  return found;
}

/** Answers come in the order of the requests, and so their revisions rise. */
function goingBack(operations: readonly OperationRecord[]): Violation[] {
  const found: Violation[] = [];
  let newest: OperationRecord | undefined;
  for (const one of [...operations].sort((a, b) => a.clientOrder - b.clientOrder)) {
    if (isSessionsOwn(one) || isOldResult(one, newest)) continue;
    if (newest !== undefined && revisionOf(one) < revisionOf(newest)) {
      const names = `operations ${newest.id} and ${one.id} of ${one.client}`;
      const text = `${names} were answered in this order, at ${revisionOf(newest)} and ${revisionOf(one)}`;
      found.push({ rule: FIFO, text });
    } else newest = one;
  }
  return found;
}

/**
 * A change that was asked for before a read was answered may have been applied long before: its first answer and
 * the read's were lost with a connection, and only the read was made anew.
 */
function isOldResult(one: OperationRecord, newest: OperationRecord | undefined): boolean {
  if (one.request.type !== 'change' || newest?.request.type !== 'read') return false;
  return newest.endMs !== undefined && one.startMs < newest.endMs;
}

/** A connection begins with it, and what was asked on the last one may be older. */
function isSessionsOwn({ request }: OperationRecord): boolean {
  if (request.type === 'read') return false;
  return request.body.kind === 'attachSession' || request.body.kind === 'openSession';
}

/** Whatever its application was shown, in time. */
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
    const text = `operation ${id} of ${client} read at ${revision}, and had been shown ${floor}`;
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
