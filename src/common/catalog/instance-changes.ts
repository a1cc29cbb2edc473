/**
 * Translates a change to an instance's node into the event that a service's subscriber sees: a
 * join, a change, a leave, or none. All subscription code uses this one function, so that the
 * events are consistent.
 */

import { decodeInstance } from '../codec/instance.js';
import { LEAVE_REASONS } from '../codec/leave-reason.js';
import type { Cause, EventType, TreeEvent } from '../model/event.js';
import type { Instance, InstanceFilter, InstanceLeaveReason } from '../model/instance.js';
import { matchesFilter } from './instance-filter.js';
import { viewInRegion } from './region-view.js';

export type InstanceChange = {
  readonly revision: number;
  readonly instance: Instance;
} & (
  | { readonly type: 'join' | 'change' }
  | { readonly type: 'leave'; readonly reason: InstanceLeaveReason }
);

export interface NodeChange {
  /** The event type of the node change. */
  readonly type: EventType;
  /** What caused the change, such as a client request or a session expiry. */
  readonly cause: Cause;
  readonly revision: number;
  /**
   * The instance as last sent to the subscriber. Undefined if it was never sent, or was sent as a
   * leave.
   */
  readonly before: Instance | undefined;
  /**
   * The instance after the change. Undefined if the node was deleted or was overwritten with data
   * that is not an instance.
   */
  readonly current: Instance | undefined;
}

export function classifyChange(
  change: NodeChange,
  filter: InstanceFilter | undefined,
): InstanceChange | undefined {
  const { revision, before, current } = change;
  const listed = current && viewInRegion(current, filter?.region);
  if (listed !== undefined && matchesFilter(listed, filter))
    return { type: before === undefined ? 'join' : 'change', instance: listed, revision };
  if (before === undefined) return undefined;
  return { type: 'leave', instance: current ?? before, revision, reason: getLeaveReason(change) };
}

/**
 * Translates the events of instance nodes without the list that they apply to. Returns undefined if
 * an instance was overwritten with other data, because its event does not hold the instance, and if a
 * copy has changed, because its event does not say whether it was listed.
 */
export function translateEvents(events: readonly TreeEvent[]): InstanceChange[] | undefined {
  const changes: InstanceChange[] = [];
  for (const event of events) {
    const { type, cause, revision } = event;
    const instance = decodeInstance(event);
    if (instance?.region !== undefined) return undefined;
    const isNew = type === 'created' || event.wasVacant === true;
    if (type === 'changed' && !isNew && instance === undefined) return undefined;
    const before = isNew ? undefined : instance;
    const current = type === 'deleted' ? undefined : instance;
    const change = classifyChange({ type, cause, revision, before, current }, undefined);
    if (change !== undefined) changes.push(change);
  }
  return changes;
}

function getLeaveReason({ type, cause, current }: NodeChange): InstanceLeaveReason {
  if (type === 'deleted') return LEAVE_REASONS[cause];
  return current === undefined ? 'deregistered' : 'filtered';
}
