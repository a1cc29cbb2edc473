/** Generated from proto/rollcall/v1/cluster.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type { ErrorDetail } from './errors.js';
import type {
  ActiveRequestsRequest,
  ActiveRequestsResponse,
  TrafficRequest,
  TrafficResponse,
} from './traffic.js';
import type { Heartbeat } from './tree.js';

export type Cluster = {
  /** Returns the status of the responding member and its view of the cluster. */
  readonly Status: Method<StatusRequest, StatusResponse>;
  /** Lists the cluster members, as seen by the responding member. */
  readonly Members: Method<MembersRequest, MembersResponse>;
  /** Returns the audit log of operator actions, newest first. */
  readonly Audit: Method<AuditRequest, AuditResponse>;
  /**
   * Returns recent cluster events observed by the responding member. For operator actions, use
   * Audit.
   */
  readonly Events: Method<EventsRequest, EventsResponse>;
  /**
   * Lists the clients that watch services through the responding member, with stale and lagging
   * clients first.
   */
  readonly Subscribers: Method<SubscribersRequest, SubscribersResponse>;
  /**
   * Returns the call statistics that clients have reported to all members. Includes only services
   * that the caller may read.
   */
  readonly Traffic: Method<TrafficRequest, TrafficResponse>;
  /**
   * Counts the requests that SDKs and agents still have in flight on instances that get no new ones.
   * Includes only instances that the caller may read.
   */
  readonly ActiveRequests: Method<ActiveRequestsRequest, ActiveRequestsResponse>;
  /**
   * Runs diagnostics on the responding member: its process, its host and its connectivity to other
   * members. Writes a few kilobytes to disk and takes up to two seconds.
   */
  readonly Diagnose: Method<DiagnoseRequest, DiagnoseResponse>;
  /**
   * Forwards a request to the named member over the peer network, so that a client needs to reach
   * only one member. Responds within half of the caller's deadline.
   */
  readonly ForwardToMember: Method<ForwardToMemberRequest, ForwardToMemberResponse>;
  /** Returns the slowest recent requests handled by the responding member. */
  readonly SlowRequests: Method<SlowRequestsRequest, SlowRequestsResponse>;
  /**
   * Returns the nodes with the most data and the nodes with the most children. Scans the entire
   * tree.
   */
  readonly LargestNodes: Method<LargestNodesRequest, LargestNodesResponse>;
  /**
   * Adds, promotes or removes a member, transfers leadership, sets the target number of voters, or
   * upgrades the cluster version. Any member accepts the request and forwards it to the leader.
   */
  readonly ChangeMember: Method<ChangeMemberRequest, ChangeMemberResponse>;
  /**
   * Streams a snapshot of the full state at one revision, which includes every write acknowledged
   * before the call. `rollcall backup save` writes it to a file.
   */
  readonly Backup: Method<BackupRequest, BackupResponse>;
  /**
   * Lists namespaces, which are isolated partitions of the cluster. A call runs in the namespace
   * named by its `rollcall-namespace` header, otherwise in its token's namespace, otherwise in the
   * default namespace. The three namespace RPCs must be called in the default namespace.
   */
  readonly Namespaces: Method<NamespacesRequest, NamespacesResponse>;
  readonly CreateNamespace: Method<CreateNamespaceRequest, CreateNamespaceResponse>;
  readonly RemoveNamespace: Method<RemoveNamespaceRequest, RemoveNamespaceResponse>;
};

export type NamespacesRequest = Readonly<Record<never, never>>;

export interface Namespace {
  readonly name: string;
  /** Number of nodes in the namespace, excluding its root. */
  readonly nodes: number;
  readonly sessions: number;
  /** Maximum number of nodes in the namespace, from the quota on its root path. 0 means unlimited. */
  readonly maxNodes: number;
  /** Maximum number of bytes in the namespace, from the quota on its root path. 0 means unlimited. */
  readonly maxBytes: number;
}

export interface NamespacesResponse {
  /** The namespaces sorted by name, with the default namespace first. */
  readonly namespaces: readonly Namespace[];
  readonly revision: number;
}

export interface CreateNamespaceRequest {
  readonly name: string;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
}

export interface CreateNamespaceResponse {
  readonly revision: number;
}

export interface RemoveNamespaceRequest {
  readonly name: string;
  /**
   * If true, also deletes the namespace's nodes; otherwise removing a non-empty namespace fails.
   * Removal always fails while the namespace has sessions.
   */
  readonly recursive: boolean;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
}

export interface RemoveNamespaceResponse {
  readonly revision: number;
}

export type StatusRequest = Readonly<Record<never, never>>;

export interface StatusResponse {
  readonly clusterId: string;
  readonly memberId: string;
  readonly name: string;
  readonly version: string;
  /** Name of the current leader, or empty if this member knows of none. */
  readonly leader: string;
  /** True if a quorum has confirmed the leader within the last 1.5 seconds. */
  readonly hasQuorum: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /**
   * Number of open sessions. Callers outside the default namespace get 0 for `sessions`, `watches`,
   * `nodes`, `services` and `connections`.
   */
  readonly sessions: number;
  readonly watches: number;
  readonly nodes: number;
  readonly services: number;
  readonly uptimeMs: number;
  /** Milliseconds since a leader last confirmed that this member is up to date. */
  readonly confirmationAgeMs: number;
  /** Number of open client connections. */
  readonly connections: number;
  /** Oldest revision from which a watch can resume without a snapshot. */
  readonly compactRevision: number;
  /** Revision of the latest checkpoint on disk. */
  readonly checkpointIndex: number;
  /** Free space on the data directory's file system, or 0 if unknown. */
  readonly diskFreeBytes: number;
  /** Disk health: "ok", or "stalled" if a log write has been pending for too long. */
  readonly disk: string;
  /**
   * True if the members' states have diverged and no majority agrees. The member then serves no
   * requests.
   */
  readonly corrupt: boolean;
  /**
   * Cluster generation. Starts at 1 and increases with each disaster recovery from quorum loss;
   * `cluster_id` does not change.
   */
  readonly generation: number;
  /**
   * The cluster version determines which formats may be written to the log and the state. It
   * increases once all members support the next version and an operator approves the upgrade.
   */
  readonly clusterVersion: number;
  /** Highest cluster version that this member's build supports. */
  readonly maxSupportedVersion: number;
  /**
   * Target number of voting members. If 0 (unset), the cluster uses three voters or a higher odd
   * number.
   */
  readonly targetVoters: number;
  /** Expiry time of the member's certificate in Unix milliseconds, or 0 if it has no certificate. */
  readonly certificateExpiresAt: number;
  /** True if the cluster version is upgraded automatically, without operator approval. */
  readonly autoUpgrade: boolean;
  /** Current time on the member's host, in Unix milliseconds. */
  readonly time: number;
  /**
   * Number of requests served since startup. 0 for callers without cluster-wide `operate`
   * permission.
   */
  readonly requests: number;
  /**
   * Highest request latency in the last one to two minutes. 0 for callers without cluster-wide
   * `operate` permission.
   */
  readonly longestRequestMs: number;
  /**
   * CPU time used by the member's process, in milliseconds. 0 for callers without cluster-wide
   * `operate` permission.
   */
  readonly cpuMs: number;
  /**
   * Number of clients with an open session stream on this member, which excludes idle
   * connections. 0 for callers outside the default namespace.
   */
  readonly clients: number;
  /** Access control mode: open, report or enforce. */
  readonly accessMode: string;
  /**
   * Tokens that expire soon or have just expired, earliest first; at most 20. A client sees its own
   * token and the tokens of namespaces in which it has `operate /`.
   */
  readonly expiringTokens: readonly ExpiringToken[];
  /** Total number of expiring tokens visible to the client, including those beyond the first 20. */
  readonly expiringTokenCount: number;
  /** Port of this member's xDS listener, or 0 if it has none. */
  readonly xdsPort: number;
  /** Absent for callers outside the default namespace. */
  readonly storage: StorageStatus | undefined;
}

/** The storage quota, which limits the whole replicated state. */
export interface StorageStatus {
  /** Estimated memory of the state. It is the same on every member at the same revision. */
  readonly usedBytes: number;
  /** The quota in force. It is 0, for no limit, until the first leader has proposed the default. */
  readonly limitBytes: number;
  /** The largest usage that fits the memory of every voter, or 0 if unknown. */
  readonly capacityBytes: number;
  /** True if an operator has set the limit. */
  readonly isConfigured: boolean;
}

/** A token that expires soon. */
export interface ExpiringToken {
  /** Token name: NAME, or NAMESPACE/NAME outside the default namespace. */
  readonly name: string;
  /** Expiry time of the token, in Unix milliseconds. */
  readonly expiresAt: number;
}

export type MembersRequest = Readonly<Record<never, never>>;

export interface MemberInfo {
  readonly id: string;
  readonly name: string;
  /** Client address of the member, as HOST:PORT. */
  readonly address: string;
  readonly peerAddress: string;
  readonly httpAddress: string;
  /**
   * Role of the member: leader, follower, candidate, learner, fenced (stopped after a log fork),
   * quarantined (its disk was damaged and its state is being refetched), or unreachable (no recent
   * contact).
   */
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly pid: number;
  readonly version: string;
  /** Disk health: "ok" or "stalled". */
  readonly disk: string;
  /**
   * Highest cluster version that the member's build supports, or 0 if the member has not reported
   * it.
   */
  readonly maxSupportedVersion: number;
  /**
   * Peer address in the cluster configuration, which other members dial. `peer_address` is the
   * address that the member itself advertises.
   */
  readonly configuredAddress: string;
  /** True if the member is a voter and counts toward quorum; false for a learner. */
  readonly voter: boolean;
  /**
   * Peer authentication mode of the member's peer port. This matters because peers have full
   * access.
   * - required: peers must authenticate.
   * - accepted: peers may authenticate, but unauthenticated peers are also allowed.
   * - none: no peer is authenticated.
   * - unknown: the member has not reported its mode.
   */
  readonly peerAuth: string;
  /**
   * For how long the responding member has had no contact with this one, in milliseconds, or 0 if
   * it is reachable. It is at most the uptime of the responding member.
   */
  readonly unreachableMs: number;
}

export interface MembersResponse {
  readonly members: readonly MemberInfo[];
}

export interface AuditRequest {
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size, at most 1000 (0 means 1000). */
  readonly limit: number;
  /**
   * Pagination cursor: returns entries before this revision. Use the `next_before` of the previous
   * response, or 0 to start at the newest entry.
   */
  readonly before: number;
  /**
   * If true, also lists each change that replaced or deleted a value retained in the value history
   * (`Tree.History`). Each change appears once, with the node path as subject.
   */
  readonly values: boolean;
}

export interface AuditEntry {
  readonly revision: number;
  /** Time of the action in Unix milliseconds, by the leader's clock. */
  readonly time: number;
  /**
   * The audited action, one of:
   * - Hosts: hostDrain, hostUndrain, hostDrainExpired, hostRemove.
   * - Regions: regionAdd, regionRemove.
   * - Instances, sessions and settings: drain, block, deregister, undrain, overrideExpired,
   * revoke, settings, quota, storageQuota, promote, resetPrimary.
   * - Membership: memberAdd, memberPromote, memberDemote, memberRemove, memberMove (address
   * change), memberVoters (target voter count), recover, restore, upgrade (cluster version).
   * - Administration: access, namespace, forget (value history purged).
   * - Node values: change, delete.
   */
  readonly action: string;
  /**
   * Target of the action: "service/id", a service, a path (with a count of further paths), a
   * session ID, a member name, a voter count or a cluster version.
   */
  readonly subject: string;
  /** The actor. "as member:NAME" means that the named member performed the action automatically. */
  readonly actor: string;
  readonly reason: string;
  /**
   * For the action "settings": the old and new values, such as "policy: p2c → random", in at most
   * 1,024 bytes. Empty if the client may not read the service, or if an ACL restricted reading it.
   */
  readonly changes: string;
}

export interface AuditResponse {
  readonly entries: readonly AuditEntry[];
  readonly revision: number;
  /** Cursor for the next page, or 0 on the last page. */
  readonly nextBefore: number;
}

export interface EventsRequest {
  /** Omits events that ended before this time, in Unix milliseconds. */
  readonly since: number;
  /**
   * Instance to filter by, as "service/id". If set, the response has only the event for that
   * instance's latest deregistration, and omits the other instances that left with it.
   */
  readonly instance: string;
  /**
   * Part of the name of an instance or of a host. If set, bulk changes have `matches`. The instance
   * with exactly this ID or name also gets health events for changes that are summed with others.
   */
  readonly find: string;
}

/**
 * An attribute value, such as a zone, shared by instances that registered or deregistered at about
 * the same time.
 */
export interface CommonAttribute {
  /**
   * Attribute name: service, reason, zone, host, member (the member that their sessions were
   * attached to) or version (the tag).
   */
  readonly name: string;
  readonly value: string;
  readonly count: number;
}

/** A group of instances that registered or deregistered at about the same time. */
export interface BulkChangeEvent {
  /**
   * Kind of change: joined, lost (timed out or disconnected), left (deregistered by itself or by an
   * operator), replaced (taken over by other registrations), or suspect (timed out and served as a
   * last resort).
   */
  readonly kind: string;
  /** Time of the last change in the group, in Unix milliseconds. */
  readonly until: number;
  readonly revision: number;
  readonly count: number;
  /** The first few affected instances, as "service/id". */
  readonly names: readonly string[];
  /** Number of instances sampled to compute the common attributes. */
  readonly sample: number;
  /**
   * The most common value of each attribute, in the order in which CommonAttribute lists the
   * attributes.
   */
  readonly commonAttributes: readonly CommonAttribute[];
  /**
   * True if the event was reconstructed from stored deregistration records. Only the latest records
   * of each service are retained, so `count` may be too low.
   */
  readonly partial: boolean;
  /** The first few affected instances that match the request's `find`, as "service/id on host". */
  readonly matches: readonly string[];
}

/**
 * A change of one health check or of an instance's maintenance mode. The repetitions of a flapping
 * check are merged, and the time of the ClusterEvent is that of the latest one.
 */
export interface HealthChangeEvent {
  /** Time of the first merged change, in Unix milliseconds. */
  readonly firstTime: number;
  /** Revision of the latest change. */
  readonly revision: number;
  /** Number of merged changes. */
  readonly count: number;
  readonly service: string;
  /** Instance ID. Empty if the event sums the changes of a service that already has several events. */
  readonly id: string;
  /** Check ID. Empty for maintenance mode, and if `id` is empty. */
  readonly check: string;
  /** The latest status: passing, warning or critical. Maintenance mode is critical while it lasts. */
  readonly status: string;
  /** The start of the latest output that was not passing, or of the reason for the maintenance. */
  readonly output: string;
}

/** A decision about an instance's claim to the primary role. */
export interface PrimaryChangeEvent {
  readonly revision: number;
  readonly service: string;
  readonly id: string;
  /** The new value of the instance's annotation `primary`. */
  readonly status: string;
}

/** A leader change observed by the responding member, including its own election. */
export interface LeaderEvent {
  readonly term: number;
  /** Name of the new leader. Empty if there has been no leader since this event. */
  readonly leader: string;
  /** How long the cluster had no leader before this event, in milliseconds. */
  readonly leaderlessMs: number;
}

/** A warning or error from the responding member's log. */
export interface LogEvent {
  /** Log level: warn or error. */
  readonly level: string;
  /** Stable event name, which does not change when the message text does. */
  readonly event: string;
  readonly text: string;
}

export interface ClusterEvent {
  /** Time of the event, in Unix milliseconds. */
  readonly time: number;
  readonly bulkChange: BulkChangeEvent | undefined;
  readonly leader: LeaderEvent | undefined;
  readonly log: LogEvent | undefined;
  readonly health: HealthChangeEvent | undefined;
  readonly primary: PrimaryChangeEvent | undefined;
  readonly region: RegionChangeEvent | undefined;
  /** Name of the oneof field that is set. */
  readonly kind?: 'bulkChange' | 'leader' | 'log' | 'health' | 'primary' | 'region';
}

/** The start or the end of a service's failover to a region, or a change of a link's state. */
export interface RegionChangeEvent {
  readonly revision: number;
  readonly region: string;
  /** Empty for a change of the link. */
  readonly service: string;
  /** For a service: failover or failback. For a link: pending, current, stale or expired. */
  readonly change: string;
}

export interface EventsResponse {
  /** Name of the responding member. */
  readonly member: string;
  /** Time since which the member has observed all events directly, in Unix milliseconds. */
  readonly since: number;
  /** The events, oldest first. If they do not all fit in one response, the oldest are omitted. */
  readonly events: readonly ClusterEvent[];
}

export interface SubscribersRequest {
  /** Service to filter by. If empty, lists the clients of all services. */
  readonly service: string;
  /** Maximum number of clients to return, at most 1000 (0 means 1000). */
  readonly limit: number;
}

/** A client that watches services through the responding member. */
export interface Subscriber {
  /** The client's address and its authenticated identities. */
  readonly identities: readonly string[];
  /** ID of the session that the client is attached to, or 0 if none. */
  readonly session: number;
  /** The client's own description: its label, or the node ID of an xDS client. May be empty. */
  readonly label: string;
  /**
   * One of: current; behind (the client is not keeping up with events); stale (the client was
   * notified that this member has lost contact with the leader).
   */
  readonly state: string;
  /** How long the client has been lagging, in milliseconds. */
  readonly behindMs: number;
  /** The services that the client watches, at most 20. `*` is a watch of all services. */
  readonly services: readonly string[];
  /** Number of service watches that the client has open. */
  readonly watches: number;
  /** Name to display: the label, or else the authenticated identities, or else the address. */
  readonly name: string;
  /** One of: sdk; grpc (any other streaming call of this API); sse; xds; zookeeper. */
  readonly protocol: string;
  /** Library and version that an xDS or SSE client reports. Empty if unknown. */
  readonly userAgent: string;
  /** The last update that the client rejected on its current stream. Unset if there is none. */
  readonly rejectedUpdate: RejectedUpdate | undefined;
}

/** An update that an xDS client has rejected (a NACK). The client keeps its previous data. */
export interface RejectedUpdate {
  /** Type of the rejected resources, such as "Cluster". */
  readonly resourceType: string;
  /** The client's own explanation, truncated if it is long. */
  readonly reason: string;
  /** When the member received the rejection, in Unix milliseconds. */
  readonly time: number;
}

export interface SubscribersResponse {
  /** Name of the responding member. */
  readonly member: string;
  readonly subscribers: readonly Subscriber[];
  /**
   * Number of clients that are up to date. `current`, `behind` and `stale` also count clients
   * omitted because of `limit`.
   */
  readonly current: number;
  readonly behind: number;
  readonly stale: number;
  /** The calls that clients have reported to this member, busiest first and at most `limit`. */
  readonly traffic: readonly CallerRate[];
}

/**
 * The calls from the clients of one name to one service, in this minute and the previous one. A
 * connection whose requests the client cannot see counts as one call.
 */
export interface CallerRate {
  /**
   * The client's label, or else its identities or its address. Empty for the sum of the clients
   * that the member does not track individually.
   */
  readonly caller: string;
  readonly service: string;
  readonly perSecond: number;
  readonly failuresPerSecond: number;
  /**
   * The period that the rates cover, which ends now. It is shorter on a member that has only just
   * begun to receive reports, so weight the rates of several members by it.
   */
  readonly windowMs: number;
}

export type DiagnoseRequest = Readonly<Record<never, never>>;

export interface DiagnoseResponse {
  /** The Node.js version. */
  readonly runtime: string;
  /** The operating system version. */
  readonly system: string;
  readonly openFiles: number | undefined;
  readonly openFilesMax: number | undefined;
  /** Configured maximum number of client connections. */
  readonly connectionsMax: number;
  readonly residentBytes: number;
  /** Memory limit of the member's container, or else the total memory of its host. */
  readonly memoryBytes: number;
  readonly heapBytes: number;
  readonly heapBytesMax: number;
  readonly swappedBytes: number | undefined;
  /** System load average over the last minute. */
  readonly loadAverage: number;
  readonly processors: number;
  /** Maximum event-loop lag measured during the diagnostics, in milliseconds. */
  readonly eventLoopLagMs: number;
  readonly diskFreeBytes: number | undefined;
  readonly diskBytes: number | undefined;
  /** Latencies of small fsynced test writes to the data directory, in ascending order. */
  readonly writesMs: readonly number[];
  /** Error message if the test writes failed or timed out; otherwise empty. */
  readonly writeError: string;
  readonly peerProbes: readonly PeerProbe[];
  /**
   * Error message if updated certificate files could not be loaded. Empty if the latest files are
   * in use.
   */
  readonly certificateError: string;
  /** Duration of the member's current overload. 0 if there is none, or it is under five seconds. */
  readonly overloadedMs: number;
  /** The five largest parts of the storage quota's usage, largest first. */
  readonly storageConsumers: readonly StorageConsumer[];
  /** The identity whose locks and sessions without instances use the most of the storage quota. */
  readonly largestClient: StorageConsumer | undefined;
  /** The names of the JWT issuers whose rules contain their keys, which do not follow a rotation. */
  readonly pinnedIssuers: readonly string[];
  /** Name of the oneof field that is set. */
  readonly openFilesKnown?: 'openFiles';
  /** Name of the oneof field that is set. */
  readonly openFilesMaxKnown?: 'openFilesMax';
  /** Name of the oneof field that is set. */
  readonly swappedBytesKnown?: 'swappedBytes';
  /** Name of the oneof field that is set. */
  readonly diskFreeBytesKnown?: 'diskFreeBytes';
  /** Name of the oneof field that is set. */
  readonly diskBytesKnown?: 'diskBytes';
}

export interface StorageConsumer {
  /** A subtree, "namespace NAME", "sessions", "other", or an identity. */
  readonly name: string;
  readonly bytes: number;
}

/** Result of a connectivity probe from the responding member to a port of another member. */
export interface PeerProbe {
  readonly member: string;
  /** The probed port: "peer" or "client". */
  readonly port: string;
  /** The probed address, as HOST:PORT. */
  readonly address: string;
  /** Time to establish the connection, in milliseconds. */
  readonly ms: number;
  /** Error message if the connection failed; otherwise empty. */
  readonly error: string;
}

export interface ForwardToMemberRequest {
  /** Name of the member to forward the request to. */
  readonly member: string;
  /**
   * The Cluster method to call. It must be one that each member serves locally: Status, Members,
   * Events, Subscribers, Traffic, ActiveRequests, Diagnose, SlowRequests or LargestNodes.
   */
  readonly method: string;
  /** The serialized request message of that method. */
  readonly request: Uint8Array;
}

export interface ForwardToMemberResponse {
  /** The serialized response message of the forwarded method. */
  readonly response: Uint8Array | undefined;
  /** Set if the target member rejected the request or did not respond. */
  readonly error: ErrorDetail | undefined;
  /** Name of the oneof field that is set. */
  readonly result?: 'response' | 'error';
}

export interface SlowRequestsRequest {
  /**
   * Returns only requests since this time, in Unix milliseconds. Slow requests are retained for one
   * hour.
   */
  readonly since: number;
}

export interface SlowRequest {
  /** Time at which the request completed, in Unix milliseconds. */
  readonly time: number;
  /** Method name as it appears in the metrics, such as "Tree/Get". */
  readonly method: string;
  /** Result of the request: "OK" or an error code. */
  readonly code: string;
  readonly ms: number;
  /** Target of the request: a path, or a service and instance. */
  readonly subject: string;
  /** Address of the client that sent the request. */
  readonly from: string;
}

export interface SlowRequestsResponse {
  /** Name of the responding member. */
  readonly member: string;
  /** The requests, slowest first. */
  readonly requests: readonly SlowRequest[];
}

export interface LargestNodesRequest {
  /** Number of nodes to return in each list, at most 100. Default (0): 10. */
  readonly count: number;
}

export interface LargeNode {
  readonly path: string;
  readonly bytes: number;
  readonly children: number;
}

export interface LargestNodesResponse {
  readonly byBytes: readonly LargeNode[];
  readonly byChildren: readonly LargeNode[];
}

export interface BackupRequest {
  /** If nonzero, the stream has heartbeats. See `Heartbeat`. */
  readonly heartbeatIntervalMs: number;
}

export interface BackupResponse {
  /**
   * One block of the backup, in an internal format. The first block identifies the cluster and the
   * point in time; the others hold the state.
   */
  readonly block: Uint8Array;
  /** If set, the message has nothing else. */
  readonly heartbeat: Heartbeat | undefined;
}

export interface ChangeMemberRequest {
  /**
   * The membership action:
   * - add: admits a joining member that is waiting under a previously removed name. It starts as a
   * learner and becomes a voter once it has caught up.
   * - promote: makes a learner a voter.
   * - remove: removes the member and blocks its name from rejoining.
   * - lead: transfers leadership to the member.
   * - voters: sets the target number of voters. Takes `voters` instead of `name`.
   * - upgrade: raises the cluster version to the highest that all members support. Members can no
   * longer be downgraded afterwards.
   */
  readonly action: string;
  readonly name: string;
  /** If true, only reports the effect of the action without applying it. */
  readonly dryRun: boolean;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
  /** For the "voters" action: the target number of voters (3, 5 or 7). */
  readonly voters: number;
  /** For the "upgrade" action: if true, future cluster version upgrades happen automatically. */
  readonly auto: boolean;
}

export interface ChangeMemberResponse {
  /** Human-readable description of the action's effect on the quorum. */
  readonly text: string;
  /** Revision of the change, or 0 if nothing changed. */
  readonly revision: number;
}
