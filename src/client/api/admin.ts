/**
 * Public types of the admin API: sessions, service settings, overrides, membership, quotas and the
 * audit log.
 */

import type { InstanceExplanation } from '../../common/catalog/routing.js';
import type {
  DeletedNode,
  Namespace,
  PurgeHistoryResponse,
  Quota,
  ServiceSettings,
  SessionInfo,
} from '../../common/gen/index.js';
import type { DrainPreview, Host } from '../../common/model/hosts.js';
import type { RememberedSuspect } from '../../common/model/instance.js';
import type { MemberAction } from '../../common/model/membership.js';
import type { Override } from '../../common/model/node.js';
import type { QueueFilter, QueueList } from '../../common/model/queues.js';
import type { Regions } from '../../common/model/regions.js';
import type { ReleaseView, RolloutChange, SplitChange } from '../../common/model/release.js';
import type { AuditView, DepartureView } from '../../common/rpc/response-views.js';
import type { AccessAdmin } from './access.js';
import type { Diagnosis } from './diagnosis.js';
import type { AuditInfo, CallOptions, RevisionNumber, TreeDeleteResult } from './tree.js';

export type { AuditView, DepartureView } from '../../common/rpc/response-views.js';

/** Summary of a session in the cluster, owned by any client. */
export interface SessionSummary extends Omit<SessionInfo, 'session'> {
  readonly id: number;
}

/** A session with the paths of its ephemeral nodes. */
export interface SessionDetails extends SessionSummary {
  /** Paths of the ephemeral nodes that the session owns. */
  readonly paths: readonly string[];
}

/**
 * New settings for a service. They replace the existing settings, so omitted fields are cleared.
 */
export interface ServiceSettingsInput {
  /** Name of the load-balancing policy. If empty or omitted, each client uses its own policy. */
  readonly policy?: string | undefined;
  /**
   * Protection threshold, in percent. While healthy instances make up less than this percentage of
   * healthy plus suspect (timed-out) instances, the cluster serves the suspects too. Default: 0
   * (suspects are served only as a last resort).
   */
  readonly minimumHealthy?: number | undefined;
  /** Load-balancing settings and custom fields. Custom field names must start with `x-`. */
  readonly fields?: Readonly<Record<string, string>> | undefined;
}

/** The current settings of a service. */
export type StoredSettings = ServiceSettings;

/** The settings of a service together with its release state, as its callers receive them. */
export interface ServiceSettingsView extends StoredSettings {
  readonly release: ReleaseView;
}

/** Options of `setSplit` and `changeRollout`. */
export interface ReleaseOptions extends CallOptions, AuditInfo {
  /** Confirms a change that would fail with CONFIRMATION_REQUIRED. Default: false. */
  readonly force?: boolean | undefined;
  /** Returns the result without storing it, which needs only `read`. Default: false. */
  readonly dryRun?: boolean | undefined;
  /** If set, the call fails with BAD_VERSION unless the release state has this version. */
  readonly releaseVersion?: number | undefined;
}

/** The result of `setSplit` and `changeRollout`. */
export interface ReleaseResult {
  /** The release state after the change. */
  readonly release: ReleaseView;
  /** Something that the operator should know about the result. Usually undefined. */
  readonly warning: string | undefined;
  readonly revision: RevisionNumber;
}

/** A service with its settings, its release state, and its instance and subscriber counts. */
export interface ServiceDetails {
  readonly service: string;
  readonly exists: boolean;
  readonly instances: number;
  /** The revision at which the service was read. */
  readonly revision: RevisionNumber;
  /** Milliseconds until all callers, including those that poll, know that an instance is draining. */
  readonly drainWaitMs: number;
  /**
   * The slowest reader or the setting that determines `drainWaitMs`. Empty if the wait is the minimum,
   * or if the client may not operate the service.
   */
  readonly drainWaitCause: string;
  readonly settings: StoredSettings;
  readonly release: ReleaseView;
  /** Number of clients that watch the service, summed over all members that responded. */
  readonly subscribers: number;
}

/** An operator override that drains or blocks an instance. */
export interface OverrideView extends Omit<Override, 'revision'> {
  readonly service: string;
  readonly id: string;
  readonly revision: RevisionNumber;
}

/** The quota of a subtree and its current usage. */
export type QuotaView = Quota;

/** A namespace: an isolated partition of the cluster with its own nodes, services and sessions. */
export type NamespaceView = Namespace;

/**
 * Administrative operations on the cluster, available as `client.admin`.
 *
 * @example
 * ```ts
 * await client.admin.drain('web', 'web-1', { reason: 'kernel upgrade' });
 * await client.admin.undrain('web', 'web-1');
 * ```
 */
export interface Admin {
  /** Access control: roles, role bindings, tokens and JWT issuers. */
  readonly access: AccessAdmin;
  /** Diagnostics: recent cluster events and the health of individual members. */
  readonly diagnosis: Diagnosis;

  /**
   * Lists all namespaces. Like creating and removing them, this requires a client in the default
   * namespace.
   */
  namespaces(options?: CallOptions): Promise<readonly NamespaceView[]>;
  /** Creates a namespace. Fails with NODE_EXISTS if it already exists. */
  createNamespace(name: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * Removes a namespace with its access rules and quotas. Fails with NOT_EMPTY if it has sessions,
   * or if it has nodes and `recursive` is not set.
   */
  removeNamespace(
    name: string,
    options?: CallOptions & AuditInfo & { readonly recursive?: boolean | undefined },
  ): Promise<RevisionNumber>;

  /** Iterates over all sessions, oldest first. Pages are fetched on demand. */
  sessions(options?: CallOptions): AsyncIterable<SessionSummary>;
  /** Returns the session with this ID, or undefined if it does not exist. */
  session(id: number, options?: CallOptions): Promise<SessionDetails | undefined>;
  /**
   * Ends a session and deletes its ephemeral nodes at one revision. Fails with SESSION_EXPIRED if
   * the session does not exist.
   */
  revokeSession(id: number, options?: CallOptions & AuditInfo): Promise<TreeDeleteResult>;

  /** Returns a service's settings, its release state, and its instance and subscriber counts. */
  service(service: string, options?: CallOptions): Promise<ServiceDetails>;
  /**
   * Replaces a service's settings. If `version` is given, fails with BAD_VERSION unless the current
   * settings have that version (0 if never set). It never changes a split or a rollout.
   */
  setService(
    service: string,
    settings: ServiceSettingsInput,
    options?: CallOptions & AuditInfo & { readonly version?: number | undefined },
  ): Promise<StoredSettings>;
  /**
   * Gives a version a percentage of a service's users, or ends the split. A weight for the version
   * of a rollout ends that rollout. It needs `read` and `operate` on the service.
   *
   * Fails with NO_NODE if the service does not exist, and with FAILED_PRECONDITION if the new version
   * has no healthy instance, or another split or rollout is unfinished. Without `options.force`, it
   * fails with CONFIRMATION_REQUIRED if traffic would go to idle instances, or to a version that has
   * only suspects.
   *
   * @example
   * ```ts
   * await client.admin.setSplit('web', { version: 'version=8', weight: 5 });
   * ```
   */
  setSplit(service: string, change: SplitChange, options?: ReleaseOptions): Promise<ReleaseResult>;
  /**
   * Starts, pauses, resumes, undoes or verifies a rollout, or requires rollouts. It resolves once the
   * change is stored, and the leader then runs the rollout. It needs `read` and `operate` on the
   * service. `verify` also needs `options.releaseVersion`, so that it cannot count for a later step.
   *
   * Fails with FAILED_PRECONDITION if the state of the service does not allow the action. Without
   * `options.force`, it fails with CONFIRMATION_REQUIRED if a start would give idle instances
   * traffic, or an undo finds no healthy instance of the old version.
   *
   * @example
   * ```ts
   * await client.admin.changeRollout('web', { action: 'start', version: 'version=8' });
   * await client.admin.changeRollout('web', { action: 'undo' }, { reason: 'slow pages' });
   * ```
   */
  changeRollout(
    service: string,
    change: RolloutChange,
    options?: ReleaseOptions,
  ): Promise<ReleaseResult>;

  /**
   * Marks an instance as DRAINING regardless of the state it reports, until `undrain` is called or
   * `options.until` passes. Fails with CONFIRMATION_REQUIRED if it is the last capacity of its
   * service or is already drained for longer, unless `options.force` is set.
   */
  drain(service: string, id: string, options?: DrainOptions): Promise<RevisionNumber>;
  /**
   * Deregisters an instance and blocks its ID from registering, until `undrain` is called or
   * `options.until` passes.
   */
  block(service: string, id: string, options?: OverrideOptions): Promise<RevisionNumber>;
  /** Removes an override that was set by `drain` or `block`. */
  undrain(service: string, id: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * Lists the locks, semaphores, elections and groups that the client may read, with their holders
   * and waiters. Rejects with DENIED if it may read nothing in the subtree.
   */
  queues(options?: CallOptions & QueueFilter): Promise<QueueList>;
  /** Lists hosts with the instances that the client may read, sorted by name. */
  hosts(options?: HostsOptions): Promise<readonly Host[]>;
  /**
   * Returns the host with this name or agent address, or undefined if there is none. Its instances
   * include those of other hosts at its addresses.
   */
  host(name: string, options?: CallOptions): Promise<Host | undefined>;
  /**
   * Drains the present and later instances of a host, until `undrainHost` is called or
   * `options.until` passes. It needs `operate` on the services of the present ones, and covers only
   * services that the client may operate: without an agent, only those present, if there are any.
   * It ends when an agent with a new data directory replaces the drained one.
   * Unless `options.force` is set, it fails with NO_NODE if the
   * host is unknown, and with CONFIRMATION_REQUIRED if it has the last capacity of a service or is
   * already drained for longer.
   */
  drainHost(host: string, options?: DrainOptions): Promise<RevisionNumber>;
  /** Lifts the drain of a host, if it has one. The overrides of its instances stay. */
  undrainHost(host: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * Removes the record of a host, with its drain. Fails with INVALID_ARGUMENT while its agent runs,
   * and with NO_NODE if it has neither an agent nor a drain.
   */
  removeHost(host: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /** Returns the impact of a drain, and changes nothing. For a host it fails as `drainHost` does with NO_NODE and DENIED. */
  previewDrain(
    target:
      | { readonly host: string }
      | { readonly service: string; readonly ids: readonly string[] },
    options?: CallOptions,
  ): Promise<DrainPreview>;
  /** Returns the name of the cluster's region, and the links of the client's namespace. */
  regions(options?: CallOptions): Promise<Regions>;
  /**
   * Adds or replaces the link to a region, and accepts whichever cluster has that name at its
   * endpoints. The leader connects afterwards: `regions` has the result. It needs `admin` on the cluster.
   */
  addRegion(region: string, options: AddRegionOptions): Promise<RevisionNumber>;
  /**
   * Removes a link with its copies. Fails with NO_NODE if there is none, and with INVALID_ARGUMENT
   * while the settings of a service name the region.
   */
  removeRegion(region: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * Lists a service's suspects (instances that timed out and are still tracked), sorted by ID.
   * Includes those that are not served to clients.
   */
  suspects(service: string, options?: CallOptions): Promise<readonly RememberedSuspect[]>;
  /**
   * Says whether each instance, or only `options.id`, receives traffic, and why not. The list is
   * sorted by ID, and includes copies from other regions and suspects that are not served.
   */
  explain(
    service: string,
    options?: CallOptions & { readonly id?: string | undefined },
  ): Promise<readonly InstanceExplanation[]>;
  /**
   * Removes the suspects of a service: instances that timed out or were restored from a backup, and
   * have not registered since. They may register again.
   */
  dropSuspects(
    service: string,
    options?: CallOptions & AuditInfo,
  ): Promise<{ readonly revision: RevisionNumber; readonly instances: number }>;
  /**
   * Records an instance's ID as the primary of its service, until another one gains the tag. Fails with
   * NO_NODE if the instance is not registered, and with INVALID_ARGUMENT if it does not have the tag
   * `role=primary`.
   */
  promote(service: string, id: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /**
   * Removes the primary record of a service and the precedence of gained tags, so that the health of
   * the claimants decides. Fails with NO_NODE if there is neither.
   */
  resetPrimary(service: string, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /** Lists the operator overrides of all services, or only those of `options.service`. */
  overrides(
    options?: CallOptions & { readonly service?: string | undefined },
  ): Promise<readonly OverrideView[]>;

  /**
   * Returns the records of a service's last 50 deregistrations, with their reasons, oldest first.
   */
  departures(
    service: string,
    options?: CallOptions & { readonly id?: string | undefined },
  ): Promise<readonly DepartureView[]>;
  /** Iterates over the audit log of operator actions, newest first. Pages are fetched on demand. */
  audit(options?: AuditOptions): AsyncIterable<AuditView>;

  /**
   * Adds, promotes or removes the named member, or transfers leadership to it. Resolves with a
   * description of the effect on the quorum. Fails with QUORUM_AT_RISK if too few voters would
   * remain reachable, and with BEHIND if a learner has not caught up.
   */
  changeMember(action: MemberAction, name: string, options?: ChangeMemberOptions): Promise<string>;
  /**
   * Sets the target number of voters: 3, 5 or 7. The remaining members are learners. Resolves with
   * a description of the effect.
   */
  setVoters(count: number, options?: ChangeMemberOptions): Promise<string>;
  /**
   * Raises the cluster version to the highest that all members support. Members cannot be
   * downgraded afterwards. Resolves with a description of the effect. Fails with NEWER_VERSION if a
   * member has not been upgraded yet.
   */
  upgrade(options?: UpgradeOptions): Promise<string>;

  /**
   * Sets the storage quota of the whole cluster in bytes, or restores the default with 0. `status()`
   * reports it. A limit below the usage deletes nothing, but rejects new instances and sessions.
   */
  setStorageQuota(limitBytes: number, options?: CallOptions & AuditInfo): Promise<RevisionNumber>;
  /** Lists all quotas with their current usage. */
  quotas(options?: CallOptions): Promise<readonly QuotaView[]>;
  /** Sets the quota of a subtree. If both limits are omitted or 0, the quota is removed. */
  setQuota(
    path: string,
    limits: { readonly maxNodes?: number | undefined; readonly maxBytes?: number | undefined },
    options?: CallOptions & AuditInfo,
  ): Promise<RevisionNumber>;

  /**
   * Purges previous values of a path, for example a leaked secret. The current value is not
   * affected. Fails with NO_NODE if there is no such value. Purged data remains in the members'
   * Raft logs for a while, and in existing backups.
   */
  purgeHistory(path: string, options?: PurgeHistoryOptions): Promise<PurgeHistoryResult>;
  /**
   * Lists the deleted nodes of a subtree whose last value the history retains, in path order. It
   * omits the paths that have a node again, and the values that the client may not read.
   */
  deletedNodes(path: string, options?: DeletedNodesOptions): Promise<readonly DeletedNode[]>;
  /**
   * Writes the value that `revision` wrote to a path again, with the flags of a Consul key. It
   * creates a deleted node with its ACL, and missing parents empty. Fails with NO_NODE if the history
   * does not retain the value, and with BAD_VERSION if the node changes meanwhile.
   */
  restoreValue(
    path: string,
    revision: RevisionNumber,
    options?: RestoreValueOptions,
  ): Promise<RestoreValueResult>;
}

export type { DeletedNode };

/** Options for `Admin.deletedNodes`. */
export interface DeletedNodesOptions extends CallOptions {
  /** Lists only the nodes that the change of this revision has deleted. Default: all. */
  readonly deleteRevision?: RevisionNumber | undefined;
}

/** Options for `Admin.restoreValue`. */
export interface RestoreValueOptions extends CallOptions, AuditInfo {
  /**
   * Fails with BAD_VERSION unless the current value is from this revision. 0 means that the node
   * must not exist.
   */
  readonly ifRevision?: RevisionNumber | undefined;
}

/** Result of `Admin.restoreValue`. */
export interface RestoreValueResult {
  /** The node's new version. */
  readonly version: number;
  /** The revision of the write. */
  readonly revision: RevisionNumber;
}

/** Options for `Admin.hosts`. */
export interface HostsOptions extends CallOptions {
  /** If true, lists only the hosts that have an agent or a drain, without their instances. */
  readonly recordsOnly?: boolean | undefined;
  /** Lists only the hosts whose agent reports a refused registration of this service. */
  readonly refusedService?: string | undefined;
}

/** Options for `Admin.audit`. */
export interface AuditOptions extends CallOptions {
  /** If true, also lists operators' changes to nodes, and those that the value history retains. */
  readonly values?: boolean | undefined;
}

/** Options for `Admin.purgeHistory`, which deletes previous values of a node. */
export interface PurgeHistoryOptions extends CallOptions, AuditInfo {
  /** Revision of the value to purge. Default: all previous values. */
  readonly value?: RevisionNumber | undefined;
}

/** Result of `Admin.purgeHistory`: the number of values purged and the revision of the purge. */
export type PurgeHistoryResult = PurgeHistoryResponse;

/**
 * Options for membership changes. While another membership change is in progress, the request is
 * retried until `timeoutMs`.
 */
export interface ChangeMemberOptions extends CallOptions, AuditInfo {
  /** If true, only describes the effect of the change without applying it. */
  readonly dryRun?: boolean | undefined;
}

/** Options for `Admin.upgrade`. */
export interface UpgradeOptions extends ChangeMemberOptions {
  /**
   * If true, future cluster version upgrades happen automatically. By default each one requires a
   * call to `upgrade`.
   */
  readonly auto?: boolean | undefined;
}

/** Options for `Admin.drain` and `Admin.drainHost`. */
export interface DrainOptions extends OverrideOptions {
  /** If true, drains even the last capacity of a service. */
  readonly force?: boolean | undefined;
}

/** Options for `Admin.block`. */
export interface OverrideOptions extends CallOptions, AuditInfo {
  /**
   * Expiry time of the override, in Unix milliseconds. By default it applies until `undrain` is
   * called.
   */
  readonly until?: number | undefined;
}

/** Options for `Admin.addRegion`. */
export interface AddRegionOptions extends CallOptions, AuditInfo {
  /** The client addresses of 1 to 16 remote members, as HOST:PORT. */
  readonly endpoints: readonly string[];
  /** The 1 to 500 services to import. The copies of all others are removed. */
  readonly services: readonly string[];
}
