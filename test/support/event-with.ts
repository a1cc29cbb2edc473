/** A copy of an event with some things changed. Copying by fields alone would lose what it looks up. */
import type { TreeEvent } from '../../src/model/event.js';

export function eventWith(event: TreeEvent, changes: Partial<TreeEvent> = {}): TreeEvent {
  return { ...event, stat: event.stat, data: event.data, ...changes };
}
