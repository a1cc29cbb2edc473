/** Generated from proto/rollcall/v1/sessions.proto by scripts/proto.mjs: do not edit. */
import type { Method } from '../rpc/message-types.js';
import type {
  AnnounceHostRequest,
  DeregisterRequest,
  InstanceFilter,
  InstancesRequest,
  InstancesResponse,
  Penalties,
  RegisterRequest,
  RegisterResponse,
  ServicesRequest,
  ServicesResponse,
  UpdateInstanceRequest,
} from './catalog.js';
import type { ShareRequest, ShareResponse } from './coordination.js';
import type { ErrorDetail } from './errors.js';
import type { ActiveRequestReport, CallReport, InstanceName } from './traffic.js';
import type {
  CreateRequest,
  CreateResponse,
  DeleteRequest,
  DeleteResponse,
  GetAclRequest,
  GetAclResponse,
  GetRequest,
  GetResponse,
  Heartbeat,
  HistoryRequest,
  HistoryResponse,
  ListRequest,
  ListResponse,
  SetAclRequest,
  SetRequest,
  SetResponse,
  Stale,
  TransactRequest,
  TransactResponse,
  WatchRequest,
  WatchResponse,
} from './tree.js';

export type Sessions = {
  /** Lists sessions in the order in which they were opened, with pagination. */
  readonly List: Method<ListSessionsRequest, ListSessionsResponse>;
  /** Returns a session and the paths of its ephemeral nodes. */
  readonly Get: Method<GetSessionRequest, GetSessionResponse>;
  /**
   * Forcibly ends a session. Its ephemeral nodes are deleted at one revision, and the action is
   * recorded in the audit log.
   */
  readonly Revoke: Method<RevokeSessionRequest, RevokeSessionResponse>;
  /**
   * Bidirectional session stream. The client sends batches of requests. The member sends responses,
   * touch (heartbeat) acknowledgements and watch events in a single order: an event is delivered
   * before any response that reflects a newer revision.
   */
  readonly Stream: Method<StreamRequest, StreamResponse>;
  /**
   * Sends a touch of a session stream outside that stream, where no large message can delay it or
   * its acknowledgement. The response is the acknowledgement. A member that does not have the
   * stream responds with NO_SESSION, so behind a proxy, try again.
   */
  readonly Touch: Method<TouchRequest, TouchResponse>;
};

export interface TouchRequest {
  /** The secret with which the session was opened. */
  readonly secret: Uint8Array;
  /** The number of the touch, as in `StreamRequest`. */
  readonly touch: number;
}

export type TouchResponse = Readonly<Record<never, never>>;

export interface OpenSessionRequest {
  /**
   * Session secret: 16 to 64 random bytes chosen by the client. Opening is idempotent: the same
   * secret returns the same session.
   */
  readonly secret: Uint8Array;
  /** Session timeout in milliseconds, from 2000 to 600000. Default (0): 10000. */
  readonly timeoutMs: number;
  /**
   * Disconnect grace period. If the client's side closes the connection, the session ends after
   * this delay instead of after its timeout. 0 disables the grace period.
   */
  readonly graceMs: number;
  /** Human-readable description of the client, at most 256 bytes. */
  readonly label: string;
  /**
   * An ephemeral registration to apply in the same log entry, as the session's write with `seq` 1.
   * It is applied only if the session is new, the request is small, the member accepted the
   * connection at most 5 s ago, the instance ID has been unused since then, and the registration
   * succeeds. The session is opened in any case. Send it only after the member's HTTP/2 preface.
   */
  readonly register: RegisterRequest | undefined;
  /**
   * Set by an agent that keeps the instances of an expired token registered with its own
   * credentials. Cluster versions before 15 ignore it.
   */
  readonly delegator: Delegator | undefined;
}

/**
 * A token on whose behalf a session registers instances. It grants nothing: the session can keep an
 * instance only while both its own identities and this token may register it. The token's expiry
 * is ignored.
 */
export interface Delegator {
  /**
   * `token:NAME`, or the `group:` identities of a JWT and then its `jwt:` identity. At least one,
   * and at most 256 with 16 KiB in total.
   */
  readonly identities: readonly string[];
  /** A revision at which the token was valid. */
  readonly revision: number;
}

export interface OpenSessionResponse {
  readonly session: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  /**
   * Counter that is incremented each time the session is attached to a connection. Requests from a
   * previous connection fail with MOVED.
   */
  readonly epoch: number;
  /**
   * Sequence number (`seq`) of the session's last applied write. The client must resend all
   * requests with a higher number.
   */
  readonly lastSeq: number;
  /**
   * The result of the request's `register`. If it is absent, the client sends the registration as
   * an ordinary write with `seq` 1, which is deduplicated if an earlier attempt has applied it.
   */
  readonly register: RegisterResponse | undefined;
}

export type CloseSessionRequest = Readonly<Record<never, never>>;

export interface SessionInfo {
  readonly session: number;
  readonly timeoutMs: number;
  readonly graceMs: number;
  readonly epoch: number;
  /**
   * True if the client's side closed the connection. The session ends after its grace period unless
   * it reattaches.
   */
  readonly detached: boolean;
  readonly lastSeq: number;
  /** Revision at which the session last wrote or was attached to a connection. */
  readonly lastRevision: number;
  readonly nodes: number;
  readonly label: string;
  /** Time at which the session was opened, in Unix milliseconds by the leader's clock. */
  readonly openedAt: number;
  /** Name of the member that the session last attached to, or its ID if the name is unknown. */
  readonly member: string;
}

export interface ListSessionsRequest {
  readonly consistency: number;
  readonly minRevision: number;
  /** Page size, at most 200 (0 means 200). */
  readonly limit: number;
  /** Pagination cursor: the `next_after` of the previous response. */
  readonly after: number;
}

export interface ListSessionsResponse {
  readonly sessions: readonly SessionInfo[];
  readonly revision: number;
  /** Cursor for the next page, or 0 on the last page. */
  readonly nextAfter: number;
}

export interface GetSessionRequest {
  readonly session: number;
  readonly consistency: number;
  readonly minRevision: number;
  readonly limit: number;
  /** Pagination cursor: returns only paths after this one. */
  readonly after: string;
}

export interface GetSessionResponse {
  readonly session: SessionInfo | undefined;
  readonly paths: readonly string[];
  readonly revision: number;
  readonly nextAfter: string;
}

export interface RevokeSessionRequest {
  readonly session: number;
  /** Actor recorded in the audit log, along with `reason`. */
  readonly actor: string;
  readonly reason: string;
  /**
   * If set, the request fails with BAD_VERSION if the session owns a node that was created or
   * registered after this revision, such as that of a GetSessionResponse. Cluster versions before
   * 15 ignore it.
   */
  readonly nodesRevision: number | undefined;
  /** Name of the oneof field that is set. */
  readonly nodesRevisionSet?: 'nodesRevision';
}

export interface RevokeSessionResponse {
  readonly revision: number;
  /** Number of ephemeral nodes deleted with the session. */
  readonly nodes: number;
}

export interface AttachRequest {
  readonly session: number;
  readonly secret: Uint8Array;
}

export interface StreamRequest {
  readonly operations: readonly StreamOperation[];
  /** Acknowledges that the client has received the results of all writes with a lower `seq`. */
  readonly ackedSeq: number;
  /**
   * If nonzero, a session heartbeat that the member acknowledges with the same number. Of several
   * touches in quick succession, only the last is acknowledged.
   */
  readonly touch: number;
  /** Call statistics collected by the client, sent at most every ten seconds. */
  readonly calls: CallReport | undefined;
  /**
   * If true, the member stops sending periodic bookmarks on this stream, and sends one with each
   * touch acknowledgement instead. Events are not delayed. This is cheaper for a client that does
   * not need to know promptly whether its watches are live.
   */
  readonly bookmarkOnTouch: boolean;
  /**
   * Polls that the client has served to clients of its own, as an agent does. Draining instances
   * wait for them as for clients that poll a member. At most 200 entries, once a second. There is
   * no response: the member ignores excess reports, invalid entries, and services that do not exist
   * or that the client may not read.
   */
  readonly polls: readonly PollInterval[];
  /**
   * If not empty, the label under which `Cluster.Subscribers` lists this stream, with or without a
   * session. At most 256 bytes.
   */
  readonly label: string;
  /**
   * If true, the client is moving to another member. The member ends the stream without starting
   * the session's grace period, and ignores the rest of this message.
   */
  readonly leaving: boolean;
  /**
   * If true, the session's instances run in other processes than the client, as those of an agent do.
   * A closed stream then says nothing about them: if the session expires, they become suspects.
   */
  readonly outlivesClient: boolean;
  /**
   * Requests that a drain waits for. Sent when they change, at most ten times a second. There is no
   * response: the member ignores instances that do not exist or that the client may not read.
   */
  readonly activeRequests: ActiveRequestReport | undefined;
  /** In the first message: if nonzero, the stream has heartbeats. See `Heartbeat`. */
  readonly heartbeatIntervalMs: number;
  /**
   * Signals for shared penalties. There is no response, and the member ignores invalid ones. Of
   * those that could raise a penalty, it accepts one a second, in bursts of five.
   */
  readonly signals: readonly InstanceSignal[];
  /** If true, the stream gets `penalties` for the services that it watches. */
  readonly withPenalties: boolean;
  /** If true, the client responds to every `ping` for an instance of its session. */
  readonly answersPings: boolean;
}

export interface InstanceSignal {
  readonly service: string;
  readonly id: string;
  /**
   * Any client that may read the instance can send:
   * - overdue: a call to it has waited unusually long. The instance's member pings it.
   * Only the stream of the instance's session can send:
   * - responsive: the response to a `ping`.
   * - failing: its requests have stopped succeeding. It expires unless it is repeated every second.
   * - half-open: it is still failing, but callers may send a trial request. It is repeated too.
   * - recovered: the end of both.
   */
  readonly kind: string;
}

export interface PollInterval {
  /**
   * Service name. Empty for a poll of all services. The suffix `@*` marks a poll that names
   * another region, which is also reported without it.
   */
  readonly service: string;
  /** Longest time between two polls by one client, in milliseconds. At most 120000. */
  readonly intervalMs: number;
  /** How long the entry still counts, in milliseconds. 0 means 120000, which is also the maximum. */
  readonly ttlMs: number;
  /** If true, the poller gets only this cluster's own instances, so no region link passes it on. */
  readonly isLocal: boolean;
  /** Describes the poller to operators. */
  readonly reader: string;
  /** If true, the poller always calls from its last list, so a drain waits for its whole interval. */
  readonly isCaching: boolean;
}

export interface StreamOperation {
  /** Request ID, chosen by the client. Must be unique among its pending requests. */
  readonly id: number;
  /**
   * Per-session write sequence number (1, 2, 3, ...), used to deduplicate retries, which must reuse
   * it. 0 before a session is attached.
   */
  readonly seq: number;
  /** Request timeout in milliseconds. Default (0): 5000. */
  readonly timeoutMs: number;
  /**
   * For a write: the time in milliseconds after which it must no longer enter the log, because the
   * client's own caller has given up. A no-op then uses its `seq`, so that later writes proceed,
   * and it fails with ABORTED. With several attempts, SEQ_REUSED means that one of them was late
   * and another may have been applied. A write that misses `timeout_ms` leaves its `seq` unused.
   */
  readonly proposalTimeoutMs: number;
  /**
   * If true, `proposal_timeout_ms` counts from the last byte of this message instead of its first,
   * because the client extends its own deadline with each `receiving_ms`.
   */
  readonly excludesUpload: boolean;
  readonly open: OpenSessionRequest | undefined;
  readonly attach: AttachRequest | undefined;
  readonly close: CloseSessionRequest | undefined;
  readonly create: CreateRequest | undefined;
  readonly set: SetRequest | undefined;
  readonly delete: DeleteRequest | undefined;
  readonly transact: TransactRequest | undefined;
  readonly get: GetRequest | undefined;
  readonly list: ListRequest | undefined;
  readonly register: RegisterRequest | undefined;
  readonly updateInstance: UpdateInstanceRequest | undefined;
  readonly deregister: DeregisterRequest | undefined;
  readonly services: ServicesRequest | undefined;
  readonly instances: InstancesRequest | undefined;
  /** Starts a watch. Its events carry the ID of this operation. */
  readonly watch: WatchRequest | undefined;
  /** Cancels the watch with this ID. */
  readonly unwatch: number | undefined;
  /**
   * No-op sent in place of a write that the client has abandoned, so that the write sequence
   * numbers (`seq`) have no gap.
   */
  readonly skip: boolean | undefined;
  readonly getAcl: GetAclRequest | undefined;
  readonly setAcl: SetAclRequest | undefined;
  readonly history: HistoryRequest | undefined;
  /** Like Sessions.Get, but needs no permission for the stream's own session. */
  readonly getSession: GetSessionRequest | undefined;
  readonly announceHost: AnnounceHostRequest | undefined;
  /**
   * A message of a group's participant whose node belongs to the stream's session. It needs no
   * `seq`, and its response, which only confirms the receipt, may overtake others.
   */
  readonly share: StreamShareRequest | undefined;
  /**
   * For a watch: omits service instances that do not match the filter. A changed instance may be
   * reported anyway, because it may have matched before, so the client must filter too.
   */
  readonly watchFilter: InstanceFilter | undefined;
  /**
   * For a registration: asks the member to watch the instance's node from the revision of the
   * registration on. The member may decline; see `OperationResponse.watching`.
   */
  readonly watchInstance: boolean;
  /** Name of the oneof field that is set. */
  readonly operation?:
    | 'open'
    | 'attach'
    | 'close'
    | 'create'
    | 'set'
    | 'delete'
    | 'transact'
    | 'get'
    | 'list'
    | 'register'
    | 'updateInstance'
    | 'deregister'
    | 'services'
    | 'instances'
    | 'watch'
    | 'unwatch'
    | 'skip'
    | 'getAcl'
    | 'setAcl'
    | 'history'
    | 'getSession'
    | 'announceHost'
    | 'share';
}

export interface StreamShareRequest {
  /** The path of the participant's node, and the revision at which it was created. */
  readonly path: string;
  readonly createRevision: number;
  /** If absent, the member stops serving this participant. */
  readonly request: ShareRequest | undefined;
}

export interface StreamShareResponse {
  readonly path: string;
  readonly createRevision: number;
  readonly response: ShareResponse | undefined;
}

export interface StreamResponse {
  readonly items: readonly StreamItem[];
  /** If set, the message has nothing else. */
  readonly heartbeat: Heartbeat | undefined;
  /**
   * The cluster epoch of the responding member, set only in the first message that is not a
   * heartbeat. With heartbeats, that message follows the first one at once. If the
   * `rollcall-cluster-epoch` header names a different epoch, the stream fails immediately with
   * WRONG_CLUSTER.
   */
  readonly clusterEpoch: string;
}

export interface StreamItem {
  readonly response: OperationResponse | undefined;
  readonly watch: StreamWatchResponse | undefined;
  /** Acknowledges the touch (session heartbeat) with this number. */
  readonly touched: number | undefined;
  /**
   * All watches on this stream have received every event up to this revision. Sent after a watch
   * has started, and then every 3 s.
   */
  readonly bookmark: number | undefined;
  /** Applies to all watches on this stream until `live`, including those that start later. */
  readonly stale: Stale | undefined;
  readonly live: number | undefined;
  readonly ended: SessionEnded | undefined;
  /**
   * Keepalive, which distinguishes a busy member from a hung one. It is sent when a request has
   * waited for 250 ms, or a touch for a sixteenth of the session timeout (250 to 625 ms). After a
   * message that ends with `progress` or `stale`, the next one may take 3 s.
   */
  readonly progress: boolean | undefined;
  /**
   * Addresses of all members, so that a long-lived client can fail over. Sent once per stream and
   * again whenever they change. If access rules are enforced, it is sent only to clients that
   * have a role.
   */
  readonly members: MemberAddresses | undefined;
  /**
   * Asks the client to move to the member at this HOST:PORT, which has far fewer clients. The
   * client may ignore it.
   */
  readonly moveTo: string | undefined;
  /**
   * A large message of the client has been arriving for this many milliseconds. It is sent every
   * 125 ms while data arrives, and once more when the message is complete.
   */
  readonly receivingMs: number | undefined;
  readonly share: StreamShareResponse | undefined;
  /** Sent whenever a service's list changes. Every stream starts with empty lists. */
  readonly penalties: Penalties | undefined;
  /**
   * A call to this instance of the session is overdue. The instance has a shared penalty from
   * 250 ms after this message until the client sends the signal `responsive`.
   */
  readonly ping: InstanceName | undefined;
  /** Name of the oneof field that is set. */
  readonly item?:
    | 'response'
    | 'watch'
    | 'touched'
    | 'bookmark'
    | 'stale'
    | 'live'
    | 'ended'
    | 'progress'
    | 'members'
    | 'moveTo'
    | 'receivingMs'
    | 'share'
    | 'penalties'
    | 'ping';
}

export interface MemberAddresses {
  /** Client addresses of the members, as HOST:PORT. */
  readonly addresses: readonly string[];
}

export interface SessionEnded {
  /** Why the session ended: closed, expired, disconnected, revoked or moved. */
  readonly cause: string;
}

export interface StreamWatchResponse {
  readonly id: number;
  readonly response: WatchResponse | undefined;
}

export interface OperationResponse {
  readonly id: number;
  readonly error: ErrorDetail | undefined;
  readonly open: OpenSessionResponse | undefined;
  readonly create: CreateResponse | undefined;
  readonly set: SetResponse | undefined;
  readonly delete: DeleteResponse | undefined;
  readonly transact: TransactResponse | undefined;
  readonly get: GetResponse | undefined;
  readonly list: ListResponse | undefined;
  readonly register: RegisterResponse | undefined;
  readonly services: ServicesResponse | undefined;
  readonly instances: InstancesResponse | undefined;
  readonly getAcl: GetAclResponse | undefined;
  readonly history: HistoryResponse | undefined;
  readonly getSession: GetSessionResponse | undefined;
  /** The revision at which the operation completed, for operations that have no other result. */
  readonly done: number | undefined;
  /**
   * True if the member has started the watch that `watch_instance` asked for, under the ID of this
   * operation. Otherwise the client must start the watch itself.
   */
  readonly watching: boolean;
  /** Name of the oneof field that is set. */
  readonly result?:
    | 'error'
    | 'open'
    | 'create'
    | 'set'
    | 'delete'
    | 'transact'
    | 'get'
    | 'list'
    | 'register'
    | 'services'
    | 'instances'
    | 'getAcl'
    | 'history'
    | 'getSession'
    | 'done';
}
