/**
 * Checks that a client is only notified of what it watches, and that a one-shot watch fires at most
 * once. Every notification must match a real event, and is delivered no more often than the event
 * occurred. A reconnecting client is notified based on the current state instead, at most once per
 * watch.
 */

import { describeEvent, type ExpectedEvent, triggersWatch } from './expected-events.js';
import type { WatchEventLine } from './log.js';
import type { Rule, RuleContext } from './rules.js';
import { ONE_SHOT, replayWatchTable, type WatchTable } from './watch-table.js';

/** Returns the reason why a notification should not have been sent, or undefined if it is valid. */
type NotificationCheck = (line: WatchEventLine, table: WatchTable) => string | undefined;

export const notifiedAtMostOnce: Rule = (log, groundTruth) => {
  const violations: string[] = [];
  let check: NotificationCheck = () => undefined;
  for (const { line, table } of replayWatchTable(log)) {
    if (line.type === 'connected')
      check = table.isEmpty ? createConnectedCheck(groundTruth) : createReconnectCheck(table);
    else if (line.type === 'response' && isSetWatchesResponse(table, line.xid))
      check = createConnectedCheck(groundTruth);
    else if (line.type === 'notification') {
      const error = check(line, table);
      if (error !== undefined) violations.push(`was notified of ${describeEvent(line)}, ${error}`);
    }
  }
  return violations;
};

/**
 * Returns true for the response to setWatches, which completes the reconnect of a client with
 * watches.
 */
export function isSetWatchesResponse(table: WatchTable, xid: number): boolean {
  return table.getPendingRequest(xid)?.op.startsWith('setWatches') === true;
}

function createConnectedCheck({ expectedEvents }: RuleContext): NotificationCheck {
  const deliveryCounts = new Map<string, number>();
  return (line, table) => {
    if (!table.matchesAnyWatch(line)) return 'which it does not watch';
    const name = describeEvent(line);
    const deliveries = (deliveryCounts.get(name) ?? 0) + 1;
    deliveryCounts.set(name, deliveries);
    const occurrences = [...expectedEvents.between(line.zxid - 1, line.zxid)].filter((notice) =>
      isSame(notice, line),
    );
    return deliveries <= occurrences.length
      ? undefined
      : `${deliveries} times, although it occurred ${occurrences.length} times`;
  };
}

function isSame(a: ExpectedEvent, b: ExpectedEvent): boolean {
  return a.kind === b.kind && a.path === b.path;
}

function createReconnectCheck(table: WatchTable): NotificationCheck {
  const persistentWatches = [...table.watches()].filter(
    ([list]) => list === 'persistent' || list === 'recursive',
  );
  const remainingWatches = new Map<string, number>();
  for (const list of ONE_SHOT)
    for (const path of table.pathsOf(list))
      remainingWatches.set(path, (remainingWatches.get(path) ?? 0) + 1);
  return (line) => {
    if (persistentWatches.some(([list, watchPath]) => triggersWatch(list, watchPath, line)))
      return undefined;
    const watches = remainingWatches.get(line.path) ?? 0;
    remainingWatches.set(line.path, watches - 1);
    return watches > 0 ? undefined : 'but has no watch left on that path';
  };
}
