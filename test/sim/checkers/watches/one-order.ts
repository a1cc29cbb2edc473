/**
 * Checks that a session observes a single revision order (guarantee W10). A response at a revision
 * must not be delivered before the events up to that revision on the session's open watches, and no
 * watch may run ahead of another.
 */
import type { Checker, History, OperationRecord, Violation, WatchRecord } from '../history.js';
import { getOperationRevision } from '../model/replay.js';
import { describeWatch, getItemRevision } from './steps.js';

interface Observation {
  readonly place: number;
  /** After this observation, no event up to this revision may be delivered. */
  readonly through: number;
  /** When the request was sent, for a response. Negative infinity for a watch delivery. */
  readonly requestedAtMs: number;
  readonly description: string;
}

export const oneOrder: Checker = (history) => {
  const observations = groupObservationsBySession(history);
  return history.watches
    .filter(({ session }) => session !== 0)
    .flatMap((watch) => findViolations(watch, observations.get(getSessionKey(watch)) ?? []));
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
 * Returns, for each session, the responses and watch deliveries that its application observed, in
 * order.
 */
function groupObservationsBySession({
  operations,
  watches,
}: History): ReadonlyMap<string, readonly Observation[]> {
  const bySession = new Map<string, Observation[]>();
  const add = (key: string, entry: Observation) => {
    const list = bySession.get(key);
    if (list === undefined) bySession.set(key, [entry]);
    else list.push(entry);
  };
  for (const operation of operations)
    if (isOrderedWithWatches(operation)) {
      const description = `the response to operation ${operation.id}`;
      const { clientOrder } = operation;
      add(getSessionKey(operation), {
        place: clientOrder,
        through: getOperationRevision(operation),
        requestedAtMs: operation.startMs,
        description,
      });
    }
  for (const watch of watches)
    for (const item of watch.items)
      if (item.type === 'events' || item.type === 'snapshot') {
        // Watches receive the same revision one after another, so only earlier revisions must be
        // complete.
        const through = getItemRevision(item) - 1;
        const description = `a delivery to ${describeWatch(watch)}`;
        add(getSessionKey(watch), {
          place: item.clientOrder,
          through,
          requestedAtMs: Number.NEGATIVE_INFINITY,
          description,
        });
      }
  for (const list of bySession.values()) list.sort((a, b) => a.place - b.place);
  return bySession;
}

/**
 * Returns whether an operation's response must be ordered with watch events. Opening or attaching a
 * session is exempt, because it precedes all watches on a connection.
 */
function isOrderedWithWatches(operation: OperationRecord): boolean {
  const { request, session, clientOrder } = operation;
  if (session === 0 || clientOrder === 0 || getOperationRevision(operation) === 0) return false;
  if (request.type === 'read') return true;
  return request.body.kind !== 'attachSession' && request.body.kind !== 'openSession';
}

/**
 * Finds the ordering violations of one watch. A watch counts as open from its first item on each
 * connection. For requests that were sent after the watch request, it counts as open even earlier.
 */
function findViolations(watch: WatchRecord, observations: readonly Observation[]): Violation[] {
  const violations: Violation[] = [];
  let next = 0;
  let newest: Observation | undefined;
  let openMs = watch.startMs;
  let isOpen = false;
  for (const item of watch.items) {
    for (; next < observations.length && observations[next]!.place < item.clientOrder; next++) {
      const observation = observations[next]!;
      const isAfter = isOpen || observation.requestedAtMs > openMs;
      if (isAfter && observation.through > (newest?.through ?? 0)) newest = observation;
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
    const text = `${describeWatch(watch)} received revision ${revision} after ${newest.description}`;
    violations.push({ rule: 'W10 one order', text: `${text}, at ${newest.through} or later` });
  }
  return violations;
}
