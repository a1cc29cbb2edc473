/**
 * The member's API for protocol adapters. An adapter attaches a connection, submits requests in
 * batches, and receives everything (responses, failures, events, touch responses) through one
 * ordered sink; there is no promise per operation. Per-connection ordering (pipelined reads and
 * writes, events before newer reads), forwarding to the leader, sessions and watches are
 * implemented behind this interface, once for all protocols.
 */

import type { DrainWaits } from '../../common/catalog/drain-wait.js';
import type { PollInterval } from '../../common/codec/poll-interval.js';
import type { Grant } from '../../common/codec/rbac-grant.js';
import type { Cancel } from '../../common/lib/environment.js';
import type {
  AccessMode,
  ExpiringToken,
  IssuerRule,
  TokenRule,
  Verb,
} from '../../common/model/access.js';
import type { ActiveRequests, InstanceRequests } from '../../common/model/active-requests.js';
import type {
  CallStatsQuery,
  MemberCallStats,
  ServiceReport,
} from '../../common/model/call-stats.js';
import type { ClusterEpoch } from '../../common/model/cluster-epoch.js';
import type { RecentEvents } from '../../common/model/cluster-events.js';
import type { CommandKind, FirstRegistration } from '../../common/model/command.js';
import type { Outcome, RegisteredOutcome } from '../../common/model/command-outcome.js';
import type {
  LargestNodes,
  MemberDiagnostics,
  SlowRequest,
} from '../../common/model/diagnostics.js';
import type { ErrorCode, FailureOutcome } from '../../common/model/errors.js';
import type { EventBatch } from '../../common/model/event.js';
import type { CheckResult } from '../../common/model/health-check.js';
import type { Revision, SessionId } from '../../common/model/id-types.js';
import type { LogLine } from '../../common/model/log-buffer.js';
import type { MembershipRequest, MembershipResponse } from '../../common/model/membership.js';
import type { TreeNode } from '../../common/model/node.js';
import type { Omission, OmissionBatch } from '../../common/model/omission.js';
import type {
  ForwardedRequest,
  MemberStatus,
  SessionEpoch,
} from '../../common/model/peer-messages.js';
import type { RegionReader } from '../../common/model/regions.js';
import type { ServiceHistory } from '../../common/model/service-history.js';
import type { Delegator } from '../../common/model/session.js';
import type { InstanceSignal } from '../../common/model/shared-penalty.js';
import type {
  SubscriberProtocol,
  SubscriberStatus,
  SubscribersPage,
} from '../../common/model/subscribers.js';
import type { TreeStats } from '../state/state-queries.js';
import type { ConnectionLimiter } from './connection-limiter.js';
import type { Query, QueryResult } from './read-query-types.js';

export interface MemberApi {
  /** The connection limiter shared by all protocols. */
  readonly connections: ConnectionLimiter;
  /** Forwards requests about a specific member to that member. */
  readonly memberForwarder: MemberForwarding;
  readonly drainWaits: Pick<DrainWaits, 'record' | 'get' | 'findCutOffReader' | 'getImportLag'>;
  /** Do not keep the result: it is replaced when the member installs a snapshot. */
  readonly regions: RegionReader;
  /** Authorization checks for requests that protocol adapters serve themselves. */
  readonly access: AccessChecker;
  /** The instances that the child lists of ZooKeeper clients omit. */
  readonly omissions: OmissionReader;
  /** Attaches a new client connection. All its deliveries go to `sink` until it is closed. */
  attach(options: AttachOptions, sink: Sink): Attachment;
  /**
   * The cluster version, which determines the formats that may be written
   * (`model/cluster-version.ts`). It never decreases.
   */
  readonly clusterVersion: number;
  /** The last revision that this member has applied. */
  readonly revision: number;
  status(): ServiceStatus;
  /** Returns how current this member is. Unlike `status`, it is cheap enough for every request. */
  leaderContact(): LeaderContact;
  /** Returns every configured member with its last reported status. */
  members(): readonly MemberView[];
  /**
   * Lists up to `limit` clients on this member that watch the service (or any service, if empty),
   * stale and lagging ones first.
   */
  subscribers(request: { readonly service: string; readonly limit: number }): SubscribersPage;
  /** Counts the clients on this member that watch a service of the namespace at `root`. */
  countSubscribers(root: string, service: string): number;
  /**
   * Includes a client that is served from shared views in `subscribers`, until the returned function is
   * called. `getStatus` is called only when subscribers are listed or counted, and must not throw.
   */
  trackSubscriber(
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
    getStatus: () => SubscriberStatus,
  ): () => void;
  /**
   * Returns the call statistics reported to this member, for the services that the principal may
   * read.
   */
  traffic(
    request: CallStatsQuery,
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): MemberCallStats;
  /** Counts the active requests reported to this member, on instances that the principal may read. */
  countActiveRequests(
    instances: readonly Pick<InstanceRequests, 'service' | 'id'>[],
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): ActiveRequests;
  /**
   * Returns how a service in the principal's namespace changed in the last hour. It does not check
   * that the principal may read the service.
   */
  serviceHistory(
    service: string,
    principal: Pick<AttachOptions, 'identities' | 'namespace'>,
  ): ServiceHistory;
  /**
   * Returns the cluster events that this member saw since `from` (milliseconds since the Unix
   * epoch). If `instance` ("service/id") is given, returns only the event that records that
   * instance's most recent deregistration.
   */
  timeline(from: number, instance?: string, find?: string): RecentEvents;
  /**
   * Sends a membership request to the leader and calls `respond` exactly once. A `timeoutMs` of 0
   * selects the default.
   */
  changeMembers(
    request: MembershipRequest,
    timeoutMs: number,
    respond: (response: MembershipResponse) => void,
  ): void;
  /**
   * Streams a backup: the complete state, without permission filtering, including every write
   * acknowledged before the first block was requested. Throws RollcallError on failure. The
   * checkpoint is pinned on disk until the stream is consumed or abandoned.
   */
  backup(): AsyncIterable<Uint8Array>;
}

/**
 * Receives the nodes of the managed instances of all namespaces, with qualified paths. It is called
 * while the member applies an entry, so it must neither throw nor call the member.
 */
export interface ManagedInstanceObserver {
  /** Called at first, and whenever a checkpoint replaces the state. */
  replace(nodes: readonly TreeNode[]): void;
  /** `node` is undefined if the path no longer holds a managed instance. */
  update(path: string, node: TreeNode | undefined): void;
}

/**
 * Called while the member applies an entry, before the entry's events are delivered, so it must
 * neither throw nor submit requests.
 */
export type OmissionObserver = (batch: OmissionBatch) => void;

/** Paths are in the namespace with the root `root`. */
export interface OmissionReader {
  get(root: string, path: string): Omission;
  /** Covers at least the services that a connection with `hidesSuspects` has read or is watching. */
  observe(root: string, observer: OmissionObserver): () => void;
}

/** Serves a client request about this member and returns the encoded response. */
export type ForwardedRequestHandler = (request: ForwardedRequest) => Promise<Uint8Array>;

export interface MemberForwarding {
  /** Sets the handler for requests about this member. Called by the gRPC adapter when it starts. */
  setHandler(handler: ForwardedRequestHandler): void;
  /**
   * Forwards a request to the member with the given name. Rejects with a RollcallError that
   * explains the failure.
   */
  forward(
    member: string,
    request: ForwardedRequest,
    principal: ForwardingCaller,
  ): Promise<Uint8Array>;
}

export interface ForwardingCaller {
  /** The client's identities, which determine the quota that the request counts against. */
  readonly identities: readonly string[];
  /** Maximum time that the client waits for the response. */
  readonly timeoutMs: number;
}

export interface AccessChecker {
  readonly mode: AccessMode;
  /**
   * Checks whether the identities may perform the action on the path. Returns the reason if access
   * is denied, or undefined if it is allowed or the rules are not enforced (denials are then only
   * reported).
   */
  checkAccess(identities: readonly string[], verb: Verb, path: string): string | undefined;
  /**
   * Returns whether `checkAccess` would allow the action. It does not report denials, so it suits
   * filtering.
   */
  allows(identities: readonly string[], verb: Verb, path: string): boolean;
  /**
   * Returns whether the ACLs of a node and its ancestors let the client see it. Does not check RBAC
   * rules.
   */
  isVisibleByAcl(identities: readonly string[], path: string): boolean;
  /**
   * Returns whether the node's own ACL gives the client the permission, such as READ. Does not check
   * RBAC rules.
   */
  isAllowedByAcl(identities: readonly string[], permission: number, path: string): boolean;
  /** Returns the ID of the node's ACL: 0 for the default, open one, and undefined without a node. */
  getAclId(path: string): number | undefined;
  /** Like `isAllowedByAcl` with READ, for a node below `path`. False if the ACL no longer exists. */
  isReadableByAclId(identities: readonly string[], aclId: number, path: string): boolean;
  /** True if any node has an ACL other than the default one. */
  readonly hasAnyAcl: boolean;
  /** Returns the grants of the identities in the namespace at `root`, with paths relative to it. */
  listGrants(
    identities: readonly string[],
    root: string,
  ): readonly (Grant & { readonly role: string })[];
  /** Returns true if rules are enforced and the identities have no role. */
  hasNoRole(identities: readonly string[]): boolean;
  /**
   * Calls `callback` once, when this member has applied all rule changes acknowledged so far, or
   * after a short timeout.
   */
  whenRulesCurrent(callback: () => void): void;
  /**
   * Returns whether the identities have cluster-wide operator permissions, regardless of whether
   * the rules are enforced. Operators may use the capacity that is reserved for overload
   * situations.
   */
  isOperator(identities: readonly string[]): boolean;
  /**
   * Returns the reason if the identities have no access at all to the namespace whose root path is
   * `root`, otherwise undefined.
   */
  checkNamespaceAccess(identities: readonly string[], root: string): string | undefined;
  token(name: string): TokenRule | undefined;
  /** Returns whether one of the identities is a token that has expired by wall time `now`. */
  hasExpiredToken(identities: readonly string[], now: number): boolean;
  /**
   * Returns the tokens that are about to expire and are visible to this client. `root` is the root
   * path of the client's namespace.
   */
  expiringTokens(
    identities: readonly string[],
    root: string,
    now: number,
  ): readonly ExpiringToken[];
  /**
   * Opaque object that identifies the current version of the access rules. It is replaced on every
   * rule change, so callers can detect changes by comparing references.
   */
  readonly rulesVersion: object;
  /** Like `rulesVersion`, for the ACLs of nodes. Only an instance's new ACL emits an event. */
  readonly aclVersion: object;
  /** True if authorization can depend on the client's address. */
  readonly dependsOnAddress: boolean;
  /** Returns the actor to record in the audit log for a client that claims the given name. */
  formatActor(claimedActor: string, identities: readonly string[]): string;
  /** The issuers whose JWTs are trusted, by name. */
  readonly issuers: ReadonlyMap<string, IssuerRule>;
}

export interface AttachOptions {
  /** The client's identities, each as "scheme:id". Empty for an anonymous client. */
  readonly identities: readonly string[];
  /**
   * True for a single client's stream: responses are sent in request order, and it may carry a
   * session. False for a group of unrelated unary calls, each of which gets its response as soon as
   * possible.
   */
  readonly ordered: boolean;
  /**
   * The protocol under which the client is listed as a caller while it watches services. Omitted for
   * a connection that is not one client's, such as that of a shared view.
   */
  readonly protocol?: SubscriberProtocol;
  /**
   * True for a session stream, whose client fails over between members by itself. It is sent their
   * addresses whenever they change, and may be asked to move.
   */
  readonly followsMembers?: boolean;
  /**
   * If true, instances whose session timed out but that are still listed (suspects) are treated as
   * nonexistent in this connection's point reads, ACL reads, counts and node writes, because
   * ZooKeeper clients expect ephemeral nodes to vanish with their session. Lists of names also omit
   * the instances that receive no traffic. The adapter must filter watch events itself, with
   * `visibleEventType` and `MemberApi.omissions`.
   */
  readonly hidesSuspects?: boolean;
  /**
   * The only namespace whose nodes, services and sessions the client sees. If omitted or empty, it
   * is the token's namespace or the default one. Access to it is checked on each request. The
   * protocol adapter must validate it with `validateNamespaceName`.
   */
  readonly namespace?: string | undefined;
}

export interface Attachment {
  /**
   * Submits requests. Never throws; a rejected request gets a failure delivery. Request bodies are
   * retained, not copied.
   */
  submit(requests: readonly Request[]): void;
  /**
   * Records that the client has received the responses to all writes with a sequence number below
   * `ackedSeq`. The value is sent along with the session's later writes.
   */
  acknowledge(ackedSeq: number): void;
  /**
   * Sets the client's identities for subsequent requests, for protocols that authenticate after
   * connecting. Open watches use them immediately. The protocol adapter must validate them with
   * `validateIdentities`.
   */
  identify(identities: readonly string[]): void;
  /** Applies backpressure: reads wait until `drained` is called. Writes continue. */
  pauseReads(): void;
  /**
   * Resumes deliveries after the sink was full (`unsentBytes` above its limit) or reads were
   * paused.
   */
  drained(): void;
  /**
   * Closes the client connection. `peerClosed` means that the client disconnected, which starts its
   * session's grace period. `local` means that this member closed it, which is not reported to the
   * leader.
   */
  close(reason: 'peerClosed' | 'local'): void;
}

export interface Sink {
  /**
   * Receives, in order, the responses and events produced for this connection in one event-loop
   * iteration. Must not call the connection's `Attachment` methods synchronously.
   */
  deliver(batch: readonly Delivery[]): void;
  /**
   * Returns the bytes buffered but not yet passed to the kernel. Above ATTACHMENT_UNSENT_BYTES_MAX,
   * deliveries are held back. `measureNext` estimates the bytes of those that are ready.
   */
  unsentBytes(measureNext: () => number): number;
}

interface RequestBase {
  /**
   * Request ID chosen by the protocol adapter. Must be unique among the connection's pending
   * requests.
   */
  readonly id: number;
  /** The client's timeout for this request. 0 selects the default. */
  readonly timeoutMs: number;
}

/** A write request. Within a session, `seq` starts at 1 and increases by one; otherwise it is 0. */
export interface WriteRequest extends RequestBase {
  readonly type: 'write';
  readonly kind: CommandKind;
  /**
   * The command body, encoded with `encodeBody`. The protocol adapter must have validated it with
   * `validateBody`.
   */
  readonly body: Uint8Array;
  readonly seq: number;
  /**
   * If positive and less than `timeoutMs`, the time within which a leader must append it. Without
   * it, a `closeSession` is never cancelled.
   */
  readonly proposalTimeoutMs?: number | undefined;
  /**
   * For a write without a `seq`: the session in which the member makes it for a client, as that
   * client's own connection has attached it. It does not count as a heartbeat.
   */
  readonly onBehalfOf?: SessionEpoch | undefined;
  /** The write's call, if several calls share the attachment. Its end cancels the write. */
  readonly call?: { readonly isOver: boolean } | undefined;
  /** For access rule changes: the risks that the client has explicitly confirmed. */
  readonly accepts?: ConfirmedRisks;
  /** For a registration: asks for a watch of the instance's node, under this request's ID. */
  watchesInstance?: boolean;
}

export interface ConfirmedRisks {
  /** The client accepts that any number of instances may be deregistered. */
  readonly losses: boolean;
  /**
   * True if the client confirms enforcing the access rules even though peer authentication is off,
   * so that any process that reaches a peer port can join the cluster and gain full access.
   */
  readonly unauthenticatedPeers: boolean;
}

export interface OpenSessionRequest extends RequestBase {
  readonly type: 'openSession';
  readonly secretHash: Uint8Array;
  readonly requestedTimeoutMs: number;
  readonly graceMs: number;
  /** Human-readable description that the client gives itself. */
  readonly label: string;
  readonly delegator?: Delegator | undefined;
  /** A validated registration to apply as the session's first write, if that is possible. */
  readonly registration?: FirstRegistration | undefined;
  /** See `WriteRequest`. */
  watchesInstance?: boolean;
}

/** Attaches the connection to an existing session. */
export interface AttachSessionRequest extends RequestBase {
  readonly type: 'attachSession';
  readonly session: SessionId;
  readonly secretHash: Uint8Array;
}

/**
 * Request to use an existing session on this connection in addition to its other connections.
 * Unlike `attachSession`, it writes nothing to the log and does not disconnect the others with
 * MOVED. It is answered from local state, so SESSION_EXPIRED may only mean that this member is
 * behind.
 */
export interface ShareSessionRequest extends RequestBase {
  readonly type: 'shareSession';
  readonly secretHash: Uint8Array;
}

export interface ReadRequest extends RequestBase {
  readonly type: 'read';
  readonly query: Query;
  /**
   * A barrier read is linearizable, and also waits for the leader's uncommitted entries. Use it
   * before acknowledging a write without a log entry: an earlier write that has timed out could
   * otherwise commit afterwards (guarantee C8).
   */
  readonly consistency: 'linearizable' | 'barrier' | 'session';
  /**
   * For session reads: the minimum revision that the member must have applied. It is ignored if the
   * cluster never reached it.
   */
  readonly minRevision: Revision;
}

/**
 * Session heartbeat. The member forwards it to the leader, and sends a `touched` response once the
 * leader has confirmed it.
 */
export interface TouchRequest {
  readonly type: 'touch';
  readonly number: number;
}

/** Replaces the connection's periodic bookmarks with one after each `touched` response. */
interface BookmarkOnTouchRequest {
  readonly type: 'bookmarkOnTouch';
}

/** Sets the label under which the connection is listed as a caller. It gets no response. */
interface LabelRequest {
  readonly type: 'label';
  readonly label: string;
}

/**
 * Heartbeat of a managed health check whose result has not changed. It restarts the check's TTL at
 * the leader without a log entry, and has the outcome `done` once a quorum has confirmed that
 * leader. It fails with GUARD_FAILED if the leader does not know the check, stores another result
 * or has already decided the expiry; the result must then be written. The protocol adapter must
 * have authorized it.
 */
export interface CheckHeartbeatRequest extends RequestBase, Omit<CheckResult, 'output'> {
  readonly type: 'checkHeartbeat';
  readonly service: string;
  readonly instanceId: string;
  readonly checkId: string;
}

/**
 * Call statistics since the client's previous report. It gets no response, and invalid data is
 * ignored.
 */
export interface CallsReport {
  readonly type: 'calls';
  readonly services: readonly ServiceReport[];
}

/** The client's requests on instances that it no longer picks. It gets no response. */
export interface ActiveRequestReport {
  readonly type: 'activeRequests';
  readonly instances: readonly InstanceRequests[];
}

/**
 * The lags of the readers behind a client, such as an agent. It gets no response, and invalid entries
 * are ignored.
 */
export interface PollsReport {
  readonly type: 'polls';
  readonly polls: readonly PollInterval[];
}

/** Signals for shared penalties. They get no response, and invalid ones are ignored. */
interface SignalsReport {
  readonly type: 'signals';
  readonly signals: readonly InstanceSignal[];
}

/** Asks for the deliveries of one type, which older clients do not know. It gets no response. */
interface OptInRequest {
  readonly type: 'optIn';
  readonly delivery: 'penalties' | 'ping';
}

export interface WatchStart extends RequestBase {
  readonly type: 'watch';
  /** Watch ID that identifies this watch's events. Must be unique on the connection. */
  readonly watch: number;
  readonly path: string;
  readonly scope: WatchScope;
  /**
   * Where the watch starts. 'snapshot': with the current nodes in scope. A revision: with all
   * events after it. 'epochChanged': the client's revision is from another cluster epoch, so it gets a
   * resync snapshot.
   */
  readonly start: 'now' | 'snapshot' | 'epochChanged' | Revision;
  /** Set if the client reads the changes from a shared view, so that they need not be delivered. */
  readonly skipsEvents?: true;
  /** Set if the client keeps no copy of the nodes. A new ACL then neither resyncs nor ends it. */
  readonly ignoresAclChanges?: true;
}

export interface WatchEnd {
  readonly type: 'unwatch';
  readonly watch: number;
}

/**
 * What a watch covers. 'names' reports children being created and deleted as ZooKeeper clients see
 * it (`visibleEventType`), without data, and requires only permission to list them.
 */
export type WatchScope = 'node' | 'children' | 'names' | 'subtree';

export type Request =
  | WriteRequest
  | OpenSessionRequest
  | AttachSessionRequest
  | ShareSessionRequest
  | ReadRequest
  | TouchRequest
  | BookmarkOnTouchRequest
  | LabelRequest
  | CheckHeartbeatRequest
  | CallsReport
  | ActiveRequestReport
  | PollsReport
  | SignalsReport
  | OptInRequest
  | WatchStart
  | WatchEnd;

/** Common fields of a response: the request ID and the revision of the state that it reflects. */
interface Reply {
  readonly id: number;
  readonly revision: Revision;
}

/** Why a request failed, and whether it may have had an effect. */
export interface Failure {
  readonly code: ErrorCode;
  readonly outcome: FailureOutcome;
  readonly message: string;
  /** For OVERLOADED: how long the client should wait. Defaults to RETRY_AFTER_MS. */
  readonly retryAfterMs?: number;
}

export type SessionEnd = 'closed' | 'expired' | 'disconnected' | 'revoked' | 'moved';

export type Delivery =
  /** The outcome of an applied write, which may be a rejection by the state machine. */
  | (Reply & {
      readonly type: 'outcome';
      readonly outcome: Outcome;
      /** The outcome of an `OpenSessionRequest`'s registration, if it was applied. */
      readonly registered?: RegisteredOutcome | undefined;
      /** True if the watch that `watchesInstance` asked for has started. */
      readonly isWatching?: boolean;
    })
  | (Reply & { readonly type: 'queryResult'; readonly result: QueryResult })
  | (Failure & { readonly type: 'failure'; readonly id: number; readonly retryAfterMs: number })
  | { readonly type: 'events'; readonly watch: number; readonly batch: EventBatch }
  | {
      readonly type: 'snapshot';
      readonly watch: number;
      readonly nodes: readonly TreeNode[];
      readonly revision: Revision;
      /**
       * True for the last page of the snapshot. Until then, events may arrive between pages and
       * update the nodes already sent.
       */
      readonly complete: boolean;
      readonly resync: boolean;
      /** True if this is a resync because the requested revision is from another cluster epoch. */
      readonly isEpochChanged: boolean;
      /** The time since the cluster resumed after its last restore or recovery, if it had one. */
      readonly epochAgeMs?: number;
      /** True if the snapshot restarted, so that earlier pages must be discarded. */
      readonly restarted: boolean;
    }
  /** All instances of a watched service that have a shared penalty. */
  | { readonly type: 'penalties'; readonly service: string; readonly ids: readonly string[] }
  /** Asks for the signal `responsive` for an instance of the connection's session. */
  | { readonly type: 'ping'; readonly service: string; readonly instanceId: string }
  | { readonly type: 'touched'; readonly number: number }
  | { readonly type: 'bookmark'; readonly revision: Revision }
  /** `isClusterWide` is true if no other member can have a leader either. */
  | { readonly type: 'stale'; readonly ageMs: number; readonly isClusterWide?: boolean }
  | { readonly type: 'live'; readonly revision: Revision }
  | { readonly type: 'sessionEnded'; readonly cause: SessionEnd }
  /**
   * The access rules changed and the client lost access. The protocol adapter must close the
   * connection. If `watch` is set, only that watch has ended, and the adapter may reject it alone.
   */
  | { readonly type: 'evicted'; readonly reason: string; readonly watch?: number }
  /** Keepalive for a client that is waiting for a message (`model/stream-liveness.ts`). */
  | { readonly type: 'progress' }
  /** Asks the client to move to the member with this client address, which has fewer clients. */
  | { readonly type: 'moveTo'; readonly address: string }
  | MemberAddresses;

/** The client addresses of all members, as HOST:PORT. */
export interface MemberAddresses {
  readonly type: 'members';
  readonly addresses: readonly string[];
}

export interface LeaderContact {
  readonly hasQuorum: boolean;
  /** True if too many disks hang for any member to commit, so that failover is useless. */
  readonly isQuorumHung: boolean;
  /** Undefined if this member knows no leader. */
  readonly leader: 'self' | 'other' | undefined;
  /**
   * True once a leader has confirmed this member since it started. Until then it may lack any number
   * of changes, and must not report that something does not exist.
   */
  readonly isConfirmed: boolean;
  /** Time since a leader with a quorum last confirmed this member, or else since it started. */
  readonly ageMs: number;
}

export interface ServiceStatus extends TreeStats {
  /** The cluster name that the operator configured. */
  readonly cluster: string;
  /** The cluster epoch to which all revisions in this status belong. */
  readonly clusterEpoch: ClusterEpoch;
  readonly self: MemberStatus;
  /** Name of the current leader, if known. */
  readonly leader: string | undefined;
  readonly hasQuorum: boolean;
  /**
   * True if this member has an outbound link to a voter, but has received no status from it since
   * startup. The voter may have a stale DNS record of this member, so the two could not elect a leader.
   */
  readonly isAwaitingVoter: boolean;
  /**
   * True if the member's disk was damaged. It rejects all requests until it has refetched its
   * state.
   */
  readonly isQuarantined: boolean;
  readonly confirmationAgeMs: number;
  readonly watches: number;
  /** Sizes of the entries that this member has proposed as leader. */
  readonly proposals: ProposalStats;
  readonly uptimeMs: number;
  /** The time since the cluster's last restore or recovery, or 0 if there was none. */
  readonly epochAgeMs: number;
  /** Number of open client connections. */
  readonly connections: number;
  /**
   * Number of client streams on this member. Idle connections are not counted, because they
   * have no stream.
   */
  readonly clients: number;
  /** The oldest revision from which a watch can resume without a snapshot. */
  readonly compactRevision: Revision;
  /** Revision of the latest checkpoint on disk. */
  readonly checkpointIndex: Revision;
  /** Size in bytes of the rows in the latest checkpoint taken since startup. */
  readonly stateBytes: number;
  /** Size of the Raft log on disk, in bytes. */
  readonly logBytes: number;
  /** Free bytes on the data directory's disk, or undefined if unknown. */
  readonly diskFreeBytes: number | undefined;
  /** True if member states have diverged without a majority. No requests are served then. */
  readonly isCorrupt: boolean;
  /** The target number of voters, or 0 if it was never set. */
  readonly targetVoters: number;
  /** True if the cluster version is raised automatically. */
  readonly isAutoUpgraded: boolean;
  readonly accessMode: AccessMode;
}

/**
 * Sizes in bytes of the entries that a member has proposed as leader, or −1 if there are none yet.
 */
export interface ProposalStats {
  readonly last: number;
  readonly min: number;
  readonly max: number;
}

export interface MemberView {
  readonly status: MemberStatus;
  /** False if the member has sent no status recently. `status` is then the last one received. */
  readonly reachable: boolean;
  /** Time since the member's last status, or Infinity if none arrived since this member started. */
  readonly silentMs: number;
  /** The member's peer address in the cluster configuration, as HOST:PORT. */
  readonly configuredAddress: string;
  /** False for a learner, which does not count toward the quorum. */
  readonly isVoter: boolean;
}

export interface MemberLoad {
  /** Total number of completed requests. */
  readonly requests: number;
  /** The longest request latency in the last one to two minutes. */
  readonly longestMs: number;
  /** Total CPU time used by the process. */
  readonly cpuMs: number;
}

/** Diagnostic information that a member collects on an operator's request. */
export interface MemberDiagnosticsProvider {
  /** Current load counters. Cheap to read. */
  readonly load: MemberLoad;
  diagnose(): Promise<MemberDiagnostics>;
  /** Returns the logged warnings and errors since `from`, in milliseconds since the Unix epoch. */
  warnings(from: number): readonly LogLine[];
  /** Returns the slow requests since `from`, slowest first. */
  slowRequests(from: number): readonly SlowRequest[];
  /** Returns the top `count` nodes by size and by child count, without filtering by permissions. */
  largestNodes(count: number): Promise<LargestNodes>;
}

/**
 * Starts work for one term as the leader, once all entries of earlier terms are applied. The result
 * is called when the leadership ends. Both calls can occur within a step of the member, so they must
 * not throw or send it a request.
 */
export type LeaderTask = (term: number) => Cancel;
