/** Calls on nodes and watches over them: what the client and its sessions share. Types only. */

import type { NodeChange } from '../../catalog/service-view.js';
import type { Replacement as End, NodeVersion as Past } from '../../gen/index.js';
import type { RollcallError } from '../../model/errors.js';
import type { AclEntry, NodeKind, NodeStat, TreeNode } from '../../model/node.js';

/** Text is sent as UTF-8. */
export type Bytes = Uint8Array | string;

/** Number of a committed change. Later changes have higher ones; below 2^53. */
export type RevisionNumber = number;

/**
 * Whose revisions those are: one word for a cluster from its founding, or its last recovery, on. Revisions of two
 * histories are never to be compared. Unset or empty when the members are too old to say.
 */
export type ClusterEpoch = string;

/** `session` reads are local, and never behind what this session has seen. */
export type Consistency = 'linearizable' | 'session';

/** Options of every call. */
export interface CallOptions {
  readonly signal?: AbortSignal | undefined;
  /** Time limit: the call ends by then, with a result or an error. */
  readonly timeoutMs?: number | undefined;
  /** Reads only. Default `linearizable`. */
  readonly consistency?: Consistency | undefined;
}

/** For calls to one member. */
export interface MemberCallOptions extends CallOptions {
  /** HOST:PORT of the member to ask. */
  readonly endpoint?: string | undefined;
  /** Name of the member that is to answer. Whoever is asked asks that one, so it need not be reached from here. */
  readonly member?: string | undefined;
}

/** Options of `list`. */
export interface ListOptions extends CallOptions {
  /** Begins behind this name: `next` of the page before. */
  readonly after?: string | undefined;
  /** Nodes per page, at most 1000. */
  readonly limit?: number | undefined;
  readonly withData?: boolean | undefined;
  /** The node itself and everything below, parents first; `after` is then a path. */
  readonly recursive?: boolean | undefined;
}

/** One page of the children of a node. */
export interface Listing {
  /** By name. Without `withData` their data is empty. */
  readonly nodes: readonly TreeNode[];
  readonly revision: RevisionNumber;
  /** If set, more children follow: pass it as `after`. Pages may be of different revisions. */
  readonly next: string | undefined;
}

/** Options of `create`. */
export interface CreateOptions extends CallOptions {
  /** Default `persistent`; a session's own nodes are `ephemeral`. */
  readonly kind?: NodeKind | undefined;
  /** Appends a number of ten digits to the name; it rises with each node created there. */
  readonly sequential?: boolean | undefined;
  readonly ttlMs?: number | undefined;
  /** Access list. Default: everyone may do everything. */
  readonly acl?: readonly AclEntry[] | undefined;
  /** Creates missing parents as persistent nodes. Otherwise they are an error, NO_PARENT. */
  readonly parents?: boolean | undefined;
}

/** Options of changes that may require a version. */
export interface VersionOptions extends CallOptions {
  /** Only when the node has this version; otherwise BAD_VERSION. */
  readonly version?: number | undefined;
}

/** Options of `delete`. */
export interface DeleteOptions extends VersionOptions, AuditInfo {
  /** For the history of what goes. Default: nobody says. */
  readonly actor?: string | undefined;
  /** Deletes everything below it too, at one revision. Cannot be combined with `version`. */
  readonly recursive?: boolean | undefined;
}

/** A node that was changed. */
export interface SetResult {
  readonly stat: NodeStat;
  readonly revision: RevisionNumber;
}

/** A node that was created: its path, with the number it got if it is sequential. */
export interface CreateResult extends SetResult {
  /** With the sequence suffix. */
  readonly path: string;
}

/** A change that removed something. */
export interface DeleteResult {
  readonly revision: RevisionNumber;
}

/** A delete, and how many nodes it removed. */
export interface TreeDeleteResult extends DeleteResult {
  /** How many nodes were deleted. */
  readonly nodes: number;
}

/** The access list of a node. */
export interface AclResult extends SetResult {
  readonly acl: readonly AclEntry[];
}

/** A value that a node has, or had until another took its place or the node went. */
export type NodeVersion = Past;

/** How a value ended. */
export type Replacement = End;

/** Options of `transact`. */
export interface TransactOptions extends CallOptions, AuditInfo {
  /** For the history of the values that it ends and writes. Default: nobody says. */
  readonly actor?: string | undefined;
}

/** All stated conditions must hold. */
export interface GuardConditions {
  readonly exists?: boolean | undefined;
  readonly version?: number | undefined;
  readonly createRevision?: RevisionNumber | undefined;
  readonly modifyRevision?: RevisionNumber | undefined;
  /** Session id of the owner. */
  readonly owner?: number | undefined;
  /** Exactly this data. */
  readonly data?: Bytes | undefined;
  /** Of its list of children. */
  readonly childrenRevision?: RevisionNumber | undefined;
}

/** What a node counted elsewhere, as in its `stat`. */
export interface NodeCounters {
  /** Changes of the data. */
  readonly version?: number | undefined;
  /** Creates below it, ever: the next number of a sequential name. At most ten digits. */
  readonly createCount?: number | undefined;
}

/** Collects what one transaction does; nothing is sent before `build` returns. */
export interface Transaction {
  check(path: string, conditions: GuardConditions): this;
  create(
    path: string,
    data?: Bytes | null,
    options?: Pick<CreateOptions, 'kind' | 'sequential' | 'ttlMs' | 'acl'>,
  ): this;
  set(path: string, data: Bytes | null, options?: Pick<VersionOptions, 'version'>): this;
  delete(path: string, options?: Pick<VersionOptions, 'version'>): this;
  /** For nodes copied from another cluster: raises these numbers of a node; it never lowers one. */
  advanceCounters(path: string, numbers: NodeCounters): this;
}

/** What one operation of a transaction did. */
export type TransactionStep =
  | { readonly type: 'create'; readonly path: string; readonly stat: NodeStat }
  | { readonly type: 'set'; readonly stat: NodeStat }
  | { readonly type: 'delete' };

/** A transaction that was applied. */
export interface TransactionResult {
  /** One for each operation, in their order. */
  readonly results: readonly TransactionStep[];
  readonly revision: RevisionNumber;
}

/** The calls on nodes, shared by the client and its sessions. */
export interface Tree {
  /** undefined when there is no such node. */
  get(path: string, options?: CallOptions): Promise<TreeNode | undefined>;
  list(path: string, options?: ListOptions): Promise<Listing>;
  /** `data` null: no data, which ZooKeeper's clients tell from empty data. It is read as empty, with `isNull`. */
  create(path: string, data?: Bytes | null, options?: CreateOptions): Promise<CreateResult>;
  /** Replaces the data of a node. NO_NODE when there is none. */
  set(path: string, data: Bytes | null, options?: VersionOptions): Promise<SetResult>;
  /** Replaces the data of a node, or creates it with missing parents. */
  put(path: string, data: Bytes, options?: CallOptions): Promise<SetResult>;
  delete(path: string, options?: DeleteOptions): Promise<TreeDeleteResult>;
  /** undefined when there is no such node. */
  acl(path: string, options?: CallOptions): Promise<AclResult | undefined>;
  /** Replaces a node's access list; `version` is that of the list. */
  setAcl(path: string, acl: readonly AclEntry[], options?: VersionOptions): Promise<SetResult>;
  /**
   * What stands at a path and stood there, the latest first; it outlives the node. Kept is what stood for ten seconds or was ended by
   * somebody else: at most 20 values and 256 KiB of a path, none of ephemeral, sequential and ttl nodes, nor of services.
   */
  history(path: string, options?: CallOptions): Promise<readonly NodeVersion[]>;
  transact(build: (t: Transaction) => void, options?: TransactOptions): Promise<TransactionResult>;
  watch(path: string, options?: WatchOptions): Watch;
}

/** What a watch sees: the node, the node and its children, or all under it. */
export type WatchScopeName = 'node' | 'children' | 'subtree';

/** Options of `watch`. */
export interface WatchOptions {
  /** Default `node`. */
  readonly scope?: WatchScopeName | undefined;
  /** `snapshot` (default): the present nodes, then changes. `now`: only changes from now on. A number: every change after that revision. */
  readonly from?: 'snapshot' | 'now' | RevisionNumber | undefined;
  readonly signal?: AbortSignal | undefined;
  /** How many events are kept for a slow reader. Default 1024. */
  readonly buffer?: number | undefined;
  /** When the buffer is full: `resync` (default) starts again with a marked snapshot, `fail` ends with OVERLOADED. */
  readonly onOverflow?: 'resync' | 'fail' | undefined;
}

/** One change that a watch saw. */
export type TreeChange = NodeChange;

/** What a watch tells: what is there, what changed, and whether that is all. */
export type WatchEvent =
  /** `resync`: it replaces what was missed. */
  | {
      readonly type: 'snapshot';
      readonly revision: RevisionNumber;
      readonly nodes: readonly TreeNode[];
      readonly resync: boolean;
      readonly clusterEpoch?: ClusterEpoch | undefined;
    }
  /** All changes of one revision; in order, none missed or repeated. */
  | {
      readonly type: 'change';
      readonly revision: RevisionNumber;
      readonly changes: readonly TreeChange[];
    }
  /** What was shown may be old: the member or its leader has not been heard of for `ageMs`. */
  | { readonly type: 'stale'; readonly ageMs: number }
  /** Everything up to `revision` has been delivered, and a leader is confirmed. */
  | { readonly type: 'live'; readonly revision: RevisionNumber };

/** A stream of events. Nothing is missed, or a marked snapshot says that something was. */
export interface Watch extends AsyncIterable<WatchEvent>, AsyncDisposable {
  /**
   * Instead of iterating: called for every event, in order, until disposed, which closes the watch.
   * `ended` is called once, with the reason when it could not go on. One reader at a time.
   */
  subscribe(
    listener: (event: WatchEvent) => void,
    ended?: (error: RollcallError | undefined) => void,
  ): Disposable;
  /** Everything up to this revision was received. */
  readonly revision: RevisionNumber;
  readonly isLive: boolean;
  close(): Promise<void>;
}

/** Who acts and why: kept in the audit. */
export interface AuditInfo {
  /** Default: user and host of this process. */
  readonly actor?: string | undefined;
  readonly reason?: string | undefined;
}
