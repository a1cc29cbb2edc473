/** Checks that a delete event carries the node's last data and stat. */
import type { TreeEvent } from '../../../../src/common/model/event.js';
import { nodeDifference } from '../model/equal.js';
import { getReplay, type Replay } from '../model/replay.js';
import { createWatchChecker } from './steps.js';

export const previousValue = createWatchChecker(
  'previousValue',
  'I16 previous value',
  ({ item }, { history }) => {
    if (item.type !== 'events' || item.batch.revision <= history.truth.from + 1) return undefined;
    const replay = getReplay(history);
    for (const event of item.batch.events) {
      const difference = event.type === 'deleted' ? diffDeletedNode(event, replay) : undefined;
      if (difference !== undefined)
        return `received a wrong delete event at ${event.revision}: ${difference}`;
    }
    return undefined;
  },
);

function diffDeletedNode(event: TreeEvent, { versions, batchAt }: Replay): string | undefined {
  const { path, stat, data, revision, override } = event;
  // Skip revisions that also contain other changes or delete a descendant, because those may have
  // changed the node's stat first.
  const events = batchAt.get(revision)?.events ?? [];
  if (events.some((other) => other.type !== 'deleted' || other.path.startsWith(`${path}/`)))
    return undefined;
  const lastVersion = versions.at(path, revision - 1);
  if (lastVersion === undefined) return `${path} did not exist`;
  // Use the event's own override, because an override may have caused the deletion.
  const { override: _, ...withoutOverride } = lastVersion;
  const expected = override === undefined ? withoutOverride : { ...withoutOverride, override };
  return nodeDifference(
    { path, stat, data, ...(override !== undefined && { override }) },
    expected,
  );
}
