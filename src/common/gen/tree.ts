/** Generated from proto/rollcall/v1/tree.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';

/** Reads, writes and watches nodes. */
export type Tree = {
  /** Creates a node. Fails with NODE_EXISTS if the path is taken. */
  readonly Create: Method<CreateRequest, CreateResponse>;
  /** Replaces a node's data. Fails with NO_NODE if the node does not exist. */
  readonly Set: Method<SetRequest, SetResponse>;
  /** Deletes a node, or a whole subtree if `recursive` is set. */
  readonly Delete: Method<DeleteRequest, DeleteResponse>;
  /** Returns a node's data and metadata. The response lacks `node` if the node does not exist. */
  readonly Get: Method<GetRequest, GetResponse>;
  /** Lists a node's children by name, or its whole subtree, with pagination. */
  readonly List: Method<ListRequest, ListResponse>;
  /** Returns a node's access control list (ACL). */
  readonly GetAcl: Method<GetAclRequest, GetAclResponse>;
  /** Replaces a node's ACL. Requires the ADMIN permission in the current ACL. */
  readonly SetAcl: Method<SetAclRequest, SetResponse>;
  /**
   * Returns the current and previous values of a path, newest first. The history is retained after
   * the node is deleted.
   */
  readonly History: Method<HistoryRequest, HistoryResponse>;
  /** Lists the deleted nodes of a subtree whose last value the history retains, in path order. */
  readonly ListDeleted: Method<ListDeletedRequest, ListDeletedResponse>;
  /**
   * Purges previous values of a path, for example a leaked secret. This is an audited operator
   * action.
   */
  readonly PurgeHistory: Method<PurgeHistoryRequest, PurgeHistoryResponse>;
  /** Lists all quotas with their current usage. */
  readonly Quotas: Method<QuotasRequest, QuotasResponse>;
  /** Limits the node count and data size of a subtree. Setting both limits to 0 removes the quota. */
  readonly SetQuota: Method<SetQuotaRequest, SetQuotaResponse>;
  /**
   * Sets the storage quota of the whole cluster, which `Cluster.Status` reports. This is an audited
   * operator action in the default namespace.
   */
  readonly SetStorageQuota: Method<SetStorageQuotaRequest, SetStorageQuotaResponse>;
  /** Checks the guards and applies the operations atomically, at one revision. */
  readonly Transact: Method<TransactRequest, TransactResponse>;
  /**
   * Streams an optional snapshot followed by every change in order, with the events of each
   * revision grouped together. If the event history is compacted or the client is too slow, a
   * resync snapshot is sent, so changes are never dropped silently.
   */
  readonly Watch: Method<WatchRequest, WatchResponse>;
};

export const NodeKind = {
  UNSPECIFIED: 0,
  PERSISTENT: 1,
  /** Deleted when its session ends. */
  EPHEMERAL: 2,
  /** Deleted automatically after its last child is deleted. */
  CONTAINER: 3,
  /** Deleted automatically after it has been unmodified and childless for its TTL. */
  TTL: 4,
} as const;

export const Consistency = {
  /** The request leaves the choice to the member, which reads linearizably. */
  UNSPECIFIED: 0,
  /** The read reflects every write that completed before the call started, on any member. */
  LINEARIZABLE: 1,
  /** The read is served from the member's local state, once that has reached `min_revision`. */
  SESSION: 2,
} as const;

/** Metadata of a node. */
export interface Stat {
  readonly createRevision: number;
  readonly modifyRevision: number;
  readonly childrenRevision: number;
  /** Creation time in Unix milliseconds. `modify_time` uses the same unit. */
  readonly createTime: number;
  readonly modifyTime: number;
  readonly version: number;
  /** Number of children ever created under this node, which is also the next sequence suffix. */
  readonly createCount: number;
  readonly aclVersion: number;
  /** ID of the session that owns this ephemeral node; 0 for other node kinds. */
  readonly owner: number;
  readonly dataLength: number;
  readonly childCount: number;
  readonly kind: number;
  readonly ttlMs: number;
  /** Position among the nodes created by the same revision. */
  readonly ordinal: number;
  /**
   * Creation order among siblings: the number of children ever created under the parent when this
   * node was created.
   */
  readonly sequence: number;
  /**
   * For nodes that represent service instances: the revision at which a registration last claimed
   * the instance ID. Usable as a fencing token.
   */
  readonly incarnation: number;
}

export interface Node {
  readonly path: string;
  readonly data: Uint8Array;
  readonly stat: Stat | undefined;
  /**
   * True if the data is null, which ZooKeeper clients distinguish from empty data. `data` is then
   * empty.
   */
  readonly nullData: boolean;
}

/** One entry of a node's access control list (ACL). */
export interface AclEntry {
  /**
   * ACL scheme: world (with id "anyone"), auth (the creator's identities), digest, or ip (an
   * address or CIDR range). Any other scheme is matched exactly.
   */
  readonly scheme: string;
  readonly id: string;
  /** Permission bit mask, as in ZooKeeper: 1 read, 2 write, 4 create, 8 delete, 16 admin. */
  readonly permissions: number;
}

export interface CreateRequest {
  readonly path: string;
  readonly data: Uint8Array;
  /** Default: PERSISTENT. */
  readonly kind: number;
  /** If true, appends the parent's `create_count` to the name as a ten-digit sequence suffix. */
  readonly sequential: boolean;
  readonly ttlMs: number;
  /** The node's ACL. If empty, all clients have all permissions. */
  readonly acl: readonly AclEntry[];
  /** If true, stores null data and ignores `data`. */
  readonly nullData: boolean;
}

export interface CreateResponse {
  /** Path of the created node, including any sequence suffix. */
  readonly path: string;
  readonly stat: Stat | undefined;
  readonly revision: number;
}

export interface SetRequest {
  readonly path: string;
  readonly data: Uint8Array;
  readonly version: number | undefined;
  /** If true, stores null data and ignores `data`. */
  readonly nullData: boolean;
  /**
   * If set, a missing node is created as this kind, and its missing ancestors as persistent nodes,
   * all at one revision. Not allowed in a transaction, with `version`, or for a TTL node. Cluster
   * versions before 15 ignore it.
   */
  readonly createAs: number;
  /** Name of the oneof field that is set. */
  readonly versionSet?: 'version';
}

export interface SetResponse {
  readonly stat: Stat | undefined;
  readonly revision: number;
  /**
   * If the write set an instance to DRAINING: milliseconds to wait before deregistering it, so that
   * all of its clients are notified first.
   */
  readonly drainWaitMs: number;
}

export interface DeleteRequest {
  readonly path: string;
  readonly version: number | undefined;
  /**
   * If true, deletes the whole subtree at one revision. Not allowed in transactions or together
   * with `version`.
   */
  readonly recursive: boolean;
  /**
   * Actor recorded in the value history of the deleted nodes, along with `reason`. Inside a
   * transaction, the transaction's actor and reason apply instead.
   */
  readonly actor: string;
  readonly reason: string;
  /** Name of the oneof field that is set. */
  readonly versionSet?: 'version';
}

export interface DeleteResponse {
  readonly revision: number;
  /** Number of nodes deleted by a recursive delete. */
  readonly nodes: number;
}

export interface GetAclRequest {
  readonly path: string;
  readonly consistency: number;
  readonly minRevision: number;
}

export interface GetAclResponse {
  readonly acl: readonly AclEntry[];
  readonly stat: Stat | undefined;
  readonly revision: number;
}

export interface SetAclRequest {
  readonly path: string;
  /** The new ACL. If empty, all clients have all permissions. */
  readonly acl: readonly AclEntry[];
  readonly version: number | undefined;
  /** Name of the oneof field that is set. */
  readonly versionSet?: 'version';
}

export interface HistoryRequest {
  readonly path: string;
  readonly consistency: number;
  readonly minRevision: number;
}

/** The current value or a previous value of a path. */
export interface NodeVersion {
  /** Revision of the write that stored this value. It identifies the value in the history. */
  readonly revision: number;
  /** Time of the write in Unix milliseconds, by the leader's clock. */
  readonly time: number;
  /** The node's version when it had this value. */
  readonly version: number;
  /**
   * The client that wrote the value: its self-reported name, followed by its authenticated identity
   * or else its address.
   */
  readonly actor: string;
  readonly reason: string;
  readonly data: Uint8Array;
  /**
   * The ACL of this value. A previous value retains the ACL it had at the time, and a reader must
   * pass both that ACL and the current one.
   */
  readonly acl: readonly AclEntry[];
  /** Describes how the value was replaced or deleted. Unset for the current value. */
  readonly end: Replacement | undefined;
  readonly flags: string | undefined;
  /** Name of the oneof field that is set. */
  readonly flagsSet?: 'flags';
}

/** The change that replaced or deleted a value. */
export interface Replacement {
  /** Revision of the change that replaced the value or deleted the node. */
  readonly revision: number;
  readonly time: number;
  readonly actor: string;
  readonly reason: string;
  readonly deleted: boolean;
}

export interface HistoryResponse {
  /** The values, newest first. The list stops before the first value that the caller may not read. */
  readonly values: readonly NodeVersion[];
  readonly revision: number;
}

export interface ListDeletedRequest {
  /** The root of the subtree, which need not exist. */
  readonly path: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size in nodes, at most 1000 (0 means 1000). */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: string;
  /** If not 0, lists only the nodes that the change of this revision has deleted. */
  readonly deleteRevision: number;
}

/** A path that has no node now, and the value with which its node was deleted. */
export interface DeletedNode {
  readonly path: string;
  /** Revision of the write that stored the value. It identifies the value in the history. */
  readonly revision: number;
  readonly dataLength: number;
  /** The deletion. */
  readonly end: Replacement | undefined;
}

export interface ListDeletedResponse {
  /** The nodes whose value the caller may read. */
  readonly nodes: readonly DeletedNode[];
  readonly revision: number;
  /** Cursor for the next page, or empty on the last page. */
  readonly nextAfter: string;
}

export interface PurgeHistoryRequest {
  readonly path: string;
  /** Revision of the value to purge. If 0, purges all previous values. */
  readonly value: number;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
}

export interface PurgeHistoryResponse {
  readonly revision: number;
  /** Number of values purged. */
  readonly values: number;
}

export interface QuotasRequest {
  readonly consistency: number;
  readonly minRevision: number;
}

export interface Quota {
  readonly path: string;
  /** Maximum number of nodes in the subtree. 0 means unlimited. */
  readonly maxNodes: number;
  /** Maximum data size of the subtree, in bytes. 0 means unlimited. */
  readonly maxBytes: number;
  /** Current number of nodes in the subtree, including its root. */
  readonly nodes: number;
  readonly bytes: number;
}

export interface QuotasResponse {
  readonly quotas: readonly Quota[];
  readonly revision: number;
}

export interface SetQuotaRequest {
  readonly path: string;
  readonly maxNodes: number;
  readonly maxBytes: number;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
}

export interface SetQuotaResponse {
  readonly revision: number;
}

export interface SetStorageQuotaRequest {
  /** 0 restores the default, which follows the voters' memory. */
  readonly limitBytes: number;
  /** Who made the change, and why, for the audit log. */
  readonly actor: string;
  readonly reason: string;
}

export interface SetStorageQuotaResponse {
  readonly revision: number;
}

export interface GetRequest {
  readonly path: string;
  readonly consistency: number;
  /** For session-consistency reads: the minimum revision that the member must have applied. */
  readonly minRevision: number;
  /** If true, the response has the instance's `protocol_data`, `override` and `health`. */
  readonly withProtocolData: boolean;
}

export interface GetResponse {
  readonly node: Node | undefined;
  /** The revision at which the read was served. */
  readonly revision: number;
  /** Set if it was requested, and the node is an instance that has any. */
  readonly protocolData: ProtocolData | undefined;
  readonly override: Override | undefined;
  readonly health: InstanceHealth | undefined;
}

/** The fields of a registration that only one protocol has, such as Eureka's VIP addresses. */
export interface ProtocolData {
  /** consul or eureka. */
  readonly protocol: string;
  /** Opaque JSON. Its format may change in any release. */
  readonly json: string;
}

export interface ListRequest {
  readonly path: string;
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size in nodes, at most 1000 (0 means 1000). */
  readonly limit: number;
  /**
   * Pagination cursor: the `next_after` of the previous response. It is a child name, or a path if
   * `recursive` is set.
   */
  readonly after: string;
  readonly withData: boolean;
  /** If true, lists the node itself and all of its descendants, parents first. */
  readonly recursive: boolean;
}

export interface ListResponse {
  readonly nodes: readonly Node[];
  readonly revision: number;
  /**
   * Cursor for the next page, or empty on the last page. Pages are read at different revisions, so
   * they can reflect concurrent changes.
   */
  readonly nextAfter: string;
}

/** Precondition of a transaction. Every condition that is set must hold for the node at `path`. */
export interface Guard {
  readonly path: string;
  readonly exists: boolean | undefined;
  readonly version: number | undefined;
  readonly createRevision: number | undefined;
  readonly modifyRevision: number | undefined;
  readonly owner: number | undefined;
  readonly data: Uint8Array | undefined;
  readonly childrenRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly existsSet?: 'exists';
  /** Name of the oneof field that is set. */
  readonly versionSet?: 'version';
  /** Name of the oneof field that is set. */
  readonly createRevisionSet?: 'createRevision';
  /** Name of the oneof field that is set. */
  readonly modifyRevisionSet?: 'modifyRevision';
  /** Name of the oneof field that is set. */
  readonly ownerSet?: 'owner';
  /** Name of the oneof field that is set. */
  readonly dataSet?: 'data';
  /** Name of the oneof field that is set. */
  readonly childrenRevisionSet?: 'childrenRevision';
}

/**
 * Raises the version and child counters of a node imported from another system (such as ZooKeeper)
 * to at least their original values. A counter never decreases. The result is a SetResponse.
 */
export interface AdvanceCountersRequest {
  readonly path: string;
  /** Minimum data version (the number of changes to the node's data). */
  readonly version: number;
  /** Minimum number of children ever created, which is also the next sequence suffix. */
  readonly createCount: number;
}

/**
 * Writes the value and the flags of a Consul key, and leaves its lock as it is. The result is a
 * CreateResponse if the node was missing, and otherwise a SetResponse.
 */
export interface SetKeyRequest {
  /** A path below /kv. */
  readonly path: string;
  readonly data: Uint8Array;
  /** An unsigned 64-bit integer in decimal. */
  readonly flags: string;
}

export interface Operation {
  readonly create: CreateRequest | undefined;
  readonly set: SetRequest | undefined;
  readonly delete: DeleteRequest | undefined;
  readonly advanceCounters: AdvanceCountersRequest | undefined;
  readonly setKey: SetKeyRequest | undefined;
  /** Name of the oneof field that is set. */
  readonly operation?: 'create' | 'set' | 'delete' | 'advanceCounters' | 'setKey';
}

export interface TransactRequest {
  readonly guards: readonly Guard[];
  readonly operations: readonly Operation[];
  /**
   * Actor recorded in the value history of the nodes that the transaction changes, along with
   * `reason`.
   */
  readonly actor: string;
  readonly reason: string;
}

export interface TransactResponse {
  readonly results: readonly OperationResult[];
  readonly revision: number;
}

export interface OperationResult {
  readonly create: CreateResponse | undefined;
  readonly set: SetResponse | undefined;
  readonly delete: DeleteResponse | undefined;
  /** Name of the oneof field that is set. */
  readonly result?: 'create' | 'set' | 'delete';
}

export const WatchScope = {
  UNSPECIFIED: 0,
  NODE: 1,
  /** Watches the node's direct children. */
  CHILDREN: 2,
  /** Watches the node and all of its descendants. */
  SUBTREE: 3,
} as const;

export interface WatchRequest {
  readonly path: string;
  /** Default: NODE. */
  readonly scope: number;
  /** Starts with a snapshot of the nodes in scope, followed by later changes. */
  readonly snapshot: boolean | undefined;
  /**
   * Starts with the changes after this revision. If the event history no longer covers it, a
   * resync snapshot is sent instead.
   */
  readonly afterRevision: number | undefined;
  /**
   * If true, each instance that has `health` also has `protocol_data`, which is empty if the
   * instance has none.
   */
  readonly withProtocolData: boolean;
  /** If nonzero, the stream has heartbeats. See `Heartbeat`. A watch on a session stream ignores it. */
  readonly heartbeatIntervalMs: number;
  /** Name of the oneof field that is set. */
  readonly start?: 'snapshot' | 'afterRevision';
}

/** On an unspecified or unknown type, watch again from a snapshot. */
export const EventType = {
  UNSPECIFIED: 0,
  CREATED: 1,
  CHANGED: 2,
  DELETED: 3,
  OVERRIDDEN: 4,
  /** An instance's health checks, maintenance mode or ACL changed, and its data did not. */
  HEALTH_CHANGED: 5,
} as const;

export interface Event {
  readonly type: number;
  /** The node after the change. For a deletion, the last state of the node. */
  readonly node: Node | undefined;
  /**
   * Cause of the event: client, close, expiry, grace, operator, takeover, reap, revoke, denied,
   * restore, loss or reclaim.
   * - loss: a timed-out instance was listed as a suspect (created or changed) or unlisted
   * (deleted).
   * - reclaim: a registration took over a listed suspect (changed).
   */
  readonly cause: string;
  readonly override: Override | undefined;
  /** Instances only: the health after the change, or the last health if the node was deleted. */
  readonly health: InstanceHealth | undefined;
  readonly protocolData: ProtocolData | undefined;
  /** Name of the oneof field that is set. */
  readonly protocolDataSet?: 'protocolData';
}

/** An operator override, which drains or blocks an instance regardless of what the instance reports. */
export interface Override {
  /** The override action: drain or block. */
  readonly action: string;
  readonly actor: string;
  readonly reason: string;
  /** Expiry time of the override in Unix milliseconds. If 0, it applies until it is removed. */
  readonly until: number;
  /** Revision at which the override was set. */
  readonly revision: number;
  /** Set if the override is the drain of this host, and not one of the instance itself. */
  readonly host: string;
}

/** A named health check of an instance, with its current result. */
export interface HealthCheck {
  /** Unique among the checks of one instance. */
  readonly id: string;
  /** How the check gets its results: ttl, http, tcp, grpc or custom. */
  readonly kind: string;
  /**
   * One of passing, warning or critical. A critical check makes an instance in state UP DOWN. An
   * instance with a warning still receives traffic.
   */
  readonly status: string;
  /**
   * Describes the result that last changed the status, such as "503: database unreachable". The
   * text is untrusted: escape it before displaying it.
   */
  readonly output: string;
  /** Time at which the status last changed, in Unix milliseconds by the leader's clock. */
  readonly since: number;
  /** True if the check is critical because there was no response or no heartbeat at all. */
  readonly timedOut: boolean;
  /** True if the check is critical because its connection was refused, or its host name is unknown. */
  readonly connectFailed: boolean;
  /**
   * Set if members run the check: the one whose result is shown, and all that could not reach the
   * target at their last attempt.
   */
  readonly probers: readonly Prober[];
  /** True while the check has had no result, or none since the end of a drain. */
  readonly pending: boolean;
  readonly recheckRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly recheckRevisionSet?: 'recheckRevision';
}

/** A member that runs a probe. */
export interface Prober {
  readonly member: string;
  /** One of responded, unreachable, or forbidden (the target is not in the member's allowlist). */
  readonly outcome: string;
}

/**
 * Maintenance mode, which an instance's owner sets. The instance is DOWN meanwhile, and its checks
 * keep their own statuses.
 */
export interface Maintenance {
  /** "instance" covers one instance, and "host" covers all instances that a host registers. */
  readonly scope: string;
  readonly reason: string;
}

/** The health of an instance. It is stored beside the instance's node, not in the node's data. */
export interface InstanceHealth {
  readonly checks: readonly HealthCheck[];
  readonly maintenance: readonly Maintenance[];
  /** Revision of the latest change to the other fields. */
  readonly revision: number;
  /** See `Instance.annotations`. */
  readonly annotations: Readonly<Record<string, string>>;
}

export interface WatchResponse {
  readonly snapshot: Snapshot | undefined;
  readonly events: Events | undefined;
  /** All events up to this revision have been delivered. */
  readonly bookmark: number | undefined;
  /** The member has had no recent confirmation from a leader, so the delivered data may be stale. */
  readonly stale: Stale | undefined;
  /** The stream is no longer stale, and all events up to this revision have been delivered. */
  readonly live: number | undefined;
  /** If set, the message has nothing else. */
  readonly heartbeat: Heartbeat | undefined;
  /**
   * The cluster epoch that this stream's revisions belong to. Set only in the first message that is
   * not a heartbeat.
   */
  readonly clusterEpoch: string;
  /** Name of the oneof field that is set. */
  readonly kind?: 'snapshot' | 'events' | 'bookmark' | 'stale' | 'live';
}

/**
 * A heartbeat shows that the member runs and that the connection works, but not that the member's
 * data is current. A client asks for heartbeats with `heartbeat_interval_ms`, which must be at least
 * 250. The stream then starts with a heartbeat, and has one whenever it would otherwise be idle for
 * that long. If it starts with another message, the member is too old to send any.
 *
 * A client that has waited three intervals for a message should move to another member.
 */
export interface Heartbeat {
  /**
   * The size of the next message if that exceeds 16 KiB, and otherwise 0. A slow link needs time for
   * a large message, so wait one more second for each 16 KiB.
   */
  readonly nextMessageBytes: number;
}

export interface Snapshot {
  /**
   * One chunk of the snapshot. Clients must not use the snapshot until it is `complete`. Events
   * that arrive between chunks apply to the nodes received so far.
   */
  readonly nodes: readonly SnapshotNode[];
  readonly revision: number;
  readonly complete: boolean;
  /**
   * True if this is a resync snapshot, which replaces events that were missed because the history
   * was compacted or the client was too slow.
   */
  readonly resync: boolean;
  /** True if the snapshot has restarted. The client must discard the chunks received so far. */
  readonly restarted: boolean;
  /**
   * True if the resync happened because the requested revision belongs to another cluster epoch.
   * The client must discard all state from that epoch.
   */
  readonly epochChanged: boolean;
  /**
   * Milliseconds since the cluster resumed after its last restore or recovery; 0 if it had none.
   * During the first minute, a client's earlier list of instances may be better than the snapshot.
   */
  readonly epochAgeMs: number;
}

export interface SnapshotNode {
  readonly node: Node | undefined;
  readonly override: Override | undefined;
  readonly health: InstanceHealth | undefined;
  readonly protocolData: ProtocolData | undefined;
  /** Name of the oneof field that is set. */
  readonly protocolDataSet?: 'protocolData';
}

export interface Events {
  readonly revision: number;
  readonly events: readonly Event[];
  /** True if this revision's events did not fit in one message and continue in the next. */
  readonly more: boolean;
}

export interface Stale {
  /** Milliseconds since a leader last confirmed that the member is up to date. */
  readonly ageMs: number;
  /**
   * On session streams: true if no other member can serve either, because the cluster has no leader
   * or an overloaded one, so that the client should stay. The message is repeated when this changes.
   */
  readonly clusterWide: boolean;
}
