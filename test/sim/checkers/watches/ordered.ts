/**
 * Checks that a watch's revisions never decrease, that the events of one revision are in order, and
 * that no snapshot is older than what was already delivered (guarantee W1). Without a session, a
 * new connection may be behind the previous one.
 */
import { createWatchChecker, getItemRevision, type WatchStep } from './steps.js';

export const ordered = createWatchChecker('ordered', 'I16 ordered', (step, { watch }) => {
  const { item, position = 0 } = step;
  if (item.type === 'events') {
    const { revision, events } = item.batch;
    if (revision < position) return `received revision ${revision} after ${position}`;
    const misplacedEvent = events.find(
      (event, i) => event.ordinal <= (events[i - 1]?.ordinal ?? -1),
    );
    return (
      misplacedEvent && `received the event for ${misplacedEvent.path} at ${revision} out of order`
    );
  }
  if (item.type !== 'snapshot') return undefined;
  const newest = watch.session === 0 ? position : getNewestRevisionBefore(step, watch.items);
  return item.revision < newest
    ? `received a snapshot at revision ${item.revision} after ${newest}`
    : undefined;
});

/**
 * Returns the newest revision delivered before this item. Within a session, even a requested
 * snapshot must not be older.
 */
function getNewestRevisionBefore({ item }: WatchStep, items: readonly WatchStep['item'][]): number {
  let newest = 0;
  for (const other of items) {
    if (other === item) return newest;
    if (other.type !== 'resumed') newest = Math.max(newest, getItemRevision(other));
  }
  return newest;
}
