/**
 * Checks that a watch resumes on a new connection exactly where it stopped on the previous one
 * (contract W6).
 */
import type { WatchItem } from '../history.js';
import { revisionOfItem, type WatchStep, watchChecker } from './steps.js';

export const resumable = watchChecker(
  'resumable',
  'I16 resumable',
  ({ item, position, isFresh }, { watch, channel }) => {
    if (item.type !== 'resumed') return undefined;
    if (item.revision === 0) {
      if (position === undefined || isFresh) return undefined;
      const next = firstShown(watch.items, item);
      if (next === undefined || next.type === 'snapshot') return undefined;
      return `requested a snapshot, but received revision ${revisionOfItem(next)}`;
    }
    if (position === undefined) return undefined;
    const missed = channel.between(position, item.revision + 1);
    return missed && `resumed after ${item.revision}, but missed revision ${missed.revision}`;
  },
);

function firstShown(
  items: readonly WatchItem[],
  resumed: WatchStep['item'],
): WatchItem | undefined {
  const rest = items.slice(items.indexOf(resumed) + 1);
  return rest.find(({ type }) => type === 'events' || type === 'snapshot' || type === 'resumed');
}
