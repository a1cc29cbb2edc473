/** Checks that a watch receives only nodes and events within its path and scope. */
import { isInWatchScope } from '../model/equal.js';
import { createWatchChecker } from './steps.js';

export const filter = createWatchChecker('filter', 'I16 filter', ({ item }, { watch }) => {
  const delivered =
    item.type === 'events' ? item.batch.events : item.type === 'snapshot' ? item.nodes : [];
  const outOfScope = delivered.find(({ path }) => !isInWatchScope(watch, path));
  return outOfScope && `received ${outOfScope.path}, which is out of its scope`;
});
