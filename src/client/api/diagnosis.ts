/**
 * Public types for per-member diagnostics: recent events, subscribers, slow requests and
 * self-checks.
 */

import type { LargestNodesResponse, SlowRequestsResponse } from '../../common/gen/index.js';
import type { MemberDiagnostics } from '../../common/model/diagnostics.js';
import type { Subscriber, SubscriberState } from '../../common/model/subscribers.js';
import type { MemberEvents } from '../../common/rpc/response-views.js';
import type { MemberCallOptions } from './tree.js';

export type {
  AttributeName,
  BulkChangeEvent,
  BulkChangeKind,
  ClusterEvent,
  CommonAttribute,
  HealthChangeEvent,
  LeaderEvent,
  LogLineEvent,
  PrimaryChangeEvent,
  RegionChangeEvent,
} from '../../common/model/cluster-events.js';
export type {
  LargeNode,
  MemberDiagnostics,
  PeerProbe,
  SlowRequest,
} from '../../common/model/diagnostics.js';
export type {
  RejectedUpdate,
  Subscriber,
  SubscriberProtocol,
  SubscriberState,
} from '../../common/model/subscribers.js';

export type { MemberEvents } from '../../common/rpc/response-views.js';

/** Options for `Diagnosis.slowRequests`. */
export interface SlowRequestsOptions extends MemberCallOptions {
  /** Returns only entries since this time, in Unix milliseconds. Default: all retained entries. */
  readonly since?: number | undefined;
}

/** Options for `Diagnosis.events`. */
export interface EventsOptions extends SlowRequestsOptions {
  /**
   * Instance to filter by, as "service/id". If set, the result has only the event for that
   * instance's latest deregistration, and omits the other instances that left with it.
   */
  readonly instance?: string | undefined;
  /**
   * Part of the name of an instance or of a host. Bulk changes then have `matches`. The instance
   * with exactly this ID or name also gets health events for changes that are summed with others.
   */
  readonly find?: string | undefined;
}

/** Options for `Diagnosis.subscribers`. */
export interface SubscribersOptions extends MemberCallOptions {
  /** Service whose clients to list. Default: all services. */
  readonly service?: string | undefined;
  /** Maximum number of clients to return. Default and maximum: 1000. */
  readonly limit?: number | undefined;
}

/** The clients that watch services through one member. */
export interface MemberSubscribers {
  readonly member: string;
  /** The clients, with stale and lagging ones first. */
  readonly subscribers: readonly Subscriber[];
  /** Client counts by state, including clients omitted because of `limit`. */
  readonly counts: Readonly<Record<SubscriberState, number>>;
}

/** The slowest recent requests handled by one member. */
export type MemberSlowRequests = SlowRequestsResponse;

/** Options for `Diagnosis.largestNodes`. */
export interface LargestNodesOptions extends MemberCallOptions {
  /**
   * Number of nodes to return in each list (by size and by child count), at most 100. Default: 10.
   */
  readonly count?: number | undefined;
}

/** The largest nodes of the tree. */
export type LargestNodes = LargestNodesResponse;

/** Diagnostic queries for a single member: the connected one, or the one at `options.endpoint`. */
export interface Diagnosis {
  /**
   * Returns recent cluster events, such as leader changes and bulk registrations or
   * deregistrations.
   */
  events(options?: EventsOptions): Promise<MemberEvents>;
  /** Lists the client connections that watch services, and whether each is up to date. */
  subscribers(options?: SubscribersOptions): Promise<MemberSubscribers>;
  /** Returns the member's slowest requests of the last hour. */
  slowRequests(options?: SlowRequestsOptions): Promise<MemberSlowRequests>;
  /**
   * Returns the nodes with the most data and the most children. The member scans the entire tree,
   * which takes about one second per million nodes.
   */
  largestNodes(options?: LargestNodesOptions): Promise<LargestNodes>;
  /**
   * Checks the member's process, host and connectivity to other members. Writes a little data to
   * its disk and takes up to two seconds.
   */
  diagnose(options?: MemberCallOptions): Promise<MemberDiagnostics>;
}
