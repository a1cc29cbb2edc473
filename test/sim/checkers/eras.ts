/**
 * Splits the client history of a run in which several clusters served the same addresses one after
 * another, so that each era is checked against its own ground truth. Revisions, sessions and tokens
 * of one era mean nothing in another, and may have the same numbers.
 */
import type { History, OperationRecord } from './history.js';
import type { Era } from './steps.js';

interface Told {
  readonly history?: string | undefined;
}

/**
 * Returns the part of the history that belongs to one era, combined with that era's ground truth.
 */
export function seenIn(era: Era, all: Omit<History, 'truth'>): History {
  const { history, truth, endedMs } = era;
  const { operations, watches, sessions, grants } = all;
  const isOf = (record: Told) => record.history === undefined || record.history === history;
  const seen = {
    ...all,
    truth,
    operations: operations.filter((one) => isOpen(one) || isOf(one)),
    watches: watches.filter(isOf),
    sessions: sessions.filter(isOf),
    grants: grants.filter(isOf),
  };
  return endedMs === undefined ? seen : endedAt(endedMs, seen);
}

/**
 * Returns whether an unfinished operation may have been applied by any of the clusters. An
 * operation in a session cannot, because a session belongs to one cluster.
 */
function isOpen({ endMs, session }: OperationRecord): boolean {
  return endMs === undefined && session === 0;
}

/**
 * Ends an era's history at `endMs`, without healing. Session expiries that the successor cluster
 * reported later are dropped, because they did not come from this cluster.
 */
function endedAt(endMs: number, seen: History): History {
  const sessions = seen.sessions.map((session) => {
    const { told } = session;
    return told === undefined || told.atMs <= endMs ? session : { ...session, told: undefined };
  });
  return { ...seen, sessions, endMs, healedMs: undefined };
}
