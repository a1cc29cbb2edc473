/**
 * Checks that a watch that starts after a revision, past or future, receives nothing older,
 * including bookmarks. The exception is a revision that the cluster had not reached at the time of
 * the request: the watch may then restart with a resync snapshot (contract W8).
 */
import type { History, WatchRecord } from '../history.js';
import { revisionOfItem, watchChecker } from './steps.js';

export const futureRevision = watchChecker(
  'futureRevision',
  'I16 future revision',
  ({ item, after }, { watch, history }) => {
    const { start } = watch;
    if (typeof start !== 'number' || item.type === 'stale' || item.type === 'resumed')
      return undefined;
    const revision = revisionOfItem(item);
    const isOld = item.type === 'events' ? revision <= start : revision < start;
    if (!isOld || (after === undefined && newestWhenBegun(watch, history) < start))
      return undefined;
    return `started after revision ${start}, but received revision ${revision}`;
  },
);

/**
 * Returns the newest revision that any member had applied when the watch made its last request
 * before its first delivery.
 */
function newestWhenBegun({ items, startMs }: WatchRecord, { truth }: History): number {
  const first = items.findIndex(({ type }) => type !== 'resumed' && type !== 'stale');
  const asked = items.slice(0, first).findLast((item) => item.type === 'resumed' && item.revision);
  const askedMs = asked?.atMs ?? startMs;
  return truth.entries?.findLast(({ appliedMs }) => appliedMs < askedMs)?.revision ?? 0;
}
