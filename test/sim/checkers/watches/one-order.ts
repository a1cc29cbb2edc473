/**
 * Checks that a session observes a single revision order (contract W10). A response at a revision
 * must not be delivered before the events up to that revision on the session's open watches, and no
 * watch may run ahead of another.
 */
import type { Checker, History, OperationRecord, Violation, WatchRecord } from '../history.js';
import { revisionOf } from '../model/replay.js';
import { nameOf, revisionOfItem } from './steps.js';

interface Shown {
  readonly place: number;
  /** After this observation, no event up to this revision may be delivered. */
  readonly through: number;
  /** When the request was sent, for a response. Negative infinity for a watch delivery. */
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

/**
 * Returns, for each session, the responses and watch deliveries that its application observed, in
 * order.
 */
function shownTo({ operations, watches }: History): ReadonlyMap<string, readonly Shown[]> {
  const bySession = new Map<string, Shown[]>();
  const add = (key: string, shown: Shown) => {
    const list = bySession.get(key);
    if (list === undefined) bySession.set(key, [shown]);
    else list.push(shown);
  };
  for (const operation of operations)
    if (isInOrder(operation)) {
      const what = `the response to operation ${operation.id}`;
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
        // Watches receive the same revision one after another, so only earlier revisions must be
        // complete.
        const through = revisionOfItem(item) - 1;
        const what = `a delivery to ${nameOf(watch)}`;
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

/**
 * Returns whether an operation's response must be ordered with watch events. Opening or attaching a
 * session is exempt, because it precedes all watches on a connection.
 */
function isInOrder(operation: OperationRecord): boolean {
  const { request, session, clientOrder } = operation;
  if (session === 0 || clientOrder === 0 || revisionOf(operation) === 0) return false;
  if (request.type === 'read') return true;
  return request.body.kind !== 'attachSession' && request.body.kind !== 'openSession';
}

/**
 * Finds the ordering violations of one watch. A watch counts as open from its first item on each
 * connection. For requests that were sent after the watch request, it counts as open even earlier.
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
    // A stale notice goes to all watches, including those that have not started, so it does not
    // open a watch.
    if (item.type !== 'stale') isOpen = item.type !== 'resumed';
    if (item.type === 'resumed') {
      newest = undefined;
      openMs = item.atMs;
    }
    if (item.type !== 'events' || newest === undefined) continue;
    const { revision } = item.batch;
    if (revision > newest.through) continue;
    const text = `${nameOf(watch)} received revision ${revision} after ${newest.what}`;
    found.push({ rule: 'W10 one order', text: `${text}, at ${newest.through} or later` });
  }
  return found;
}
