/**
 * Within a session everything stands in one order of revisions (contract W10): no answer as of a revision is shown
 * before an event up to that revision of a watch that was open then, and no watch is ahead of another.
 */
import type { Checker, History, OperationRecord, Violation, WatchRecord } from '../history.js';
import { revisionOf } from '../model/replay.js';
import { nameOf, revisionOfItem } from './steps.js';

interface Shown {
  readonly place: number;
  /** No event up to here may come any more. */
  readonly through: number;
  /** Answers: when it was asked for. */
  readonly askedMs: number;
  readonly what: string;
}

export const oneOrder: Checker = (history) => {
  const shown = shownTo(history);
  return history.watches
    .filter(({ session }) => session !== 0)
    .flatMap((watch) => problemsOf(watch, shown.get(keyOf(watch)) ?? []));
};

function keyOf({ client, session }: { readonly client: string; readonly session: number }): string {
  return `${client}/${session}`;
}

/** Of each session, what its application was shown besides, in order. */
function shownTo({ operations, watches }: History): ReadonlyMap<string, readonly Shown[]> {
  const bySession = new Map<string, Shown[]>();
  const add = (key: string, shown: Shown) => {
    const list = bySession.get(key);
    if (list === undefined) bySession.set(key, [shown]);
    else list.push(shown);
  };
  for (const operation of operations)
    if (isInOrder(operation)) {
      const what = `the answer of operation ${operation.id}`;
      const { clientOrder } = operation;
      add(keyOf(operation), {
        place: clientOrder,
        through: revisionOf(operation),
        askedMs: operation.startMs,
        what,
      });
    }
  for (const watch of watches)
    for (const item of watch.items)
      if (item.type === 'events' || item.type === 'snapshot') {
        // Watches are told of the same revision one after the other.
        const through = revisionOfItem(item) - 1;
        const what = `what ${nameOf(watch)} was shown`;
        add(keyOf(watch), {
          place: item.clientOrder,
          through,
          askedMs: Number.NEGATIVE_INFINITY,
          what,
        });
      }
  for (const list of bySession.values()) list.sort((a, b) => a.place - b.place);
  return bySession;
}

/** Attaching is what a connection begins with, before it can have any watch. */
function isInOrder(operation: OperationRecord): boolean {
  const { request, session, clientOrder } = operation;
  if (session === 0 || clientOrder === 0 || revisionOf(operation) === 0) return false;
  if (request.type === 'read') return true;
  return request.body.kind !== 'attachSession' && request.body.kind !== 'openSession';
}

/**
 * From its first item on it is open, and so again after each new connection; for what was asked for later than it
 * was, even before.
 */
function problemsOf(watch: WatchRecord, shown: readonly Shown[]): Violation[] {
  const found: Violation[] = [];
  let next = 0;
  let newest: Shown | undefined;
  let openMs = watch.startMs;
  let isOpen = false;
  for (const item of watch.items) {
    for (; next < shown.length && shown[next]!.place < item.clientOrder; next++) {
      const one = shown[next]!;
      const isAfter = isOpen || one.askedMs > openMs;
      if (isAfter && one.through > (newest?.through ?? 0)) newest = one;
    }
    // That nothing is certain is said of all watches, also of those that have not begun.
    if (item.type !== 'stale') isOpen = item.type !== 'resumed';
    if (item.type === 'resumed') {
      newest = undefined;
      openMs = item.atMs;
    }
    if (item.type !== 'events' || newest === undefined) continue;
    const { revision } = item.batch;
    if (revision > newest.through) continue;
    const text = `${nameOf(watch)} was told of ${revision} after ${newest.what}`;
    found.push({ rule: 'W10 one order', text: `${text}, at ${newest.through} or later` });
  }
  return found;
}
