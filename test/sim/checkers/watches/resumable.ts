/**
 * Checks that a watch resumes on a new connection exactly where it stopped on the previous one
 * (guarantee W6).
 */
import type { WatchItem } from '../history.js';
import { createWatchChecker, getItemRevision, type WatchStep } from './steps.js';

export const resumable = createWatchChecker(
  'resumable',
  'I16 resumable',
  ({ item, position, awaitsSnapshot }, { watch, channel }) => {
    if (item.type !== 'resumed') return undefined;
    if (item.revision === 0) {
      if (position === undefined || awaitsSnapshot) return undefined;
      const next = findNextDelivery(watch.items, item);
      if (next === undefined || next.type === 'snapshot') return undefined;
      return `requested a snapshot, but received revision ${getItemRevision(next)}`;
    }
    if (position === undefined) return undefined;
    const missed = channel.between(position, item.revision + 1);
    return missed && `resumed after ${item.revision}, but missed revision ${missed.revision}`;
  },
);

function findNextDelivery(
  items: readonly WatchItem[],
  resumed: WatchStep['item'],
): WatchItem | undefined {
  const rest = items.slice(items.indexOf(resumed) + 1);
  return rest.find(({ type }) => type === 'events' || type === 'snapshot' || type === 'resumed');
}
