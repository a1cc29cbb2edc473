/**
 * Splits the client history of a run in which several clusters served the same addresses one after
 * another, so that each era is checked against its own ground truth. Revisions, sessions and tokens
 * of one era mean nothing in another, and may have the same numbers.
 */
import type { History, OperationRecord } from './history.js';
import type { Era } from './steps.js';

interface EpochScoped {
  readonly history?: string | undefined;
}

/**
 * Returns the part of the history that belongs to one era, combined with that era's ground truth.
 */
export function sliceHistoryForEra(era: Era, fullHistory: Omit<History, 'truth'>): History {
  const { history, truth, endedMs } = era;
  const { operations, watches, sessions, grants } = fullHistory;
  const belongsToEra = (record: EpochScoped) =>
    record.history === undefined || record.history === history;
  const eraHistory = {
    ...fullHistory,
    truth,
    operations: operations.filter(
      (operation) => isUnresolved(operation) || belongsToEra(operation),
    ),
    watches: watches.filter(belongsToEra),
    sessions: sessions.filter(belongsToEra),
    grants: grants.filter(belongsToEra),
  };
  return endedMs === undefined ? eraHistory : truncateAt(endedMs, eraHistory);
}

/**
 * Returns whether an unfinished operation may have been applied by any of the clusters. An
 * operation in a session cannot, because a session belongs to one cluster.
 */
function isUnresolved({ endMs, session }: OperationRecord): boolean {
  return endMs === undefined && session === 0;
}

/**
 * Ends an era's history at `endMs`, without healing. Session expiries that the successor cluster
 * reported later are dropped, because they did not come from this cluster.
 */
function truncateAt(endMs: number, eraHistory: History): History {
  const sessions = eraHistory.sessions.map((session) => {
    const { endNotice } = session;
    return endNotice === undefined || endNotice.atMs <= endMs
      ? session
      : { ...session, endNotice: undefined };
  });
  return { ...eraHistory, sessions, endMs, healedMs: undefined };
}
