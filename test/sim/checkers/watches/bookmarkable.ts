/**
 * Checks that a bookmark is sent only after all events up to its revision have been delivered
 * (guarantee W5).
 */
import { createWatchChecker } from './steps.js';

export const bookmarkable = createWatchChecker(
  'bookmarkable',
  'I16 bookmarkable',
  ({ item, position }, { channel, history }) => {
    if (item.type !== 'bookmark') return undefined;
    if (item.revision > history.truth.to)
      return `received a bookmark at ${item.revision}, beyond the last revision`;
    if (position === undefined) return undefined;
    const missed = channel.between(position, item.revision + 1);
    return (
      missed && `received a bookmark at ${item.revision}, but missed revision ${missed.revision}`
    );
  },
);
