/**
 * Watch event types. A watch delivers one event per changed node, and delivers all events of a
 * revision together.
 */
import type { Revision } from './id-types.js';
import type { InstanceExtension } from './instance-extension.js';
import type { NodeStat, Override } from './node.js';

/** The kind of change that a watch event reports for a node. */
export type EventType = 'created' | 'changed' | 'deleted' | 'overridden' | 'healthChanged';

/** The cause of a change: the action or automatic rule that triggered it. */
export type Cause =
  | 'client'
  | 'close'
  | 'expiry'
  | 'grace'
  | 'operator'
  | 'takeover'
  /** The leader deleted an empty container or an expired TTL node. */
  | 'reap'
  | 'revoke'
  /** The access rules no longer allow the owner to keep the node. */
  | 'denied'
  | 'restore'
  /** A timed-out instance was added to the instance list as a suspect, or removed from it. */
  | 'loss'
  /** A new registration took over the node of an instance whose session had timed out. */
  | 'reclaim';

export interface TreeEvent {
  readonly type: EventType;
  readonly path: string;
  readonly revision: Revision;
  /** The index of this event among the events of its revision. */
  readonly ordinal: number;
  readonly stat: NodeStat;
  /** The node's data after the change. For a deleted node, its last data. */
  readonly data: Uint8Array;
  readonly cause: Cause;
  /** For an instance node, the operator override in force after the event. */
  readonly override?: Override;
  /** For an instance node, its extension after the event, or its last one if it was deleted. */
  readonly extension?: InstanceExtension;
  /**
   * For a change to a child of a service node: true if the node held no valid instance before the
   * change.
   */
  readonly wasVacant?: boolean;
  /**
   * True if the node belongs to an instance whose session timed out (a suspect), or did until this
   * event deleted it. Such nodes are hidden from some clients.
   */
  readonly isHidden?: boolean;
  /** Interned id of the node's ACL, which is checked when the event is delivered. */
  readonly aclId: number;
}

/**
 * Returns the event type as seen by a client from which suspects are hidden, or undefined if that
 * client gets no event.
 */
export function visibleEventType({ type, cause, isHidden }: TreeEvent): EventType | undefined {
  if (isHidden === true) return type === 'changed' && cause === 'loss' ? 'deleted' : undefined;
  return cause === 'reclaim' ? 'created' : type;
}

/**
 * All events of one revision. All subscribers share the same batch object, so a protocol adapter
 * can cache its encoding per batch.
 */
export interface EventBatch {
  readonly revision: Revision;
  readonly events: readonly TreeEvent[];
}
