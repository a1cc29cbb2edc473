/**
 * What a change of an instance is to one who follows the roll: it joins, changes or leaves, or it is nothing to
 * tell. The one place that decides this, for whoever is told, and however much of the roll they keep.
 */
import { LEAVE_REASONS } from '../codec/leave-reason.js';
import type { Cause, EventType } from '../model/event.js';
import type { Instance, InstanceFilter, InstanceLeaveReason } from '../model/instance.js';
import { passes } from './filter.js';

export type RollChange = {
  readonly revision: number;
  readonly instance: Instance;
} & (
  | { readonly type: 'join' | 'change' }
  | { readonly type: 'leave'; readonly reason: InstanceLeaveReason }
);

export interface NodeChange {
  /** What happened to its node, and why. */
  readonly type: EventType;
  readonly cause: Cause;
  readonly revision: number;
  /** As the reader was told of it last; undefined: it was not, or was told that it left. */
  readonly before: Instance | undefined;
  /** undefined: the node is gone, or holds no instance: somebody wrote there by hand. */
  readonly now: Instance | undefined;
}

export function changeOf(
  change: NodeChange,
  filter: InstanceFilter | undefined,
): RollChange | undefined {
  const { revision, before, now } = change;
  if (now !== undefined && passes(now, filter))
    return { type: before === undefined ? 'join' : 'change', instance: now, revision };
  if (before === undefined) return undefined;
  return { type: 'leave', instance: now ?? before, revision, reason: reasonOf(change) };
}

function reasonOf({ type, cause, now }: NodeChange): InstanceLeaveReason {
  if (type === 'deleted') return LEAVE_REASONS[cause];
  return now === undefined ? 'deregistered' : 'filtered';
}
