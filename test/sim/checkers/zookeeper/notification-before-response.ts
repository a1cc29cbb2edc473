/**
 * Checks that a watcher is notified of a change before it receives any response that reflects the
 * change. At the end of the run, once the cluster is healthy, it must have been notified of every
 * change: no watch is lost, on one member or when moving to another.
 */
import { DELETED, describeEvent, type ExpectedEvent, type WatchKind } from './expected-events.js';
import { isSetWatchesResponse } from './notification-at-most-once.js';
import type { Rule, RuleContext } from './rules.js';
import { replayWatchTable, type WatchTable } from './watch-table.js';

export const notifiedBeforeResponse: Rule = (log, groundTruth) => {
  const violations: string[] = [];
  let delivered = new Set<string>();
  let last: WatchTable | undefined;
  for (const { line, table } of replayWatchTable(log)) {
    last = table;
    if (line.type === 'connected') delivered = new Set();
    else if (line.type === 'notification') delivered.add(describeEvent(line));
    else if (line.type === 'response') {
      const progress = {
        delivered,
        upTo: line.zxid,
        isReconnecting: isSetWatchesResponse(table, line.xid),
      };
      const missed = findMissedNotification(table, groundTruth, progress);
      if (missed !== undefined)
        violations.push(
          `received response ${line.xid} at zxid ${line.zxid} before the notification: ${missed}`,
        );
    }
  }
  if (!log.isListening || last === undefined) return violations;
  const missed = findMissedNotification(last, groundTruth, {
    delivered,
    upTo: groundTruth.settledZxid,
    isReconnecting: false,
  });
  return missed === undefined ? violations : [...violations, `was never notified of: ${missed}`];
};

interface DeliveryProgress {
  readonly delivered: ReadonlySet<string>;
  readonly upTo: number;
  /**
   * True for the setWatches response after a reconnect. The client is then notified based on the
   * current state, and persistent watches receive only the events that are still retained.
   */
  readonly isReconnecting: boolean;
}

function findMissedNotification(
  table: WatchTable,
  { expectedEvents }: RuleContext,
  progress: DeliveryProgress,
): string | undefined {
  for (const [list, path, since] of table.watches()) {
    const matching = [...expectedEvents.forWatch(list, path, [since, progress.upTo])];
    const missed = isPersistentWatch(list)
      ? findFirstUndelivered(matching, progress)
      : findOwedNotification(list, matching, progress);
    if (missed !== undefined)
      return `${describeEvent(missed)}, which matches the ${list} watch on ${path}`;
  }
  return undefined;
}

function isPersistentWatch(list: WatchKind): boolean {
  return list === 'persistent' || list === 'recursive';
}

function findFirstUndelivered(
  matching: readonly ExpectedEvent[],
  { delivered, isReconnecting }: DeliveryProgress,
): ExpectedEvent | undefined {
  return isReconnecting
    ? undefined
    : matching.find((notice) => !delivered.has(describeEvent(notice)));
}

/**
 * Returns the notification that a one-shot watch is owed. The watch is still set, so it has not
 * fired. After a reconnect, an exists watch is owed nothing for a node that was created and deleted
 * again.
 */
function findOwedNotification(
  list: WatchKind,
  matching: readonly ExpectedEvent[],
  { isReconnecting }: DeliveryProgress,
): ExpectedEvent | undefined {
  const last = matching.at(-1);
  return isReconnecting && list === 'exist' && last?.kind === DELETED ? undefined : last;
}
