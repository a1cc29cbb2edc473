/**
 * Types of the read queries against the state and of their results. `clients/read-scheduler.ts` decides when
 * a read runs.
 */

import type { InstanceExplanation } from '../../common/catalog/routing.js';
import type {
  AccessMode,
  AuthorizationResult,
  NamedRule,
  Verb,
} from '../../common/model/access.js';
import type {
  DeletedNode,
  Departure,
  DisplayedAuditEntry,
  NodeVersion,
} from '../../common/model/audit-records.js';
import type { ManagedChange, Register } from '../../common/model/command.js';
import type { RejectedOutcome } from '../../common/model/command-outcome.js';
import type { DrainPreview, DrainTarget } from '../../common/model/hosts.js';
import type { Revision, SessionId } from '../../common/model/id-types.js';
import type { InstanceFilter, RememberedSuspect } from '../../common/model/instance.js';
import type { ManagedFilter } from '../../common/model/instance-extension.js';
import type { LockRefusal, LockSession, LockSessionFilter } from '../../common/model/key-locks.js';
import type {
  AclEntry,
  CreationOrder,
  InstanceOverride,
  NameList,
  NodeStat,
  QuotaUsage,
  TreeNode,
} from '../../common/model/node.js';
import type { QueuePage, QueuesRequest } from '../../common/model/queues.js';
import type { Regions } from '../../common/model/regions.js';
import type { ServiceNode } from '../../common/model/release.js';
import type { RolloutSummary } from '../../common/model/rollout.js';
import type { ServiceHealth } from '../../common/model/service-health.js';
import type { SessionInfo, TtlSession } from '../../common/model/session.js';
import type { VersionSummary } from '../../common/model/split.js';
import type { HostsPage, HostsQuery } from '../state/hosts/host-listing.js';
import type { ManagedPreview } from '../state/managed-preview.js';
import type { RuleChange, RulePreview } from '../state/rbac/rule-preview.js';
import type { RegistrationPreview } from '../state/state-machine.js';
import type { NamespaceView } from '../state/state-queries.js';

interface PathQuery<Type> {
  readonly type: Type;
  readonly path: string;
}

interface ServiceQuery<Type> {
  readonly type: Type;
  readonly service: string;
}

/** Pagination parameters: at most `limit` items, starting after the cursor `after`. */
interface PageParams<After = string> {
  readonly after: After;
  readonly limit: number;
}

interface RoutingParams {
  /**
   * If set, the result also includes the effective load balancing weights of the instances that
   * match the filter.
   */
  readonly effective?: { readonly filter: InstanceFilter | undefined };
}

/** A node and all its descendants, parents first. `after` is a path. */
type SubtreeQuery = PathQuery<'subtree'> & PageParams & { readonly withData: boolean };

export type NodeQuery = PathQuery<'get'> | SubtreeQuery;

export type Query =
  | PointRead
  | (PathQuery<'list'> & PageParams & { readonly withData: boolean })
  | SubtreeQuery
  /** The number of descendants of a node. */
  | PathQuery<'count'>
  /** The ephemeral nodes of the client's session whose paths start with `prefix`. */
  | { readonly type: 'owned'; readonly prefix: string }
  /**
   * Up to POINT_READS_MAX point reads at one revision, each authorized and executed independently.
   */
  | { readonly type: 'batch'; readonly queries: readonly PointRead[] }
  | PathQuery<'acl'>
  /** The current and previous values of a node. */
  | PathQuery<'history'>
  /** The deleted nodes of a subtree that can be restored. A `deleteRevision` of 0 selects all. */
  | (PathQuery<'deletedNodes'> & PageParams & { readonly deleteRevision: Revision })
  | { readonly type: 'quotas' }
  /** All namespaces. Allowed only in the default namespace. */
  | { readonly type: 'namespaces' }
  /** A service's instances in registration order, starting after the cursor. */
  | (ServiceQuery<'instances'> & PageParams<CreationOrder | undefined> & RoutingParams)
  | (PageParams & { readonly type: 'services' })
  | ServiceQuery<'service'>
  /**
   * A query for the operator overrides (drains and blocks) of a service, or of all services if
   * `service` is empty. The page cursor `after` has the form "service/id".
   */
  | (ServiceQuery<'overrides'> & PageParams)
  /** A query for a service's suspects, sorted by ID. The cursor `after` is an instance ID. */
  | (ServiceQuery<'suspects'> & PageParams)
  /** A query for whether instances receive traffic: those with `ids`, or else a page sorted by ID. */
  | (ServiceQuery<'traffic'> & PageParams & { readonly ids?: readonly string[] })
  /**
   * A query for the deregistration records of an instance, or of all instances of the service if
   * `id` is empty.
   */
  | (ServiceQuery<'departures'> & { readonly id: string })
  /**
   * A query for the TTL-based registration of the instance with this ID. For internal use: the
   * result is never returned to a client.
   */
  | (ServiceQuery<'ttlClaim'> & { readonly id: string })
  /**
   * A search for deregistered instances, in all services, whose ID or address contains `find`.
   * Results are newest first.
   */
  | { readonly type: 'findDepartures'; readonly find: string }
  | (PageParams<SessionId> & { readonly type: 'sessions' })
  /** One session and the paths of its nodes. */
  | (PageParams & { readonly type: 'session'; readonly session: SessionId })
  /** The audit log, newest first. A `before` of 0 starts at the newest entry. */
  | {
      readonly type: 'audit';
      readonly before: Revision;
      readonly limit: number;
      /** If true, also includes the changes to nodes whose previous values are retained. */
      readonly withValues: boolean;
    }
  /** A read whose nodes are `KeyNode`s. */
  | { readonly type: 'keys'; readonly query: NodeQuery }
  /** Without a filter, the result has only the index. */
  | { readonly type: 'lockSessions'; readonly filter: LockSessionFilter | undefined }
  /** A page of locks, semaphores, elections and groups. */
  | (QueuesRequest & { readonly type: 'queues' })
  /** A dry run of acquiring a key. `time` is in milliseconds since the Unix epoch. */
  | (PathQuery<'previewLock'> & { readonly uuid: string; readonly time: number })
  /** All access rules. */
  | { readonly type: 'rules' }
  /** A dry run of a registration. `time` is in milliseconds since the Unix epoch. */
  | { readonly type: 'previewRegister'; readonly body: Register; readonly time: number }
  /**
   * A page of the nodes of managed instances, in path order. `after` is a path. For internal use:
   * it includes services that the client may register but not read.
   */
  | { readonly type: 'managed'; readonly filter: ManagedFilter; readonly after: string }
  | (HostsQuery & { readonly type: 'hosts' })
  /** A dry run of the drain of a host or of instances. */
  | (DrainTarget & { readonly type: 'previewDrain' })
  /** The links of the client's namespace. The response repeats `time`. */
  | { readonly type: 'regions' }
  /** Whether a host is in maintenance mode. */
  | { readonly type: 'hostMaintenance'; readonly host: string }
  /** A dry run of a command for a managed instance. For internal use. */
  | { readonly type: 'previewManaged'; readonly body: ManagedChange; readonly time: number }
  /** The instances that a change to the access rules would deregister. */
  | { readonly type: 'preview'; readonly change: RuleChange }
  /**
   * Whether the given identities may perform an action, and which rule decides. With no identities,
   * checks the client itself.
   */
  | (PathQuery<'explain'> & { readonly identities: readonly string[]; readonly verb: Verb });

/** A read of a single path, cheap enough to be batched. */
export type PointRead =
  | PathQuery<'get'>
  /**
   * Only the node's stat. READ on the node or its parent is enough, because listing the parent also
   * reveals it.
   */
  | PathQuery<'stat'>
  /** The names of all children, at one revision. */
  | PathQuery<'names'>;

/** Mixin for paginated results. `more` is true if there are further pages. */
type PagedResult = { readonly more: boolean };

export type QueryResult =
  /** `isOmitted` is true for an instance that this client's lists of names omit. */
  | { readonly type: 'node'; readonly node: TreeNode | undefined; readonly isOmitted?: true }
  /** `stat` is undefined if the node does not exist. */
  | { readonly type: 'stat'; readonly stat: NodeStat | undefined; readonly isOmitted?: true }
  | {
      readonly type: 'nodes';
      /** Undefined if the parent does not exist. */
      readonly nodes: readonly TreeNode[] | undefined;
      readonly more: boolean;
      /**
       * Effective load balancing weight by instance ID, for the whole service. Present only if
       * routing rules can alter the instance list.
       */
      readonly weights?: ReadonlyMap<string, number>;
    }
  | {
      readonly type: 'names';
      /** The parent's stat, or undefined if it does not exist. */
      readonly stat: NodeStat | undefined;
      readonly names: NameList;
      readonly isOmitted?: true;
      /** Set if `names` omits instances because they receive no traffic. It includes them. */
      readonly allNames?: NameList;
    }
  | {
      readonly type: 'count';
      /** Undefined if the node does not exist. Descendants of unreadable nodes are not counted. */
      readonly count: number | undefined;
      /** True if there are too many nodes to count at once. `count` is 0 then. */
      readonly isTooLarge: boolean;
    }
  /** The session's ephemeral paths, in no particular order. */
  | { readonly type: 'owned'; readonly paths: readonly string[]; readonly isTooLarge: boolean }
  | {
      readonly type: 'batch';
      readonly results: readonly QueryResult[];
      /** True if the results exceed WHOLE_ANSWER_BYTES_MAX. They are omitted then. */
      readonly isTooLarge: boolean;
    }
  | {
      readonly type: 'services';
      readonly services: readonly {
        readonly name: string;
        readonly instances: number;
        /** The number of instances expected to be UP, or 0 if it is not set. */
        readonly expected: number;
        readonly counts: StateCounts;
        readonly health: ServiceHealth;
        readonly rollout?: RolloutSummary;
        readonly versions?: VersionSummary | undefined;
      }[];
      readonly more: boolean;
    }
  | {
      readonly type: 'acl';
      /** Undefined if the node does not exist. */
      readonly found: { readonly acl: readonly AclEntry[]; readonly stat: NodeStat } | undefined;
    }
  /** The node's values, newest first. */
  | { readonly type: 'history'; readonly values: readonly NodeVersion[] }
  | (PagedResult & { readonly type: 'deletedNodes'; readonly nodes: readonly DeletedNode[] })
  | { readonly type: 'quotas'; readonly quotas: readonly QuotaUsage[] }
  | { readonly type: 'namespaces'; readonly namespaces: readonly NamespaceView[] }
  | { readonly type: 'service'; readonly service: ServiceQueryResult }
  | (PagedResult & { readonly type: 'overrides'; readonly overrides: readonly InstanceOverride[] })
  | (PagedResult & { readonly type: 'suspects'; readonly suspects: readonly RememberedSuspect[] })
  | {
      readonly type: 'traffic';
      readonly instances: InstanceExplanation[];
      readonly nextAfter: string;
    }
  /**
   * Result of a TTL registration lookup. `claim` is undefined if the instance ID is not registered,
   * or is registered without a TTL.
   */
  | { readonly type: 'ttlClaim'; readonly claim: TtlClaim | undefined }
  /** The matching departures, oldest first. */
  | { readonly type: 'departures'; readonly departures: readonly Departure[] }
  | (PagedResult & { readonly type: 'sessions'; readonly sessions: readonly SessionInfo[] })
  | {
      readonly type: 'session';
      /** Undefined if the session does not exist. */
      readonly session: SessionInfo | undefined;
      readonly paths: readonly string[];
      readonly more: boolean;
    }
  /** Audit log entries, newest first. */
  | {
      readonly type: 'audit';
      readonly entries: readonly DisplayedAuditEntry[];
      readonly more: boolean;
    }
  /** No lock session has been opened or has ended after the revision `index`. */
  | {
      readonly type: 'lockSessions';
      readonly sessions: readonly LockSession[];
      readonly index: number;
    }
  | (QueuePage & { readonly type: 'queues' })
  | { readonly type: 'lockPreview'; readonly refusal: LockRefusal | undefined }
  | { readonly type: 'rules'; readonly rules: readonly NamedRule[] }
  | { readonly type: 'registration'; readonly preview: RejectedOutcome | RegistrationPreview }
  | { readonly type: 'managedPreview'; readonly preview: ManagedPreview }
  | (HostsPage & { readonly type: 'hosts' })
  | { readonly type: 'drainPreview'; readonly preview: DrainPreview | RejectedOutcome }
  /** `reason` is undefined if the host is not in maintenance mode. */
  | { readonly type: 'hostMaintenance'; readonly reason: string | undefined }
  | ({ readonly type: 'regions' } & Omit<Regions, 'clusterId'>)
  | ({ readonly type: 'losses' } & RulePreview)
  | {
      readonly type: 'verdict';
      /** The identities that the decision applies to. */
      readonly identities: readonly string[];
      readonly verdict: AuthorizationResult;
      readonly mode: AccessMode;
    }
  /** Permission denied. `subject` is the unreadable path or a description of the missing grant. */
  | { readonly type: 'denied'; readonly subject: string };

export interface TtlClaim {
  readonly node: TreeNode;
  readonly session: TtlSession;
  /**
   * Addresses under which this instance ID was registered earlier, as far as they are still
   * recorded.
   */
  readonly formerAddresses: readonly string[];
}

/** The number of a service's instances in each state. */
export interface StateCounts {
  readonly up: number;
  readonly starting: number;
  readonly draining: number;
  readonly down: number;
  /** Instances that timed out, so that it is unknown whether they are still UP. */
  readonly suspect: number;
  /**
   * When the instances that determine the service's health changed, or else any count or the
   * expected count, in Unix milliseconds.
   */
  readonly since: number;
}

export interface ServiceQueryResult {
  readonly service: string;
  readonly exists: boolean;
  readonly settings: ServiceNode;
  readonly instances: number;
  readonly counts: StateCounts;
  readonly health: ServiceHealth;
}
