/**
 * Limits that several subsystems share, each with the reason for its value. A limit that only one
 * subsystem uses is in the `limits.ts` of its directory. The name gives the unit.
 */

// Limits for dividing a member's resources fairly among clients (`admission/fair-share.ts`).
/**
 * Fair sharing lets one client use up to this multiple of a resource's remaining free capacity.
 * With 4, a single client can take 4/5 of the total, and two equal clients 4/9 each.
 */
export const FAIR_SHARE_FACTOR = 4;
/** The fraction of a shared resource's capacity that is reserved for operators. */
export const OPERATOR_RESERVED_SHARE = 0.05;

// Size limits for nodes, paths, transactions and listings.
/**
 * Maximum size of a node's data. It matches ZooKeeper's default (jute.maxbuffer), because nodes
 * hold metadata, not files.
 */
export const NODE_DATA_BYTES_MAX = 1024 * 1024;
export const PATH_BYTES_MAX = 4096;
/**
 * Maximum number of operations per transaction, so that applying one blocks the event loop for only
 * about one time slice (SLICE_MS_MAX). ZooKeeper limits only the request size, and its applications
 * do send very large transactions.
 */
export const TRANSACTION_OPERATIONS_MAX = 10_000;
/**
 * The highest value to which a create count can be advanced. Sequential names have ten-digit
 * suffixes and are sorted by them.
 */
export const CREATE_COUNT_MAX = 9_999_999_999;
/** Maximum number of children or instances in one page of a listing. */
export const PAGE_NODES_MAX = 1000;
/**
 * Maximum node data in one page of a listing, so that a response stays well below gRPC's default
 * limit of 4 MiB.
 */
export const PAGE_BYTES_MAX = 1024 * 1024;
/**
 * Maximum size of the paths and data in an unpaginated response, which takes a few milliseconds to
 * build. ZooKeeper's Java client accepts 1 MiB by default (jute.maxbuffer); other clients accept
 * any size.
 */
export const UNPAGED_RESPONSE_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Maximum total size of the names of one node's children. A ZooKeeper frame is limited to 2 GiB,
 * and a character takes up to three bytes.
 */
export const NAMES_BYTES_MAX = 512 * 1024 * 1024;
/**
 * Maximum length of a service name or instance id. Each is a single path segment that users type.
 */
export const NAME_BYTES_MAX = 255;
/**
 * Maximum number of entries in an ACL. The ACL is evaluated on every change to its node, and
 * typical ZooKeeper ACLs have only a few entries.
 */
export const ACL_ENTRIES_MAX = 64;
/**
 * Maximum length of short text fields: schemes, ids, addresses, and the actor and reason of an
 * override.
 */
export const TEXT_BYTES_MAX = 1024;
/**
 * Number of deregistration records retained per service, to explain why an instance disappeared.
 */
export const DEPARTURES_PER_SERVICE_MAX = 50;
/**
 * Maximum number of access rules (roles, role bindings and tokens): enough for one per application
 * in a large company.
 */
export const RULES_MAX = 10_000;
/**
 * Number of audit log entries reserved for access and membership changes. Other actions cannot
 * evict these entries.
 */
export const AUDIT_ENTRIES_RESERVED = 3_000;
/** Maximum size of the old and new values in an audit entry: 10 MB for a full audit log. */
export const AUDIT_CHANGES_BYTES_MAX = 1_024;
export const SETTINGS_FIELDS_MAX = 256;

// Limits and defaults for sessions and their expiry.
/**
 * Maximum number of sessions in the cluster. Each takes about 2 KB on every member. This is four
 * times the load observed on a three-member cluster.
 */
export const SESSIONS_MAX = 200_000;
export const SESSION_TIMEOUT_MS_MIN = 2_000;
export const SESSION_TIMEOUT_MS_MAX = 600_000;
export const SESSION_TIMEOUT_MS_DEFAULT = 10_000;
/**
 * ZooKeeper's default maximum session timeout. ZooKeeper clients often request more, and a dead
 * server stays listed for the whole timeout.
 */
export const ZOOKEEPER_SESSION_TIMEOUT_MS_MAX = 40_000;
export const SESSION_GRACE_MS_MIN = 250;
/** The SDK's default disconnect grace period for registrations. */
export const SESSION_GRACE_MS_DEFAULT = 2_000;
/** Maximum number of unacknowledged requests per session. Further sequence numbers are rejected. */
export const SESSION_WINDOW_SEQS_MAX = 1024;
/** Maximum length of a session label: enough for a name, a host and a process id. */
export const SESSION_LABEL_BYTES_MAX = 256;
/** Size to which an SSE client's user agent is truncated in the list of callers. */
export const USER_AGENT_BYTES_MAX = 256;
export const SESSION_SECRET_BYTES_MIN = 16;
export const SESSION_SECRET_BYTES_MAX = 64;
/**
 * If at least this fraction of the sessions with a disconnect grace period disconnect at once, a
 * network failure is assumed, and they get their full timeout instead of the grace period
 * (guarantees, section 6).
 */
export const MASS_DISCONNECT_SHARE = 0.3;
/**
 * Minimum number of sessions that must disconnect within one grace period to count as a mass
 * disconnect.
 */
export const MASS_DISCONNECT_SESSIONS_MIN = 20;
/**
 * Maximum time by which overload postpones the expiry of a session or a TTL, so that a flood cannot
 * keep dead instances listed (guarantee S19).
 */
export const EXPIRY_POSTPONEMENT_MS_MAX = 30_000;
/**
 * Timed-out instances (suspects) are served to clients as a last resort when at least this many
 * instances of one service time out within SUSPECT_BURST_WINDOW_MS.
 */
export const SUSPECT_BURST_MIN = 3;
/**
 * The window in which instance timeouts count as one burst. Instances that are partitioned together
 * time out up to one heartbeat apart.
 */
export const SUSPECT_BURST_WINDOW_MS = 60_000;
/** How long a suspect is remembered, unless its service sets `suspectTimeoutMs`. */
export const SUSPECT_TIMEOUT_MS_DEFAULT = 300_000;
/** The highest `suspectTimeoutMs` that a service may set. */
export const SUSPECT_TIMEOUT_MS_MAX = 3_600_000;

// Resource limits and timeouts of a single cluster member.
/**
 * Maximum bytes of client requests that are accepted but not yet applied. Beyond this, requests are
 * rejected with OVERLOADED.
 */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;
export const PENDING_REQUESTS_MAX = 200_000;
/**
 * Default maximum number of client connections per member. It bounds file descriptors; their
 * memory has a budget.
 */
export const CONNECTIONS_MAX = 20_000;
/**
 * A client that reads fewer bytes than this between two checks for slow consumers counts as
 * stalled, because ping replies alone could account for them.
 */
export const READ_BYTES_MIN = 16 * 1024;
/**
 * The TCP listen backlog. When a member dies, thousands of clients reconnect within a second, and a
 * client that finds the backlog full retries only after one, three and seven seconds. The operating
 * system may cap the value (Linux: net.core.somaxconn).
 */
export const LISTEN_BACKLOG = 4_096;
/** Maximum number of in-flight requests on one session stream (attachment). */
export const ATTACHMENT_REQUESTS_MAX = 20_000;
/**
 * Send buffer limit per session stream (attachment). Above it, the stream's watches pause and later
 * catch up from the event history.
 */
export const ATTACHMENT_UNSENT_BYTES_MAX = 256 * 1024;
/**
 * Send buffer limit across all calls on one connection, which may carry ten thousand calls.
 * Backpressure applies to streams above this limit, to unary reads above twice the limit, and to
 * all requests above three times the limit.
 */
export const CONNECTION_UNSENT_BYTES_MAX = 16 * ATTACHMENT_UNSENT_BYTES_MAX;
/**
 * A connection with an empty send buffer may always be sent this much, so that it is notified of
 * changes while other connections of its client are stalled. More needs the client's fair share.
 */
export const SEND_BYTES_GUARANTEED = 16 * 1024;
export const RETRY_AFTER_MS = 250;
/**
 * Minimum time that a server waits between announcing that it is draining and deregistering.
 * Streaming callers are notified well within this time.
 */
export const DRAIN_WAIT_MS_MIN = 250;
/**
 * The longest drain wait that a reader causes if it may keep no list. A program that looks a service
 * up before each of its rare calls looks like a slow poller, and must not stall every deploy.
 */
export const DRAIN_WAIT_MS_MAX = 20_000;
/** The same for a reader that always caches. The stop timeouts in `cluster` allow this time. */
export const CACHING_DRAIN_WAIT_MS_MAX = 120_000;
/**
 * The shortest lag of a Eureka client. With the documented settings they poll every 10 s,
 * and Spring's load balancer caches the result for another 5 s. The remainder allows for response
 * latency.
 */
export const EUREKA_PROPAGATION_MS = 17_000;
/**
 * A polling client that has not returned within this time counts as gone, and the data cached for
 * it is released.
 */
export const POLLER_IDLE_TIMEOUT_MS = 120_000;
/** Minimum time between an agent's reports of its polling clients. */
export const POLL_REPORT_MS = 1_000;
/** Maximum number of rows in one poll report. The others wait for the next report. */
export const POLL_REPORT_ROWS_MAX = 200;
/**
 * Maximum size of an HTTP registration body. The tags and ports of an instance take a few
 * kilobytes.
 */
export const HTTP_BODY_BYTES_MAX = 64 * 1024;
/**
 * Maximum nesting depth of objects and arrays in an HTTP request body. No API message is deeper
 * than four levels.
 */
export const HTTP_BODY_DEPTH_MAX = 16;
/** Maximum wait time of an HTTP long poll. Note that proxies time out after a minute by default. */
export const HTTP_WAIT_MS_MAX = 600_000;
/**
 * An HTTP client that neither sends nor reads for this long during a request is disconnected. It
 * may reconnect.
 */
export const HTTP_STALL_TIMEOUT_MS = 30_000;
/**
 * Larger HTTP responses are deferred until the member has handled other pending work, because each
 * takes a few milliseconds to send.
 */
export const HTTP_IMMEDIATE_RESPONSE_BYTES_MAX = 256 * 1024;
/**
 * Maximum number of instances serialized to JSON without yielding: about 50 KB, in under a
 * millisecond.
 */
export const HTTP_INSTANCES_AT_ONCE_MAX = 100;
/** Maximum number of events retained for watches that resume or lag behind. */
export const HISTORY_EVENTS_MAX = 100_000;
export const HISTORY_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Free disk space below which a member warns. With less, the log between two checkpoints plus a
 * fetched snapshot may not fit.
 */
export const DISK_FREE_BYTES_LOW = 256 * 1024 * 1024;
/** How long a checkpoint is retained so that an interrupted fetch can resume. */
export const CHECKPOINT_HELD_MS = 60_000;
/**
 * Time budget per event loop iteration for each kind of queued client work. A new request waits for
 * several iterations, and each iteration adds about 0.1 ms of overhead.
 */
export const CLIENT_WORK_SLICE_MS_MAX = 2;
export const REQUEST_TIMEOUT_MS_DEFAULT = 5_000;
export const REQUEST_TIMEOUT_MS_MAX = 600_000;
/**
 * Maximum number of recent warnings and errors that a member keeps in memory. This covers hours
 * unless a message repeats.
 */
export const LOG_BUFFER_LINES_MAX = 500;
/**
 * Maximum length of a buffered log line. Stack traces are longer and appear only in the log itself.
 */
export const LOG_LINE_CHARACTERS_MAX = 500;
/**
 * Requests that take at least this long are candidates for the slow request log. A healthy member
 * responds in a tenth of this time.
 */
export const SLOW_REQUEST_MS = 20;

// Limits for the call statistics that clients report to members.
/**
 * The interval at which callers report call statistics. It is enough for per-minute graphs and
 * keeps the traffic low.
 */
export const CALL_REPORT_MS = 10_000;
/** Minimum time between two reports of active requests. It is well below the shortest drain wait. */
export const ACTIVE_REPORT_GAP_MS = 100;
/** How long a report of active requests counts. A caller replaces a frozen member in half that time. */
export const ACTIVE_REPORT_TTL_MS = 10_000;
/** Maximum number of instances in a report or a query of active requests: those of a large host. */
export const ACTIVE_REPORT_ROWS_MAX = 1_000;
/**
 * Maximum burst of early call statistics reports, which a client sends when the new version of a
 * traffic split fails. The sustained rate stays that of regular reports, because thousands of
 * clients may see the same failure.
 */
export const EARLY_CALL_REPORT_BURST = 8;
/**
 * Maximum number of rows in one call report; further instances are summed per service. With full
 * reports, 10,000 callers send a member about 1 MB/s.
 */
export const CALL_REPORT_ROWS_MAX = 200;
export const CALL_REPORT_BYTES_MAX = 8 * 1024;
/** Retention of per-service call statistics in minutes, enough to look back an hour. */
export const CALLS_MINUTES = 60;
/** Retention of per-instance call statistics in minutes, enough to find a faulty instance. */
export const CALLS_INSTANCE_MINUTES = 15;
/** Maximum number of services or instances in a call statistics response: one page. */
export const CALLS_ROWS_MAX = PAGE_NODES_MAX;

// Size limits for client requests and peer messages.
/** Maximum encoded size of a client request. */
export const REQUEST_BYTES_MAX = 1536 * 1024;
/**
 * Maximum length of text fields in peer messages: names, ids, addresses, versions and close
 * reasons. A DNS name has at most 253 bytes.
 */
export const PEER_TEXT_BYTES_MAX = 512;

// Size limits for the write-ahead log on disk.
/**
 * Size of a log segment, half of CHECKPOINT_BYTES. Trimming removes whole segments, and startup
 * reads all remaining ones.
 */
export const LOG_SEGMENT_BYTES = 8 * 1024 * 1024;
/**
 * Pending log writes are batched into one frame up to this size. A larger write gets its own frame.
 */
export const LOG_FRAME_BYTES_MAX = 4 * 1024 * 1024;

// Limits for backup files and restores.
/**
 * Maximum size of a backup block. A block is one chunk, or a single large row such as a node with
 * its data or a session with its stored results.
 */
export const BACKUP_BLOCK_BYTES_MAX = 8 * 1024 * 1024;
/**
 * The longest timeout of a restored session, which also applies until the first server has reached
 * the restored cluster. Callers prefer their earlier lists for as long.
 */
export const RESTORED_SESSION_MS = 60_000;
/**
 * How long a caller keeps its list after it has switched to a replacement cluster whose list is
 * empty. Live servers register again within that time.
 */
export const REREGISTER_GRACE_MS = 3_000;

// Size limits for Raft replication.
/**
 * Maximum size of one Raft append. Several fit into a peer frame, and a follower writes one to disk
 * in about a millisecond.
 */
export const RAFT_APPEND_BYTES_MAX = 256 * 1024;

// Limits that protect a member from unauthenticated and unauthorized clients.
/**
 * Maximum number of open calls from unauthorized clients per member (about 2 KB each). Beyond this,
 * each connection is limited to a few calls.
 */
export const UNAUTHORIZED_CALLS_MAX = 10_000;
/** Maximum number of addresses and identities tracked for failed logins (about 100 bytes each). */
export const AUTH_FAILURES_TRACKED_MAX = 10_000;

// Limits for fetching and storing the public keys of JWT issuers.
/**
 * Maximum size of an issuer's key set, whether stored or fetched: ten times that of the largest
 * providers.
 */
export const JWKS_BYTES_MAX = 64 * 1024;
/**
 * Timeout for fetching an issuer's keys, including discovery. Clients wait for the fetch and retry
 * after a few seconds.
 */
export const JWKS_FETCH_MS_MAX = 3_000;

// Timeouts for TLS handshakes with clients.
/**
 * Timeout for a client's first bytes and for its TLS handshake: several round trips on the slowest
 * network.
 */
export const CLIENT_HANDSHAKE_MS_MAX = 10_000;
/**
 * Maximum time that a TLS handshake may wait in the queue. The SDK abandons a connection attempt
 * after this long, so a later handshake would only delay other clients.
 */
export const HANDSHAKE_WAIT_MS_MAX = 1_500;

/** Maximum number of health checks of one instance. Every event of the instance carries them all. */
export const CHECKS_PER_INSTANCE_MAX = 16;
/** Maximum size of a health check's id, in UTF-8 bytes. */
export const CHECK_ID_BYTES_MAX = 512;
/** Maximum size of a health check's output, in UTF-8 bytes. It is Consul's default. */
export const CHECK_OUTPUT_BYTES_MAX = 4096;
/** Maximum number of keys that one participant of a group offers. A list is sent as one message. */
export const GROUP_KEYS_MAX = 10_000;
/** Time after which a key that a participant was ordered to stop is reported as stuck. */
export const KEY_STUCK_MS = 10_000;
/** Number of stuck keys, and of failing ones, that are recorded for a participant. */
export const KEY_PROBLEMS_MAX = 100;
/** Maximum size of the error that is recorded for a failing key. */
export const KEY_ERROR_BYTES_MAX = 256;
/** Assumed bound on the relative rate error of two monotonic clocks. */
export const CLOCK_RATE_ERROR = 0.05;
/**
 * Maximum number of concurrent holders of a semaphore. Each client that has waiters watches that
 * many nodes.
 */
export const SEMAPHORE_LIMIT_MAX = 1_000;
