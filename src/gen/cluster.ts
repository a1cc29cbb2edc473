/** Generated from proto/rollcall/v1/cluster.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type { CallsRequest, CallsResponse } from './calls.js';
import type { ErrorDetail } from './errors.js';

export type Cluster = {
  /** The answering member's own view. */
  readonly Status: Method<StatusRequest, StatusResponse>;
  readonly Members: Method<MembersRequest, MembersResponse>;
  /** Operators' acts, newest first. */
  readonly Audit: Method<AuditRequest, AuditResponse>;
  /** What has happened of late, as the answering member saw it. Operators' acts stand in Audit. */
  readonly Events: Method<EventsRequest, EventsResponse>;
  /** Who watches services through the answering member, the worst off first. */
  readonly Callers: Method<CallersRequest, CallersResponse>;
  /** How calls to services went, as their callers have told all members. Of services that whoever asks may read. */
  readonly Calls: Method<CallsRequest, CallsResponse>;
  /**
   * What the answering member finds out about its process, its machine and its way to the others. Writes a few kilobytes
   * to its disk, and takes up to two seconds.
   */
  readonly Diagnose: Method<DiagnoseRequest, DiagnoseResponse>;
  /**
   * Puts a question about one member to that member, over the members' own ways: whoever reaches one of them learns of all.
   * It is answered within half the time that its caller gives.
   */
  readonly ForwardToMember: Method<ForwardToMemberRequest, ForwardToMemberResponse>;
  /** The requests to the answering member that took longest. */
  readonly SlowRequests: Method<SlowRequestsRequest, SlowRequestsResponse>;
  /** The nodes that hold most, and those with most children. The member walks over the whole tree. */
  readonly LargestNodes: Method<LargestNodesRequest, LargestNodesResponse>;
  /**
   * Adds, promotes or removes a member, hands it the lead, says how many are to vote, or that the cluster version rises.
   * The leader does it, whoever is asked.
   */
  readonly ChangeMember: Method<ChangeMemberRequest, ChangeMemberResponse>;
  /**
   * The whole state at one revision, which holds every change acknowledged before the call: `rollcall backup save` makes
   * a file of it.
   */
  readonly Backup: Method<BackupRequest, BackupResponse>;
  /**
   * Parts of the cluster that know nothing of each other. A call is in the one that its header `rollcall-namespace` names;
   * without it in that of its token, or in the default one, where these three are asked.
   */
  readonly Namespaces: Method<NamespacesRequest, NamespacesResponse>;
  readonly CreateNamespace: Method<CreateNamespaceRequest, CreateNamespaceResponse>;
  readonly RemoveNamespace: Method<RemoveNamespaceRequest, RemoveNamespaceResponse>;
};

export type NamespacesRequest = Readonly<Record<never, never>>;

export interface Namespace {
  readonly name: string;
  /** Besides its root. */
  readonly nodes: number;
  readonly sessions: number;
  /** Of the whole of it: a quota on its "/". 0: no bound of that kind. */
  readonly maxNodes: number;
  readonly maxBytes: number;
}

export interface NamespacesResponse {
  /** The default one first, then by name. */
  readonly namespaces: readonly Namespace[];
  readonly revision: number;
}

export interface CreateNamespaceRequest {
  readonly name: string;
  /** For the audit. */
  readonly actor: string;
  readonly reason: string;
}

export interface CreateNamespaceResponse {
  readonly revision: number;
}

export interface RemoveNamespaceRequest {
  readonly name: string;
  /** With its nodes; otherwise it is refused while there are some. Sessions keep it in any case. */
  readonly recursive: boolean;
  /** For the audit. */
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
  /** Name of the leader it follows; empty when it knows none. */
  readonly leader: string;
  /** A leader has been confirmed by a quorum within the last 1.5 seconds. */
  readonly hasQuorum: boolean;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  /** These and the number of connections say 0 to callers of another namespace than the default one. */
  readonly sessions: number;
  readonly watches: number;
  readonly nodes: number;
  readonly services: number;
  readonly uptimeMs: number;
  /** Milliseconds since the last confirmation by a leader. */
  readonly confirmationAgeMs: number;
  /** Connections of clients now. */
  readonly connections: number;
  /** Watches resume without a snapshot after this revision or a later one. */
  readonly compactRevision: number;
  /** The state on disk, apart from the log, is of this revision. */
  readonly checkpointIndex: number;
  /** Free on the disk of the data directory; 0 when it cannot be told. */
  readonly diskFreeBytes: number;
  /** ok, or stalled: a write to its log has been under way too long. */
  readonly disk: string;
  /** Members disagree about the state and no majority holds one: nothing is served. */
  readonly corrupt: boolean;
  /** 1 at first, one more with each recovery of a lost majority. `cluster_id` stays the same. */
  readonly generation: number;
  /** What may be written into log and state: rises once every member knows the next version and an operator says so. */
  readonly clusterVersion: number;
  /** The newest cluster version that the build of this member knows. */
  readonly maxSupportedVersion: number;
  /** So many members are to vote; 0: nobody has said, and three are, or an odd number above. */
  readonly targetVoters: number;
  /** When the member's certificate ends, milliseconds since 1970; 0: it has none. */
  readonly certificateExpiresAt: number;
  /** The cluster version rises without an operator. */
  readonly autoUpgrade: boolean;
  /** By the clock of its machine, milliseconds since 1970. */
  readonly time: number;
  /**
   * Requests answered since its start, and the longest answer of the last minute or two. These and `cpu_ms` say 0 to callers who
   * may not operate the whole cluster.
   */
  readonly requests: number;
  readonly longestRequestMs: number;
  /** Processor time that its process has taken. */
  readonly cpuMs: number;
  /** Streams of clients that use this member. Spare connections have none. 0 to callers of another namespace. */
  readonly clients: number;
  /** Whether rules of access hold: open, report or enforce. */
  readonly accessMode: string;
  /**
   * Tokens that expire soon or have just expired, earliest first; at most 20. A client sees its own
   * token, and those of the namespaces in which it has `operate /`.
   */
  readonly expiringTokens: readonly ExpiringToken[];
  /** The number of such tokens that the client may see, including those beyond the first 20. */
  readonly expiringTokenCount: number;
}

export interface ExpiringToken {
  /** NAME, or NAMESPACE/NAME for a token of another namespace than the default. */
  readonly name: string;
  /** Milliseconds since 1970. */
  readonly expiresAt: number;
}

export type MembersRequest = Readonly<Record<never, never>>;

export interface MemberInfo {
  readonly id: string;
  readonly name: string;
  /** Where clients reach it: HOST:PORT. */
  readonly address: string;
  readonly peerAddress: string;
  readonly httpAddress: string;
  /**
   * leader, follower, candidate, learner, quarantined (its disk was damaged and its state is being
   * refetched); unreachable when it has not been heard of lately.
   */
  readonly role: string;
  readonly term: number;
  readonly commitIndex: number;
  readonly appliedIndex: number;
  readonly pid: number;
  readonly version: string;
  /** ok, or stalled. */
  readonly disk: string;
  /** The newest cluster version that its build knows; 0 when it has not been heard. */
  readonly maxSupportedVersion: number;
  /** Where the others look for it; `peer_address` is what it says itself. */
  readonly configuredAddress: string;
  /** It counts for majorities; others learn. */
  readonly voter: boolean;
  /**
   * Whether who comes to its peer port must prove to be a member, which may do everything. required. accepted: who has no proof
   * is taken at his word. none: everybody is. unknown: it has not been heard.
   */
  readonly peerAuth: string;
}

export interface MembersResponse {
  readonly members: readonly MemberInfo[];
}

export interface AuditRequest {
  readonly consistency: number;
  readonly minRevision: number;
  /** 0 or anything above 1000 means 1000. */
  readonly limit: number;
  /** Acts before this revision; from `next_before`. 0: from the newest. */
  readonly before: number;
  /** Also changes that ended a value which is kept (`Tree.History`), each once, with its path as subject. */
  readonly values: boolean;
}

export interface AuditEntry {
  readonly revision: number;
  /** Milliseconds since 1970, the leader's stamp. */
  readonly time: number;
  /**
   * drain, deregister, undrain, overrideExpired, revoke, settings, quota; of members memberAdd, memberPromote,
   * memberDemote, memberRemove, memberMove (to another address), memberVoters (how many are to vote), recover, restore and upgrade (of the
   * cluster version); access, namespace, forget (what a path held before); of values change and delete.
   */
  readonly action: string;
  /** "service/id", a service, a path (and how many more), a session's id, a member's name, a number of voters, or a cluster version. */
  readonly subject: string;
  /** "as member:NAME": that member did it by itself. */
  readonly actor: string;
  readonly reason: string;
}

export interface AuditResponse {
  readonly entries: readonly AuditEntry[];
  readonly revision: number;
  /** Not 0: more follow. */
  readonly nextBefore: number;
}

export interface EventsRequest {
  /** Milliseconds since 1970: what had ended by then is left out. */
  readonly since: number;
  /** "service/id": only the crowd in which this instance left last, which names it alone. */
  readonly instance: string;
}

/** So many of those that were looked at have this in common. */
export interface CommonAttribute {
  /** service, reason, zone, host, member (through which their sessions were attached), or version (the tag). */
  readonly name: string;
  readonly value: string;
  readonly count: number;
}

/** Instances that came or went together. */
export interface BulkChangeEvent {
  /**
   * joined; lost: without a word; left: by themselves or by somebody's hand; replaced: by other registrations; suspect:
   * timed out, and served as a last resort.
   */
  readonly kind: string;
  /** Of the last of them, milliseconds since 1970. */
  readonly until: number;
  readonly revision: number;
  readonly count: number;
  /** The first few, as "service/id". */
  readonly names: readonly string[];
  /** So many were looked at for the shares. */
  readonly sample: number;
  /** Of each trait the largest, in that order. */
  readonly commonAttributes: readonly CommonAttribute[];
  /** From the record of departures, which holds the last of each service only: there may have been more. */
  readonly partial: boolean;
}

/** The member began to follow another leader, or to lead. */
export interface LeaderEvent {
  readonly term: number;
  /** Its name; empty: there has been none since. */
  readonly leader: string;
  /** How long there was none before. */
  readonly leaderlessMs: number;
}

/** A warning or an error of the log of the member that answers. */
export interface LogEvent {
  /** warn or error. */
  readonly level: string;
  /** Its name, which stays when texts change. */
  readonly event: string;
  readonly text: string;
}

export interface ClusterEvent {
  /** Milliseconds since 1970. */
  readonly time: number;
  readonly bulkChange: BulkChangeEvent | undefined;
  readonly leader: LeaderEvent | undefined;
  readonly log: LogEvent | undefined;
  /** Which of its members is set. */
  readonly kind?: 'bulkChange' | 'leader' | 'log';
}

export interface EventsResponse {
  /** Name of the member that answers. */
  readonly member: string;
  /** Milliseconds since 1970: from then on it has seen everything itself. */
  readonly since: number;
  /** Oldest first. Of more than an answer holds, the newest. */
  readonly events: readonly ClusterEvent[];
}

export interface CallersRequest {
  /** Empty: of all services. */
  readonly service: string;
  /** 0 or anything above 1000 means 1000. */
  readonly limit: number;
}

export interface Caller {
  /** Its address, and what it has proven to be. */
  readonly identities: readonly string[];
  /** 0: it speaks for none. */
  readonly session: number;
  /** What it said of itself when it opened that session. */
  readonly label: string;
  /** stale: it was told that no leader stands behind this member. behind: it does not keep up. current. */
  readonly state: string;
  /** How long it has not kept up. */
  readonly behindMs: number;
  /** The first few that it watches. */
  readonly services: readonly string[];
  /** Of services. */
  readonly watches: number;
}

export interface CallersResponse {
  /** Name of the member that answers. */
  readonly member: string;
  readonly callers: readonly Caller[];
  /** Of all, also those left out. */
  readonly current: number;
  readonly behind: number;
  readonly stale: number;
}

export type DiagnoseRequest = Readonly<Record<never, never>>;

export interface DiagnoseResponse {
  /** Versions of Node.js and of the operating system. */
  readonly runtime: string;
  readonly system: string;
  readonly openFiles: number | undefined;
  readonly openFilesMax: number | undefined;
  /** Of clients, by its settings. */
  readonly connectionsMax: number;
  readonly residentBytes: number;
  /** Of its container, else of the machine. */
  readonly memoryBytes: number;
  readonly heapBytes: number;
  readonly heapBytesMax: number;
  readonly swappedBytes: number | undefined;
  /** Of the last minute. */
  readonly loadAverage: number;
  readonly processors: number;
  /** Longest time that its event loop was held up meanwhile. */
  readonly eventLoopLagMs: number;
  readonly diskFreeBytes: number | undefined;
  readonly diskBytes: number | undefined;
  /** What small writes to the data directory took until they were on disk, the shortest first. */
  readonly writesMs: readonly number[];
  /** Why they could not be made, or not in time; empty: they were. */
  readonly writeError: string;
  readonly peerProbes: readonly PeerProbe[];
  /** Why newer files of its certificate are not taken; empty: those in use are the newest. */
  readonly certificateError: string;
  /** Which of its members is set. */
  readonly openFilesKnown?: 'openFiles';
  /** Which of its members is set. */
  readonly openFilesMaxKnown?: 'openFilesMax';
  /** Which of its members is set. */
  readonly swappedBytesKnown?: 'swappedBytes';
  /** Which of its members is set. */
  readonly diskFreeBytesKnown?: 'diskFreeBytes';
  /** Which of its members is set. */
  readonly diskBytesKnown?: 'diskBytes';
}

/** From the answering member to a port of another. */
export interface PeerProbe {
  readonly member: string;
  /** peer: the members' own. client: where clients come. */
  readonly port: string;
  /** HOST:PORT. */
  readonly address: string;
  /** Until the connection stood. */
  readonly ms: number;
  /** Why there is none; empty: there is. */
  readonly error: string;
}

export interface ForwardToMemberRequest {
  /** Its name. */
  readonly member: string;
  /**
   * A method of this service that members answer for themselves: Status, Members, Events, Callers, Calls, Diagnose,
   * SlowRequests or LargestNodes.
   */
  readonly method: string;
  /** The request of that method. */
  readonly request: Uint8Array;
}

export interface ForwardToMemberResponse {
  /** The response of that method. */
  readonly response: Uint8Array | undefined;
  /** Why there is none: that member refuses, or it does not answer the one that was asked. */
  readonly error: ErrorDetail | undefined;
  /** Which of its members is set. */
  readonly result?: 'response' | 'error';
}

export interface SlowRequestsRequest {
  /** Milliseconds since 1970; those of the last hour are kept. */
  readonly since: number;
}

export interface SlowRequest {
  /** When it was answered, milliseconds since 1970. */
  readonly time: number;
  /** As in the metrics: "Tree/Get". */
  readonly method: string;
  /** OK, or an error's code. */
  readonly code: string;
  readonly ms: number;
  /** A path, or a service with an instance. */
  readonly subject: string;
  /** Address of whoever asked. */
  readonly from: string;
}

export interface SlowRequestsResponse {
  /** Name of the member that answers. */
  readonly member: string;
  /** The slowest first. */
  readonly requests: readonly SlowRequest[];
}

export interface LargestNodesRequest {
  /** Of each kind; 0 means 10, and 100 is the most. */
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

export type BackupRequest = Readonly<Record<never, never>>;

export interface BackupResponse {
  /** The first says of which cluster and of when, the others hold the state. Their layout is the members' own. */
  readonly block: Uint8Array;
}

export interface ChangeMemberRequest {
  /**
   * add: lets in the newcomer that waits under a name that was removed; it learns, and votes once it has caught up.
   * promote: a learner votes. remove: it is no member any more, and its name is barred. transfer-leader: it takes over.
   * voters: so many members are to vote from now on, instead of a name. upgrade: the cluster version rises to the newest
   * that all members know, and none can go back to an older build any more.
   */
  readonly action: string;
  readonly name: string;
  /** Only say what would come of it. */
  readonly dryRun: boolean;
  /** For the audit. */
  readonly actor: string;
  readonly reason: string;
  /** Of the action voters: 3, 5 or 7. */
  readonly voters: number;
  /** Of the action upgrade: later versions rise by themselves. */
  readonly auto: boolean;
}

export interface ChangeMemberResponse {
  /** What it did, or would do, to the quorum. */
  readonly text: string;
  /** Of the change; 0 when there was none. */
  readonly revision: number;
}
