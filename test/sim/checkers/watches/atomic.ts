/**
 * Checks that a watch receives all its events of a revision in one batch, and that each event
 * carries that revision.
 */
import { watchChecker } from './steps.js';

export const atomic = watchChecker('atomic', 'I16 atomic', ({ item }, { channel, history }) => {
  if (item.type !== 'events' || item.batch.revision <= history.truth.from) return undefined;
  const { revision, events } = item.batch;
  const other = events.find((event) => event.revision !== revision);
  if (other !== undefined) return `received revision ${other.revision} in the batch of revision ${revision}`;
  const all = channel.at(revision)?.events.length ?? 0;
  return events.length < all ? `received only ${events.length} of ${all} events at revision ${revision}` : undefined;
});
