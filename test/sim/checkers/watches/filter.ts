/** Checks that a watch receives only nodes and events within its path and scope. */
import { isMeant } from '../model/equal.js';
import { watchChecker } from './steps.js';

export const filter = watchChecker('filter', 'I16 filter', ({ item }, { watch }) => {
  const shown =
    item.type === 'events' ? item.batch.events : item.type === 'snapshot' ? item.nodes : [];
  const stranger = shown.find(({ path }) => !isMeant(watch, path));
  return stranger && `received ${stranger.path}, which is out of its scope`;
});
