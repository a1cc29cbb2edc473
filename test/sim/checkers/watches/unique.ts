/** Checks that no event is delivered twice, even across reconnects (contract W1). */
import { watchChecker } from './steps.js';

export const unique = watchChecker('unique', 'I16 unique', ({ item, position }) => {
  if (item.type !== 'events') return undefined;
  const { revision, events } = item.batch;
  if (revision === position) return `received revision ${revision} again`;
  const places = new Set(events.map(({ ordinal }) => ordinal));
  return places.size < events.length ? `received a duplicate event at revision ${revision}` : undefined;
});
