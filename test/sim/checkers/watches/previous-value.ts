/** Checks that a delete event carries the node's last data and stat. */
import type { TreeEvent } from '../../../../src/model/event.js';
import { nodeDifference } from '../model/equal.js';
import { type Replay, replayOf } from '../model/replay.js';
import { watchChecker } from './steps.js';

export const previousValue = watchChecker(
  'previousValue',
  'I16 previous value',
  ({ item }, { history }) => {
    if (item.type !== 'events' || item.batch.revision <= history.truth.from + 1) return undefined;
    const replay = replayOf(history);
    for (const event of item.batch.events) {
      const problem = event.type === 'deleted' ? problemOf(event, replay) : undefined;
      if (problem !== undefined) return `received a wrong delete event at ${event.revision}: ${problem}`;
    }
    return undefined;
  },
);

function problemOf(event: TreeEvent, { versions, batchAt }: Replay): string | undefined {
  const { path, stat, data, revision, override } = event;
  // Skip revisions that also contain other changes or delete a descendant, because those may have
  // changed the node's stat first.
  const events = batchAt.get(revision)?.events ?? [];
  if (events.some((other) => other.type !== 'deleted' || other.path.startsWith(`${path}/`)))
    return undefined;
  const last = versions.at(path, revision - 1);
  if (last === undefined) return `${path} did not exist`;
  // Use the event's own override, because an override may have caused the deletion.
  const { override: _, ...bare } = last;
  const expected = override === undefined ? bare : { ...bare, override };
  return nodeDifference(
    { path, stat, data, ...(override !== undefined && { override }) },
    expected,
  );
}
