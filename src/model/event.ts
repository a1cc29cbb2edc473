/** What a watch delivers: one event per changed node, all events of a revision together. */
import type { Revision } from './ids.js';
import type { NodeStat, Override } from './node.js';

/** What happened to a node. */
export type EventType = 'created' | 'changed' | 'deleted' | 'overridden';

/** Why a change was made: the act or the rule behind it. */
export type Cause =
  | 'client'
  | 'close'
  | 'expiry'
  | 'grace'
  | 'operator'
  | 'takeover'
  /** An emptied container, or a ttl node past its time. */
  | 'reap'
  | 'revoke'
  /** The rules of access no longer let its owner have it. */
  | 'denied'
  | 'restore'
  /** An instance that timed out was listed as a suspect, or is no longer listed. */
  | 'loss'
  /** A registration took over the node of a suspect whose session had timed out. */
  | 'reclaim';

export interface TreeEvent {
  readonly type: EventType;
  readonly path: string;
  readonly revision: Revision;
  /** Position among the events of its revision. */
  readonly ordinal: number;
  readonly stat: NodeStat;
  /** The data after the change; of a deleted node, what it held last. */
  readonly data: Uint8Array;
  readonly cause: Cause;
  /** Instances: the override in force after the event. */
  readonly override?: Override;
  /** Of a change below a service: until then the node held no instance. */
  readonly wasVacant?: boolean;
  /** The node is a suspect whose session timed out, or was one until this event deleted it. */
  readonly isHidden?: boolean;
  /** Interned id of the node's access list, checked when the event is delivered. */
  readonly aclId: number;
}

/** What an event is for a client that does not see hidden nodes (`state/hidden.ts`), if anything. */
export function visibleEventType({ type, cause, isHidden }: TreeEvent): EventType | undefined {
  if (isHidden === true) return type === 'changed' && cause === 'loss' ? 'deleted' : undefined;
  return cause === 'reclaim' ? 'created' : type;
}

/** All events of one revision. Shared by every subscriber, so what a door encodes it can keep here. */
export interface EventBatch {
  readonly revision: Revision;
  readonly events: readonly TreeEvent[];
}
