/**
 * Checks that a `created` event is for a node that did not exist, and that every other event is for
 * a node that did.
 */
import { getReplay } from '../model/replay.js';
import { createWatchChecker } from './steps.js';

export const createFlag = createWatchChecker(
  'createFlag',
  'I16 create flag',
  ({ item }, { history }) => {
    if (item.type !== 'events' || item.batch.revision <= history.truth.from + 1) return undefined;
    const { versions } = getReplay(history);
    const existsByPath = new Map<string, boolean>();
    for (const { path, type, revision } of item.batch.events) {
      const existed = existsByPath.get(path) ?? versions.at(path, revision - 1) !== undefined;
      if ((type === 'created') === existed)
        return `received a ${type} event for ${path} at ${revision}, but the node ${existed ? 'already existed' : 'did not exist'}`;
      existsByPath.set(path, type !== 'deleted');
    }
    return undefined;
  },
);
