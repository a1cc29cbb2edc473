/** Public types for node operations and watches, shared by the client and its sessions. */

import type { NodeChange as TreeChange } from '../../common/catalog/service-view.js';
import type { NodeVersion, Replacement } from '../../common/gen/index.js';
import type { RollcallError } from '../../common/model/errors.js';
import type { ProtocolData } from '../../common/model/instance-extension.js';
import type { AclEntry, NodeKind, NodeStat, TreeNode } from '../../common/model/node.js';

/** Node data. Strings are encoded as UTF-8. */
export type Bytes = Uint8Array | string;

/** Revision of a committed change. Revisions increase monotonically and stay below 2^53. */
export type RevisionNumber = number;

/**
 * Opaque ID of a cluster epoch, which starts when the cluster is bootstrapped or recovered.
 * Revisions from different epochs must never be compared. Unset or empty if the members are too old
 * to report it.
 */
export type ClusterEpoch = string;

/**
 * Read consistency level. `linearizable` reads reflect all completed writes. `session` reads are
 * served from the member's local state, but are never older than what this session has already
 * seen.
 */
export type Consistency = 'linearizable' | 'session';

/** Options accepted by every call. */
export interface CallOptions {
  /** Cancels the call when aborted. */
  readonly signal?: AbortSignal | undefined;
  /** Timeout in milliseconds. The call resolves or rejects within this time. */
  readonly timeoutMs?: number | undefined;
  /** Consistency level, for reads only. Default: `linearizable`. */
  readonly consistency?: Consistency | undefined;
}

/** Options for calls that target a specific member. */
export interface MemberCallOptions extends CallOptions {
  /** Address of the member to send the call to, as HOST:PORT. */
  readonly endpoint?: string | undefined;
  /**
   * Name of the member that should respond. The connected member forwards the request, so the
   * target need not be reachable from this client.
   */
  readonly member?: string | undefined;
}

/** Options for `Tree.list`. */
export interface ListOptions extends CallOptions {
  /** Pagination cursor: the `next` of the previous page. Listing starts after this name. */
  readonly after?: string | undefined;
  /** Nodes per page, at most 1000. */
  readonly limit?: number | undefined;
  /** If true, includes each node's data. */
  readonly withData?: boolean | undefined;
  /**
   * If true, lists the node itself and all of its descendants, parents first. `after` is then a
   * path.
   */
  readonly recursive?: boolean | undefined;
}

/** One page of the children of a node. */
export interface Listing {
  /** The nodes, sorted by name. Their data is empty unless `withData` is set. */
  readonly nodes: readonly TreeNode[];
  readonly revision: RevisionNumber;
  /**
   * Cursor to pass as `after` for the next page, or undefined on the last page. Pages may be read
   * at different revisions.
   */
  readonly next: string | undefined;
}

/** Options for `Tree.create`. */
export interface CreateOptions extends CallOptions {
  /**
   * Kind of node. An `ephemeral` node is owned by the session. Default: `ephemeral` in
   * `Session.create`; `persistent` in `Client.create` and in every transaction.
   */
  readonly kind?: NodeKind | undefined;
  /**
   * If true, appends a ten-digit sequence number to the name. It increases with each node created
   * under the same parent.
   */
  readonly sequential?: boolean | undefined;
  /** Time to live of a `ttl` node, in milliseconds. */
  readonly ttlMs?: number | undefined;
  /** The node's access control list (ACL). By default all clients have all permissions. */
  readonly acl?: readonly AclEntry[] | undefined;
  /**
   * If true, creates missing parents as persistent nodes. Otherwise a missing parent fails with
   * NO_PARENT.
   */
  readonly parents?: boolean | undefined;
}

/** Options for writes that support compare-and-set on the node's version. */
export interface VersionOptions extends CallOptions {
  /** Expected version of the node. If it does not match, the write fails with BAD_VERSION. */
  readonly version?: number | undefined;
}

/** Options for `Tree.delete`. */
export interface DeleteOptions extends VersionOptions, AuditInfo {
  /** Actor recorded in the value history of the deleted nodes. Default: none. */
  readonly actor?: string | undefined;
  /** If true, deletes the whole subtree at one revision. Cannot be combined with `version`. */
  readonly recursive?: boolean | undefined;
}

/** Result of a write: the node's new metadata and the revision of the change. */
export interface SetResult {
  readonly stat: NodeStat;
  readonly revision: RevisionNumber;
}

/** Result of `Tree.create`. */
export interface CreateResult extends SetResult {
  /** Path of the created node, including any sequence suffix. */
  readonly path: string;
}

/** Result of a delete: the revision at which it was applied. */
export interface DeleteResult {
  readonly revision: RevisionNumber;
}

/** Result of a delete that may remove several nodes. */
export interface TreeDeleteResult extends DeleteResult {
  /** Number of nodes deleted. */
  readonly nodes: number;
}

/** A node's access control list (ACL), with its metadata. */
export interface AclResult extends SetResult {
  readonly acl: readonly AclEntry[];
}

export type { NodeVersion, Replacement };

/** Options for `Tree.transact`. */
export interface TransactOptions extends CallOptions, AuditInfo {
  /**
   * Actor recorded in the value history of the nodes that the transaction changes. Default: none.
   */
  readonly actor?: string | undefined;
}

/** Preconditions on a node in a transaction. Every condition that is set must hold. */
export interface GuardConditions {
  readonly exists?: boolean | undefined;
  readonly version?: number | undefined;
  readonly createRevision?: RevisionNumber | undefined;
  readonly modifyRevision?: RevisionNumber | undefined;
  /** Requires the node to be owned by the session with this ID. */
  readonly owner?: number | undefined;
  /** Requires the node's data to equal this value. */
  readonly data?: Bytes | undefined;
  /** Requires the node's list of children to have last changed at this revision. */
  readonly childrenRevision?: RevisionNumber | undefined;
}

/**
 * Minimum values for a node's `stat` counters, used when importing the node from another cluster.
 */
export interface NodeCounters {
  /** Minimum data version (the number of changes to the node's data). */
  readonly version?: number | undefined;
  /**
   * Minimum number of children ever created, which is also the next sequence suffix. At most ten
   * digits.
   */
  readonly createCount?: number | undefined;
}

/**
 * Builder for the guards and operations of a transaction. Nothing is sent until the `build`
 * callback returns.
 */
export interface Transaction {
  /** Adds a guard. The transaction fails unless the node at `path` meets the conditions. */
  check(path: string, conditions: GuardConditions): this;
  /** Creates a node, which is persistent by default, even in the transaction of a session. */
  create(
    path: string,
    data?: Bytes | null,
    options?: Pick<CreateOptions, 'kind' | 'sequential' | 'ttlMs' | 'acl'>,
  ): this;
  set(path: string, data: Bytes | null, options?: Pick<VersionOptions, 'version'>): this;
  delete(path: string, options?: Pick<VersionOptions, 'version'>): this;
  /**
   * Raises a node's counters to at least the given values; it never lowers them. Used for nodes
   * copied from another cluster.
   */
  advanceCounters(path: string, numbers: NodeCounters): this;
}

/** Builder for a transaction of a session. */
export interface SessionTransaction extends Transaction {
  /** Creates a node that is deleted when the session ends. */
  createEphemeral(
    path: string,
    data?: Bytes | null,
    options?: Pick<CreateOptions, 'sequential' | 'acl'>,
  ): this;
}

/** Result of one operation in a transaction. */
export type TransactionStep =
  | { readonly type: 'create'; readonly path: string; readonly stat: NodeStat }
  | { readonly type: 'set'; readonly stat: NodeStat }
  | { readonly type: 'delete' };

/** Result of a committed transaction. */
export interface TransactionResult {
  /** One result for each operation, in the same order. */
  readonly results: readonly TransactionStep[];
  readonly revision: RevisionNumber;
}

/** Node operations, shared by the client and its sessions. */
export interface Tree {
  /** Returns the node at `path`, or undefined if it does not exist. */
  get(path: string, options?: CallOptions): Promise<TreeNode | undefined>;
  /**
   * Returns the Consul or Eureka fields of the instance at this path, for `rollcall mirror`.
   * @internal
   */
  getProtocolData(path: string, options?: CallOptions): Promise<ProtocolData | undefined>;
  /** Returns one page of a node's children, or of its whole subtree if `recursive` is set. */
  list(path: string, options?: ListOptions): Promise<Listing>;
  /**
   * Creates a node. Pass `data: null` to store null data, which ZooKeeper clients distinguish from
   * empty data; it is read back as empty with `isNull` set.
   */
  create(path: string, data?: Bytes | null, options?: CreateOptions): Promise<CreateResult>;
  /** Replaces the data of a node. Fails with NO_NODE if the node does not exist. */
  set(path: string, data: Bytes | null, options?: VersionOptions): Promise<SetResult>;
  /** Replaces the data of a node, creating the node and any missing parents if necessary. */
  put(path: string, data: Bytes, options?: CallOptions): Promise<SetResult>;
  /** Deletes a node, or its whole subtree if `recursive` is set. */
  delete(path: string, options?: DeleteOptions): Promise<TreeDeleteResult>;
  /** Returns a node's ACL, or undefined if the node does not exist. */
  acl(path: string, options?: CallOptions): Promise<AclResult | undefined>;
  /**
   * Replaces a node's ACL. `options.version` is compared with the ACL version, not the data
   * version.
   */
  setAcl(path: string, acl: readonly AclEntry[], options?: VersionOptions): Promise<SetResult>;
  /**
   * Returns the current and previous values of a path, newest first, even after the node is
   * deleted. A value is retained if it was current for at least ten seconds, or was replaced by a
   * different writer or by a change with an `actor`, up to 20 values and 256 KiB per path.
   * Ephemeral, sequential and TTL nodes and services have no value history.
   */
  history(path: string, options?: CallOptions): Promise<readonly NodeVersion[]>;
  /** Runs the guards and operations added by `build` atomically, at one revision. */
  transact(build: (t: Transaction) => void, options?: TransactOptions): Promise<TransactionResult>;
  /** Watches a node, its children or its subtree for changes. */
  watch(path: string, options?: WatchOptions): Watch;
}

/** Scope of a watch: the node only, its direct children only, or the node and all its descendants. */
export type WatchScopeName = 'node' | 'children' | 'subtree';

/** Options for `Tree.watch`. */
export interface WatchOptions {
  /** Which nodes to watch. Default: `node`. */
  readonly scope?: WatchScopeName | undefined;
  /**
   * Where the watch starts: `snapshot` (the default) delivers the current nodes and then changes,
   * `now` delivers only future changes, and a revision delivers every change after it.
   */
  readonly from?: 'snapshot' | 'now' | RevisionNumber | undefined;
  readonly signal?: AbortSignal | undefined;
  /** Maximum number of events buffered for a slow consumer. Default: 1024. */
  readonly buffer?: number | undefined;
  /**
   * Behavior when the buffer is full: `resync` (the default) restarts with a resync snapshot, and
   * `fail` ends the watch with OVERLOADED. An event of a type that this version does not know is
   * handled in the same way, with the error PROTOCOL.
   */
  readonly onOverflow?: 'resync' | 'fail' | undefined;
  /**
   * If true, the `extension` of an instance's node has its Consul or Eureka fields.
   * @internal
   */
  readonly withProtocolData?: boolean | undefined;
}

export type { TreeChange };

/** An event delivered by a watch: a snapshot, a set of changes, or a change in staleness. */
export type WatchEvent =
  /** The nodes in scope. If `resync` is set, the snapshot replaces events that were missed. */
  | {
      readonly type: 'snapshot';
      readonly revision: RevisionNumber;
      readonly nodes: readonly TreeNode[];
      readonly resync: boolean;
      readonly clusterEpoch?: ClusterEpoch | undefined;
      /** The time since the cluster resumed after its last restore or recovery, if it had one. */
      readonly epochAgeMs?: number | undefined;
    }
  /** All changes of one revision. Revisions are delivered in order, without gaps or duplicates. */
  | {
      readonly type: 'change';
      readonly revision: RevisionNumber;
      readonly changes: readonly TreeChange[];
    }
  /**
   * The delivered data may be stale, because there has been no contact with the member or its
   * leader for `ageMs`.
   */
  | { readonly type: 'stale'; readonly ageMs: number }
  /**
   * The watch is up to date: all events up to `revision` have been delivered, and the member is in
   * contact with the leader.
   */
  | { readonly type: 'live'; readonly revision: RevisionNumber };

/**
 * A stream of watch events. Changes are never dropped silently: if any are missed, a resync
 * snapshot follows.
 *
 * @example
 * ```ts
 * for await (const event of client.watch('/config', { scope: 'subtree' })) {
 *   if (event.type === 'change') console.log(event.revision, event.changes);
 * }
 * ```
 */
export interface Watch extends AsyncIterable<WatchEvent>, AsyncDisposable {
  /**
   * Callback alternative to iterating. Calls `listener` for every event in order; disposing the
   * result closes the watch. `onEnd` is called once when the watch ends, with the error if it
   * failed. A watch supports only one consumer at a time.
   */
  subscribe(
    listener: (event: WatchEvent) => void,
    onEnd?: (error: RollcallError | undefined) => void,
  ): Disposable;
  /** The revision up to which all events have been received. */
  readonly revision: RevisionNumber;
  readonly isLive: boolean;
  close(): Promise<void>;
}

/** Actor and reason to record in the audit log. */
export interface AuditInfo {
  /** Name of the actor. Default: the user and host of this process. */
  readonly actor?: string | undefined;
  readonly reason?: string | undefined;
}
