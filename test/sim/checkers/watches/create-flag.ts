/**
 * Checks that a `created` event is for a node that did not exist, and that every other event is for
 * a node that did.
 */
import { replayOf } from '../model/replay.js';
import { watchChecker } from './steps.js';

export const createFlag = watchChecker('createFlag', 'I16 create flag', ({ item }, { history }) => {
  if (item.type !== 'events' || item.batch.revision <= history.truth.from + 1) return undefined;
  const { versions } = replayOf(history);
  const seen = new Map<string, boolean>();
  for (const { path, type, revision } of item.batch.events) {
    const wasThere = seen.get(path) ?? versions.at(path, revision - 1) !== undefined;
    if ((type === 'created') === wasThere)
      return `received a ${type} event for ${path} at ${revision}, but the node ${wasThere ? 'already existed' : 'did not exist'}`;
    seen.set(path, type !== 'deleted');
  }
  return undefined;
});
