/** Checks that no event is delivered twice, even across reconnects (guarantee W1). */
import { createWatchChecker } from './steps.js';

export const unique = createWatchChecker('unique', 'I16 unique', ({ item, position }) => {
  if (item.type !== 'events') return undefined;
  const { revision, events } = item.batch;
  if (revision === position) return `received revision ${revision} again`;
  const ordinals = new Set(events.map(({ ordinal }) => ordinal));
  return ordinals.size < events.length
    ? `received a duplicate event at revision ${revision}`
    : undefined;
});
