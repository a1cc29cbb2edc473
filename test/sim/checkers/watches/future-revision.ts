/**
 * Checks that a watch that starts after a revision, past or future, receives nothing older,
 * including bookmarks. The exception is a revision that the cluster had not reached at the time of
 * the request: the watch may then restart with a resync snapshot (guarantee W8).
 */
import type { History, WatchRecord } from '../history.js';
import { createWatchChecker, getItemRevision } from './steps.js';

export const futureRevision = createWatchChecker(
  'futureRevision',
  'I16 future revision',
  ({ item, after }, { watch, history }) => {
    const { start } = watch;
    if (typeof start !== 'number' || item.type === 'stale' || item.type === 'resumed')
      return undefined;
    const revision = getItemRevision(item);
    const isOld = item.type === 'events' ? revision <= start : revision < start;
    if (!isOld || (after === undefined && getRevisionAtWatchStart(watch, history) < start))
      return undefined;
    return `started after revision ${start}, but received revision ${revision}`;
  },
);

/**
 * Returns the newest revision that any member had applied when the watch made its last request
 * before its first delivery.
 */
function getRevisionAtWatchStart({ items, startMs }: WatchRecord, { truth }: History): number {
  const firstDeliveredIndex = items.findIndex(({ type }) => type !== 'resumed' && type !== 'stale');
  const lastResume = items
    .slice(0, firstDeliveredIndex)
    .findLast((item) => item.type === 'resumed' && item.revision);
  const requestedAtMs = lastResume?.atMs ?? startMs;
  return truth.entries?.findLast(({ appliedMs }) => appliedMs < requestedAtMs)?.revision ?? 0;
}
