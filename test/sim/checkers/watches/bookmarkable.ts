/**
 * Checks that a bookmark is sent only after all events up to its revision have been delivered
 * (contract W5).
 */
import { watchChecker } from './steps.js';

export const bookmarkable = watchChecker(
  'bookmarkable',
  'I16 bookmarkable',
  ({ item, position }, { channel, history }) => {
    if (item.type !== 'bookmark') return undefined;
    if (item.revision > history.truth.to)
      return `has a bookmark at ${item.revision}, after the end`;
    if (position === undefined) return undefined;
    const missed = channel.between(position, item.revision + 1);
    return missed && `has a bookmark at ${item.revision}, and was not told of ${missed.revision}`;
  },
);
