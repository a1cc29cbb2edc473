/**
 * Returns a copy of an event with some fields overridden. `stat` and `data` are copied explicitly,
 * because they may be getters that a spread would drop.
 */
import type { TreeEvent } from '../../../src/common/model/event.js';

export function eventWith(event: TreeEvent, changes: Partial<TreeEvent> = {}): TreeEvent {
  return { ...event, stat: event.stat, data: event.data, ...changes };
}
