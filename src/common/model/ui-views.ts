/**
 * View models of the web UI. A member builds each complete view and the browser renders it. The
 * member resends a view when it changes, so the browser keeps no state except the current route.
 * Times are Unix milliseconds and latencies are milliseconds.
 */

import type { CallTrend } from './call-stats.js';
import type { HealthCheck } from './health-check.js';
import type { Host, HostState } from './hosts.js';
import type { DisplayState, Instance } from './instance.js';
import type { Override } from './node.js';
import type { PrimaryStatus } from './primary.js';
import type { ImportState } from './regions.js';
import type { ReleaseView } from './release.js';
import type { ServiceHealth } from './service-health.js';
import type { ServiceSettings } from './settings.js';
import type { SubscriberProtocol } from './subscribers.js';
import type { FoundQueues, QueueDetails, QueueListing, QueuePanel } from './ui-queue-views.js';
import type { SplitView } from './ui-split-view.js';

/** Metadata sent with every view: the member that serves it and the viewer's permissions. */
export interface ViewMetadata {
  /** The configured cluster name, or "rollcall" if none was set. */
  readonly cluster: string;
  /** The cluster ID. It is the same on all members and never changes. */
  readonly clusterId: string;
  readonly namespace: string;
  /** The name of the member that serves this web UI view. */
  readonly member: string;
  /** The Rollcall version of that member. */
  readonly version: string;
  /** The names and web UI URLs of the other members. */
  readonly others: readonly { readonly name: string; readonly url: string }[];
  /** When the view was built, by the member's clock. */
  readonly time: number;
  readonly revision: number;
  /** When the member lost its leader, or 0 if it has one. */
  readonly leaderlessSince: number;
  /**
   * The viewer's identity, such as "token:ann". Empty if the viewer did not have to authenticate.
   */
  readonly actor: string;
  /** The viewer's roles in the namespace. Empty unless access control is enforced. */
  readonly roles: readonly string[];
  /** A hash of the viewer's grants. When it changes, cached views may show too much. */
  readonly grantsHash: string;
  /** The viewer's permissions on the resources in this view. */
  readonly may: {
    /** Whether the viewer may drain and deregister instances and revoke sessions. */
    readonly operate: boolean;
    readonly write: boolean;
    /**
     * Whether the viewer may read node values. Without access rules, values are displayed only to
     * viewers on the member's own machine.
     */
    readonly readValues: boolean;
  };
  /** Set if the viewer lacks `read *`, so that lists may omit services. */
  readonly hidesServices?: true;
  /**
   * True if access control is off, so that any client that reaches the cluster can change
   * everything.
   */
  readonly isOpen: boolean;
}

interface WithViewMetadata {
  readonly frame: ViewMetadata;
}

/** The position of a page in its list. */
export interface PagePosition {
  /** The number of rows before this page. */
  readonly from: number;
  /** The number of rows on all pages. */
  readonly matching: number;
}

/** Up to 200 rows of a list. */
export interface ListPage<Row> extends PagePosition {
  readonly rows: readonly Row[];
}

export interface HealthIssue {
  /** The severity. `broken`: users are affected now. `risk`: the next failure will affect them. */
  readonly level: 'broken' | 'risk';
  /** An uppercase badge label, such as SHORT, NO LEADER, LOST, SUSPECT, FAILING, SLOW or RISK. */
  readonly label: string;
  /** A description of the issue, such as "web has 9 of 12 instances UP". */
  readonly text: string;
  readonly since: number;
  /** The UI route that shows the cause of the issue, such as "services/web?tab=departures". */
  readonly cause: string;
  /** The label of the link to the cause. */
  readonly causeText: string;
}

export interface InstanceStateCounts {
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  readonly suspect: number;
  readonly missing: number;
}

/**
 * Call statistics for the last one to two minutes, aggregated from callers' reports to all members.
 */
export interface CallStatsSummary {
  readonly perSecond: number;
  readonly requests: number;
  readonly failures: number;
  /** The fraction of requests that failed, from 0 to 1. */
  readonly failedShare: number;
  /** The latencies are undefined if all calls come from xDS load reports. */
  readonly medianMs: number | undefined;
  readonly p99Ms: number | undefined;
  readonly maxMs: number | undefined;
  /**
   * The number of reporting callers. For the total of all services, the highest count of any one
   * service.
   */
  readonly callers: number;
}

/** One row of the event list. */
export interface EventRow {
  /** A stable key for rendering lists. */
  readonly id: string;
  readonly time: number;
  /**
   * The label of the event's kind. Instance events: joined, lost, left, replaced,
   * suspect. Member events: leader, start, warning, error. Operator actions: drain, undrain,
   * deregister, revoke, settings, change (of a value), delete, access and others.
   */
  readonly kind: string;
  /** A summary of the event, such as "3 instances: host host7; disconnected; web". */
  readonly text: string;
  /** The actor of an operator action. Empty for automatic events. */
  readonly actor: string;
  /** The reason that the operator gave. Empty for automatic events. */
  readonly reason: string;
  /** The UI route with more details. Empty if there is none. */
  readonly route: string;
  /** Set if a health check passes again, or maintenance has ended. */
  readonly isRecovery?: true;
}

export interface OverviewView extends WithViewMetadata {
  /** The health issues, most severe first. Of the unhealthy services, only the worst 50 have one. */
  readonly issues: readonly HealthIssue[];
  readonly totalIssues: number;
  readonly unhealthyServices: number;
  readonly services: number;
  readonly counts: InstanceStateCounts;
  /** Call statistics across all services. Undefined if no caller reports any. */
  readonly calls?: CallStatsSummary;
  /** Up to three services with failed calls, those with the most first. They may be healthy. */
  readonly mostFailures: readonly { readonly name: string; readonly failedShare: number }[];
  /**
   * Members that did not return call statistics. The calls reported to them are missing from the
   * totals.
   */
  readonly callsUnreachableMembers: readonly string[];
  /**
   * A sentence that states the cluster's failure tolerance. Empty if the viewer is not permitted to
   * see it.
   */
  readonly failureTolerance: string;
  /** Up to 50 events of the last 15 minutes, newest first. */
  readonly events: readonly EventRow[];
  readonly totalEvents: number;
  /**
   * A sentence that says what is hidden from the viewer and which role can see it. Empty if nothing
   * is hidden.
   */
  readonly accessNotice: string;
}

export interface ServiceRow extends InstanceStateCounts, ServiceHealth {
  readonly name: string;
  readonly instances: number;
  /** The expected number of UP instances, or 0 if none is configured. */
  readonly expected: number;
  /** When the instance counts last changed, or 0 if the service never had an instance. */
  readonly since: number;
  readonly calls?: CallStatsSummary;
  /** The calls in each of the last 30 complete minutes. Only the service list has it. */
  readonly trend?: Omit<CallTrend, 'name'>;
  /** The reason for the service's health status, as text. Empty if there is nothing to report. */
  readonly reasonText: string;
  /** A summary of the traffic split, such as "split: version=8 at 5 %". Only in the service list. */
  readonly split?: string;
}

/**
 * The service list view. Query parameters: `find`, `problems=true`, `state` (a key of
 * `InstanceStateCounts`), `order` (problems, name, calls, failed) and `from`.
 */
export interface ServicesView extends WithViewMetadata, ListPage<ServiceRow> {
  /** The total number of services. */
  readonly all: number;
  /** Similar service names to suggest when nothing matches. */
  readonly closest: readonly string[];
  /** Set if the trends are incomplete. */
  readonly gap?: StatsGap;
}

/** The period for which some members have no call statistics, usually because they restarted. */
export interface StatsGap {
  readonly members: readonly string[];
  readonly until: number;
}

/** The values of one minute. A value is absent if it is unknown. */
export interface GraphPoint {
  /** The start of the minute. */
  readonly time: number;
  readonly perSecond?: number;
  readonly failedShare?: number;
  readonly medianMs?: number;
  readonly p99Ms?: number;
  /** The number of registered instances at the end of the minute. */
  readonly instances?: number;
  /** The number of UP instances at the end of the minute, and the lowest within it. */
  readonly up?: number;
  readonly fewestUp?: number;
}

export interface ServiceGraphs {
  /** One point for each minute of the last hour, oldest first. The last is the current minute. */
  readonly points: readonly GraphPoint[];
  /**
   * Up to 200 events of the service, newest first. Besides the kinds of the event list, there are
   * deploy, rollout, config and failing.
   */
  readonly markers: readonly EventRow[];
  /** Set if markers before this time, in Unix milliseconds, may be missing. */
  readonly markersSince?: number;
  readonly gap?: StatsGap;
}

export interface InstanceRow
  extends Pick<Instance, 'id' | 'state' | 'address' | 'port' | 'url' | 'zone' | 'weight' | 'tags'> {
  readonly host: string;
  readonly isSuspect: boolean;
  /** Set if its session has timed out, so that its server does not learn of a deregistration. */
  readonly hasTimedOut?: true;
  readonly version: string;
  readonly joined: number;
  readonly incarnation: number;
  /** The name of its `InstanceGroup`. Empty unless the query has `group`. */
  readonly group: string;
  /** The owning session's id, or 0 for a static instance. */
  readonly session: number;
  /** The operator override in force, if any. */
  readonly override?: Override;
  /** The cluster's decision about the instance's claim to the primary role, if it has one. */
  readonly primary?: PrimaryStatus;
  /** Sentences that say whether it receives traffic, and what changes that. */
  readonly traffic: readonly string[];
  /** Describes the most severe failing check or maintenance mode, or that nothing checks it. */
  readonly health?: string;
  /** Maintenance mode and all failing checks, each with the start of its output. */
  readonly failures?: readonly string[];
  readonly calls?: CallStatsSummary;
}

/** The claims to the primary role of a service, on whichever page their instances are. */
export interface PrimarySummary {
  /** The ID of the primary. Absent if no registered instance has the role. */
  readonly current?: string;
  /** Whether callers are sent to the primary. */
  readonly isServed: boolean;
  /** The first few other instances with the tag, and the number of all. */
  readonly otherIds: readonly string[];
  readonly totalOthers: number;
}

/** The instances of a service that share a zone, version or host, on whichever page they are. */
export interface InstanceGroup extends PagePosition {
  /** Empty for the instances that lack the property. */
  readonly name: string;
  /** These two counts ignore the filters. */
  readonly instances: number;
  readonly up: number;
  /** The instances that match the filters and have no override. Empty if `isFilterInexact`. */
  readonly drainableIds: readonly string[];
  /** The same for those that have a drain of their own. */
  readonly drainedIds: readonly string[];
}

/** The drain or block of an instance ID, which need not be registered. */
export interface OverrideRow {
  readonly id: string;
  readonly override: Override;
}

export interface DepartedInstanceRow {
  readonly id: string;
  readonly address: string;
  readonly port: number;
  readonly time: number;
  /** Why the instance was deregistered, such as `disconnected`, `expired` or `closed`. */
  readonly reason: string;
  /** A sentence that explains why the instance was deregistered, with a hint on what to do. */
  readonly text: string;
  readonly actor: string;
  /** True if the instance timed out or disconnected, and false if it was stopped on purpose. */
  readonly isLoss: boolean;
  /** Whether its ID is in the instance list again. The cluster itself lists a suspect. */
  readonly presence: 'absent' | 'suspect' | 'registered';
}

/** The other end of a service's calls: a service, an agent, or a client of no known service. */
export interface DependencyRow {
  readonly name: string;
  /** The page of the service or of the agent's host. Empty if there is none. */
  readonly route: string;
  readonly perSecond: number;
  readonly failedShare: number;
}

export interface SubscriberRow {
  readonly name: string;
  readonly protocol: SubscriberProtocol;
  readonly userAgent: string;
  readonly address: string;
  /** True if the client's view of the service is out of date. */
  readonly isBehind: boolean;
  /** Why an xDS client rejected an update. Empty if it rejected none. */
  readonly rejection: string;
  /** The services that the client belongs to. Empty unless the query has `links=true`. */
  readonly services: readonly string[];
  /** The host, if the client is an agent. Otherwise empty. */
  readonly host: string;
}

/**
 * The detail view of one service. Query parameters: `find`, `state`, `tag`, `zone`, `group`, `from`,
 * `open` (an instance ID), `links=true` and `names=true`.
 */
export interface ServicePageView extends WithViewMetadata, PagePosition {
  readonly regions?: RegionsPanel;
  readonly service: ServiceRow;
  /** Present if the query has `graphs=true`. */
  readonly graphs?: ServiceGraphs;
  /** Up to 200 instances, sorted by group, then unhealthy ones first, then by ID. */
  readonly instances: readonly InstanceRow[];
  /** The instance that `open` names, if it is registered but not among `instances`. */
  readonly opened?: InstanceRow;
  /** With `group`: the groups of the listed instances, and all others unless there are many. */
  readonly groups?: readonly InstanceGroup[];
  /** With `names=true`: the matching instances of all pages. */
  readonly names?: readonly Pick<Instance, 'id' | 'url'>[];
  /** With `names=true`: all drains of the service's instance IDs, without those of hosts. */
  readonly drains?: readonly OverrideRow[];
  /** The drained IDs that match the filters. Without a filter, also those that are not registered. */
  readonly drainedIds?: readonly string[];
  /** Set if a word of `find` matches only parts of values, so that it selects no targets. */
  readonly isFilterInexact?: true;
  /** The first 200 blocked IDs, and the number of all. */
  readonly blocks: readonly OverrideRow[];
  readonly totalBlocks: number;
  /** Present if an instance has the primary tag. */
  readonly primary?: PrimarySummary;
  /** Whether the matching unserved suspects and copies receive traffic, from `othersFrom` on. */
  readonly otherTraffic?: ListPage<string>;
  /** The instances that departed in the last 15 minutes, newest first, each listed once. */
  readonly departures: readonly DepartedInstanceRow[];
  /** Up to 200 clients that watch the service, most out of date first. */
  readonly subscribers: readonly SubscriberRow[];
  /** Set if the service has more subscribers than are listed. */
  readonly hasMoreSubscribers?: boolean;
  /** The reported calls to and from the service. Present only if the query has `links=true`. */
  readonly dependencies?: {
    readonly inbound: readonly DependencyRow[];
    readonly outbound: readonly DependencyRow[];
    readonly isTruncated: boolean;
  };
  /** Members that did not return call statistics. */
  readonly callsUnreachableMembers: readonly string[];
  /** Members that did not return their list of subscribers. */
  readonly unreachableMembers: readonly string[];
  /** A sentence that says why the callers are hidden from the viewer. Empty if they are visible. */
  readonly accessNotice: string;
  /** The service's settings, and the revision on which a change to them is conditional. */
  readonly settings: ServiceSettings & { readonly revision: number };
  /** The service's release state, and the version on which a change to it is conditional. */
  readonly release: ReleaseView;
  /** The traffic split and its rollout, if the service has one. */
  readonly split?: SplitView;
}

export interface HostRow extends Omit<Host, 'instances'> {
  readonly state: HostState;
  readonly instances: number;
  readonly up: number;
  /** The first few of its services. */
  readonly services: readonly string[];
  readonly totalServices: number;
  /** A short description of one failing check or of maintenance mode. Empty if there is none. */
  readonly failure: string;
}

/**
 * The host list, unhealthy hosts first. Query parameters: `find` (a host, address or service) and
 * `from`.
 */
export interface HostsView extends WithViewMetadata, ListPage<HostRow> {
  readonly all: number;
}

export interface HostInstanceRow
  extends Pick<Instance, 'service' | 'id' | 'address' | 'port'>,
    Pick<InstanceRow, 'override'> {
  readonly state: DisplayState;
  readonly checks: readonly Pick<HealthCheck, 'id' | 'status' | 'output'>[];
  /** A description of maintenance mode. Empty if the instance is not in it. */
  readonly maintenance: string;
}

/** The view of one host. Query parameters: `name` and `from`. */
export interface HostView extends WithViewMetadata, PagePosition {
  readonly host: HostRow;
  /** Up to 200 instances, unhealthy ones first. */
  readonly instances: readonly HostInstanceRow[];
  /** The services whose callers are sent to a primary on this host. */
  readonly primaryServices: readonly string[];
}

export interface ValueVersion {
  /** The revision that wrote this value. A restore identifies the value by it. */
  readonly revision: number;
  readonly version: number;
  readonly time: number;
  readonly actor: string;
  readonly reason: string;
  readonly bytes: number;
  /** Set if the node was deleted while it had this value. */
  readonly deletion?: { readonly time: number; readonly actor: string; readonly reason: string };
}

/** What the deletion of a node or a subtree would cost. */
export interface DeleteImpact {
  /** The number of nodes whose value is not empty. */
  readonly values: number;
  /** Why the value history would not keep all of these values. Absent if it would. */
  readonly lossReason?: string;
  readonly ephemeralNodes: number;
  /** The first locks, permits and keys that running programs would lose, each as a clause. */
  readonly heldLocks: readonly string[];
}

/** A deleted node whose last value can be restored. */
export interface DeletedNodeRow extends Pick<ValueVersion, 'revision' | 'bytes'> {
  readonly path: string;
  readonly deletion: { readonly revision: number; readonly time: number; readonly actor: string };
}

/** What a recursive delete would remove. */
export interface SubtreeSummary extends DeleteImpact {
  /** The number of nodes, including the topmost. */
  readonly nodes: number;
  readonly children: number;
  /** The names of the first ten children. */
  readonly firstNames: readonly string[];
  /** The revision of the last change in the subtree, on which a delete is conditional. */
  readonly revision: number;
}

/**
 * The tree browser view. Query parameters: `path`; `find`, a substring of a name or of a value
 * below `path`; `after`, the `next` of the previous page; `subtree=true`; and `deleted`, the
 * revision of a deletion.
 */
export interface TreeView extends WithViewMetadata {
  /** The lock, semaphore, election or group to which the node belongs. */
  readonly queue?: QueuePanel | undefined;
  readonly path: string;
  /** Whether the viewer may read the node's value, or could if it existed. */
  readonly mayRead: boolean;
  /**
   * The node's current value. Undefined if the node does not exist or is hidden from the viewer.
   */
  readonly value?: ValueVersion &
    DeleteImpact & {
      readonly kind: string;
      /**
       * The value as text. Undefined if it is binary, not readable by the viewer, or larger than 64
       * KiB. The API returns the raw bytes.
       */
      readonly text?: string;
      /** The number of all children, whichever are listed. */
      readonly children: number;
      readonly mayWrite: boolean;
    };
  /** The value history, newest first. It begins with the current value, if the node exists. */
  readonly history: readonly ValueVersion[];
  /** Up to 200 children, or the matches in the subtree if `find` is set. */
  readonly children: readonly {
    readonly path: string;
    readonly children: number;
    readonly bytes: number;
  }[];
  /** The cursor of the next page. Absent on the last. */
  readonly next?: string;
  /** The paths below `path` that the viewer's roles may read, if they may not read `path`. */
  readonly grantedPaths: readonly string[];
  /** Present if the query has `subtree=true`. */
  readonly subtree?: SubtreeSummary;
  /** Up to 200 nodes of the query's deletion, or else those in the subtree of an absent node. */
  readonly deleted?: { readonly nodes: readonly DeletedNodeRow[]; readonly hasMore: boolean };
}

/**
 * The event list view, with up to 200 events per page. Query parameters: `kind` (audit, instances,
 * members), `find`, and the `before` (time) and `after` (ID) of the previous page's last event.
 */
export interface EventsView extends WithViewMetadata {
  readonly events: readonly EventRow[];
  /** Members that did not respond. */
  readonly unreachableMembers: readonly string[];
  /** The time since which all responding members have a complete record of events. */
  readonly since: number;
  readonly hasMore: boolean;
  /** A sentence that says which events are hidden from the viewer. Empty if none are. */
  readonly accessNotice: string;
}

export interface MemberRow {
  readonly name: string;
  readonly address: string;
  /** The member's role as display text, such as "leader" or "follows r1". */
  readonly role: string;
  readonly isHealthy: boolean;
  /** True if the member is unreachable, so that an operator should check its machine. */
  readonly isAbsent: boolean;
  /** Set if the member has been absent so briefly that an operator should only wait. */
  readonly mayBeRestarting?: true;
  /** Set if the member's last report may predate an election, so that it proves no fault. */
  readonly isUnconfirmed?: true;
  readonly issue: string;
  readonly version: string;
  /** The number of changes that the member has not applied yet. Undefined if unknown. */
  readonly behind?: number;
}

export interface ClusterView extends WithViewMetadata {
  readonly regions?: RegionsPanel;
  readonly members: readonly MemberRow[];
  readonly failureTolerance: string;
  /** Which tokens expire soon, and what to do. Absent if the viewer may see none. */
  readonly tokenWarning?: string;
  /** Up to 200 sessions of the namespace, oldest first, from the query parameter `after` on. */
  readonly sessions: readonly {
    readonly id: number;
    /** The session id as the CLI formats it, such as 0x14c. */
    readonly name: string;
    /** The label that the session's client supplied. */
    readonly label: string;
    /** The member that the session is attached to. */
    readonly member: string;
    readonly nodes: number;
    readonly opened: number;
    /** True if the client closed its connection, so that the session expires soon. */
    readonly isDetached: boolean;
  }[];
  readonly hasMoreSessions: boolean;
  /**
   * A sentence that says why the sessions are hidden from the viewer. Empty if they are visible.
   */
  readonly accessNotice: string;
  /** The counts of all namespaces. Present only in the default namespace. */
  readonly totals?: { readonly sessions: number; readonly nodes: number; readonly watches: number };
}

/** The lists of the search page that it pages itself. */
export type SearchList = 'services' | 'hosts' | 'instances' | 'departures';

export interface FoundInstanceRow extends Pick<Instance, 'service' | 'id' | 'address' | 'port'> {
  readonly state: DisplayState;
  readonly host: string;
}

/**
 * Global search results: the first 20 of each list, exact matches first. Query parameters: `text`,
 * and `list` and `from` for a full page of one `SearchList`.
 */
export interface SearchView extends WithViewMetadata {
  readonly services: ListPage<ServiceRow>;
  readonly hosts: ListPage<HostRow>;
  readonly instances: ListPage<FoundInstanceRow>;
  /** Matching instances that departed and have not registered again. */
  readonly departures: ListPage<DepartedInstanceRow & { readonly service: string }>;
  readonly locks: FoundQueues;
  /** The paths of matching nodes. */
  readonly values: readonly string[];
  readonly hasMoreValues: boolean;
  readonly events: readonly EventRow[];
  readonly hasMoreEvents: boolean;
}

/** Maps each view name, as used in GET ui/views/NAME, to its view model. */
export interface Views {
  readonly overview: OverviewView;
  readonly services: ServicesView;
  readonly service: ServicePageView;
  readonly hosts: HostsView;
  readonly host: HostView;
  readonly locks: QueueListing & WithViewMetadata;
  readonly lock: QueueDetails & WithViewMetadata;
  readonly tree: TreeView;
  readonly events: EventsView;
  readonly cluster: ClusterView;
  readonly find: SearchView;
  /** The documents are part of the build, so their page needs only the metadata. */
  readonly docs: WithViewMetadata;
}

/** The links of a namespace, or those that import one service. */
export interface RegionsPanel {
  readonly summary: string;
  readonly links: readonly {
    readonly region: string;
    readonly state: ImportState;
    readonly copies: number;
    /** The services whose calls go to the region. */
    readonly failedOver: readonly string[];
    readonly issues: readonly string[];
  }[];
}
