/**
 * Checks that a watch receives all its events of a revision in one batch, and that each event
 * carries that revision.
 */
import { createWatchChecker } from './steps.js';

export const atomic = createWatchChecker(
  'atomic',
  'I16 atomic',
  ({ item }, { channel, history }) => {
    if (item.type !== 'events' || item.batch.revision <= history.truth.from) return undefined;
    const { revision, events } = item.batch;
    const foreignEvent = events.find((event) => event.revision !== revision);
    if (foreignEvent !== undefined)
      return `received revision ${foreignEvent.revision} in the batch of revision ${revision}`;
    const expectedCount = channel.at(revision)?.events.length ?? 0;
    return events.length < expectedCount
      ? `received only ${events.length} of ${expectedCount} events at revision ${revision}`
      : undefined;
  },
);
