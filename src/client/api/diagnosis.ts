/** What each member says of the past and of itself. Types only. */
import type * as wire from '../../gen/index.js';
import type { ClusterEvent } from '../../model/cluster-events.js';
import type { MemberDiagnostics } from '../../model/diagnostics.js';
import type { Caller, CallerState } from '../../model/subscribers.js';
import type { MemberCallOptions } from './tree.js';

export type {
  AttributeName,
  BulkChangeEvent,
  BulkChangeKind,
  ClusterEvent,
  CommonAttribute,
  LeaderEvent,
  LogLineEvent,
} from '../../model/cluster-events.js';
export type {
  LargeNode,
  MemberDiagnostics,
  PeerProbe,
  SlowRequest,
} from '../../model/diagnostics.js';
export type { Caller, CallerState } from '../../model/subscribers.js';

/** Of requests that took long. */
export interface SlowRequestsOptions extends MemberCallOptions {
  /** Milliseconds since 1970; unset: all that is remembered. */
  readonly since?: number | undefined;
}

/** Of the past. */
export interface EventsOptions extends SlowRequestsOptions {
  /** "service/id": only the crowd in which this instance left last, which names it alone. */
  readonly instance?: string | undefined;
}

/** Of callers. */
export interface CallersOptions extends MemberCallOptions {
  /** Unset: those of all services. */
  readonly service?: string | undefined;
  /** At most 1000, the default. */
  readonly limit?: number | undefined;
}

/** Who watches services through a member. */
export interface MemberCallers {
  readonly member: string;
  /** The worst off first. */
  readonly callers: readonly Caller[];
  /** Of all, also those left out. */
  readonly counts: Readonly<Record<CallerState, number>>;
}

/** Requests to a member that took long. */
export type MemberSlowRequests = wire.SlowRequestsResponse;

/** Of large nodes. */
export interface LargestNodesOptions extends MemberCallOptions {
  /** Of each kind: default 10, at most 100. */
  readonly count?: number | undefined;
}

/** The largest nodes of the tree. */
export type LargestNodes = wire.LargestNodesResponse;

/** What a member remembers of the past. */
export interface MemberEvents extends Omit<wire.EventsResponse, 'events'> {
  /** Oldest first. */
  readonly events: readonly ClusterEvent[];
}

/** Questions to one member: the one in use, or the one at `endpoint`. */
export interface Diagnosis {
  /** Changes of the leader, and instances that came or went together. */
  events(options?: EventsOptions): Promise<MemberEvents>;
  /** Connections of clients that watch services, and whether what they know is current. */
  callers(options?: CallersOptions): Promise<MemberCallers>;
  slowRequests(options?: SlowRequestsOptions): Promise<MemberSlowRequests>;
  /** The member walks over the whole tree, which takes it a second for a million nodes. */
  largestNodes(options?: LargestNodesOptions): Promise<LargestNodes>;
  /** Its process, its machine and its way to the other members. It writes a little to its disk, and takes up to two seconds. */
  diagnose(options?: MemberCallOptions): Promise<MemberDiagnostics>;
}
