/**
 * All limits and defaults of the system, each with the reason for its value. The name gives the
 * unit: bytes, a count or milliseconds.
 */

// ---- Fair shares (`admission/fair-share.ts`) ----
/**
 * A client may use up to this multiple of a resource's free capacity. A single client thus gets
 * four fifths of the total, and two equal clients get four ninths each.
 */
export const FAIR_SHARE_FACTOR = 4;
/** The fraction of a shared resource's capacity that is reserved for operators. */
export const OPERATOR_RESERVED_SHARE = 0.05;

// ---- The tree ----
/**
 * Maximum size of a node's data. It matches ZooKeeper's default (jute.maxbuffer), because nodes
 * hold metadata, not files.
 */
export const NODE_DATA_BYTES_MAX = 1024 * 1024;
export const PATH_BYTES_MAX = 4096;
/**
 * Maximum number of operations per transaction, which keeps one apply near SLICE_MS_MAX. ZooKeeper
 * limits only the request size, and applications do fill their requests.
 */
export const TRANSACTION_OPERATIONS_MAX = 10_000;
/**
 * Maximum length of one line of a tree export: the largest node data at six JSON characters per
 * byte, plus the other fields.
 */
export const EXPORT_LINE_BYTES_MAX = 6 * NODE_DATA_BYTES_MAX + 64 * 1024;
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
/** Maximum number of point reads in one batch, which takes a few milliseconds to serve. */
export const POINT_READS_MAX = 10_000;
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
 * Maximum number of identities per request: enough for a certificate, a token and a few digest
 * logins.
 */
export const IDENTITIES_MAX = 16;
/**
 * Maximum length of short text fields: schemes, ids, addresses, and the actor and reason of an
 * override.
 */
export const TEXT_BYTES_MAX = 1024;

/**
 * Maximum number of nodes in one recursive delete, which keeps its apply time near SLICE_MS_MAX.
 * Larger subtrees are deleted in batches.
 */
export const DELETE_TREE_NODES_MAX = 10_000;
/** Maximum number of nodes visited synchronously to count a subtree (about 10 ms). */
export const SUBTREE_WALK_NODES_MAX = 100_000;
/**
 * Maximum number of quotas. A quota is checked on every change in its subtree, and operators
 * usually set only a few.
 */
export const QUOTAS_MAX = 1_000;
/**
 * Maximum number of namespaces (environments, teams, running tests). Each costs one node, plus a
 * lookup in queries that span all namespaces.
 */
export const NAMESPACES_MAX = 1_000;
/**
 * Maximum number of operator overrides (drained or blocked instances). This exceeds any manually
 * managed fleet.
 */
export const OVERRIDES_MAX = 10_000;
/** Number of departure records retained per service, to explain why an instance disappeared. */
export const DEPARTURES_PER_SERVICE_MAX = 50;
/** Maximum number of departure records across all services (about 200 bytes each). */
export const DEPARTURES_MAX = 20_000;
/**
 * Maximum number of access rules (roles, role bindings and tokens): enough for one per application
 * in a large company.
 */
export const RULES_MAX = 10_000;
/**
 * Maximum number of grants per role, and of roles per subject. Maintainable policies stay far below
 * this.
 */
export const RULE_TEXTS_MAX = 256;
/**
 * Maximum number of clients whose resolved grants are cached. The grants are recomputed after the
 * access rules change.
 */
export const PERMISSION_CACHE_ENTRIES_MAX = 20_000;
/** Maximum number of audit log entries: about a year of operator actions for a busy team. */
export const AUDIT_ENTRIES_MAX = 10_000;
/**
 * Number of audit log entries reserved for access and membership changes. Other actions cannot
 * evict these entries.
 */
export const AUDIT_ENTRIES_RESERVED = 3_000;
export const SETTINGS_FIELDS_MAX = 256;
/** Maximum JSON size of a service's settings, which are sent to every subscriber on each change. */
export const SETTINGS_BYTES_MAX = 64 * 1024;

// ---- Value history ----
/**
 * A value that was current for at least this long counts as having been in use, regardless of which
 * client overwrites it.
 */
export const VALUE_HISTORY_STABLE_MS = 10_000;
/**
 * Maximum number of old values retained per path: about a month for a setting that changes every
 * other day.
 */
export const VALUE_HISTORY_PER_PATH_MAX = 20;
/**
 * Maximum number of short-lived old values per path, so that rapid writes by many clients cannot
 * evict values that were in use.
 */
export const VALUE_HISTORY_SHORT_LIVED_MAX = 10;
/**
 * Rate limit window for recording short-lived values: at most VALUE_HISTORY_SHORT_LIVED_MAX per
 * path in this time. A busy shared counter therefore costs almost nothing.
 */
export const VALUE_HISTORY_SHORT_LIVED_WINDOW_MS = VALUE_HISTORY_STABLE_MS;
/**
 * Maximum size of the value history of one path, including per-value overhead: a quarter of the
 * largest node.
 */
export const VALUE_HISTORY_PATH_BYTES_MAX = 256 * 1024;
/**
 * Maximum size of the value history of all paths. It equals the size of the watch event history.
 */
export const VALUE_HISTORY_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum bytes that one change may add to the value history. Evicting small entries to make room
 * for that much takes about 10 ms.
 */
export const VALUE_HISTORY_CHANGE_BYTES_MAX = 16 * 1024 * 1024;
/**
 * Measured memory overhead of each value history entry beyond its row. The same amount is charged
 * once more per path.
 */
export const VALUE_HISTORY_OVERHEAD_BYTES = 256;
/** Maximum length of the actor name of a value. It is stored with every node. */
export const AUTHOR_CHARACTERS_MAX = 128;

// ---- Sessions ----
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
/** Maximum size of the results that one session stores for deduplicating retries. */
export const SESSION_WINDOW_BYTES_MAX = 1024 * 1024;
/** Maximum length of a session label: enough for a name, a host and a process id. */
export const SESSION_LABEL_BYTES_MAX = 256;
export const SESSION_SECRET_BYTES_MIN = 16;
export const SESSION_SECRET_BYTES_MAX = 64;
/** Assumed bound on the relative rate error of two monotonic clocks. */
export const CLOCK_RATE_ERROR = 0.05;
/** Streams become STALE when the leader's last confirmation is older than this (contract 8). */
export const CONFIRMATION_AGE_MS_MAX = 1_500;
/**
 * A session touch that no leader has confirmed within this time is dropped, and the client sends
 * another. This is longer than streams stay LIVE, so that members that are busy for a few seconds
 * do not expire all sessions, but much shorter than typical session timeouts.
 */
export const TOUCH_AGE_MS_MAX = 4_000;
/**
 * Grace periods are cancelled when at least this fraction of the sessions that have one disconnect
 * within one grace period (contract 6).
 */
export const MASS_DISCONNECT_SHARE = 0.3;
/**
 * Minimum number of sessions that must disconnect within one grace period to count as a mass
 * disconnect.
 */
export const MASS_DISCONNECT_SESSIONS_MIN = 20;
/**
 * Suspects are served as a last resort when at least this many instances of one service time out
 * within SUSPECT_BURST_WINDOW_MS.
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
/**
 * Maximum number of suspects in the cluster. Beyond this, an instance that times out is removed
 * immediately.
 */
export const SUSPECTS_MAX = 100_000;
/** Maximum total data size of all suspects: 100,000 instances of typical size. */
export const SUSPECT_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number of sessions in one session report message. At 13 bytes each, this stays well below
 * PEER_FRAME_BYTES_MAX.
 */
export const SESSION_REPORT_ATTACHMENTS_MAX = 100_000;
/**
 * Maximum number of session expiries proposed per session tick. The same limit applies to sessions
 * closed for missing permissions. It bounds the work, so that heartbeats are not delayed.
 */
export const EXPIRIES_PER_TICK_MAX = 200;

// ---- Background tasks of the leader ----
/**
 * A container node is deleted this long after its last child. ZooKeeper's container check interval
 * is the same.
 */
export const CONTAINER_IDLE_MS = 60_000;
/**
 * Maximum number of node reaps and override expiries proposed per session tick, to bound the work.
 */
export const REAPS_PER_TICK_MAX = 200;
/** Number of revisions between two comparisons of the members' state digests. */
export const DIGEST_INTERVAL_REVISIONS = 256;
/**
 * Time between two state digest comparisons at a low write rate, so that a quiet cluster is also
 * checked after a change.
 */
export const DIGEST_INTERVAL_MS = 5_000;

/**
 * Number of recent state digests retained per member, because a slower member may still need to
 * compare them.
 */
export const DIGESTS_RETAINED = 8;
/**
 * How long members with mismatching digests wait for a member that has not reported yet, before
 * they stop serving.
 */
export const DIGEST_MISMATCH_WAIT_MS = 1_000;
/**
 * Minimum time between two digest markers triggered by a connecting peer, so that flapping links
 * cannot fill the log.
 */
export const DIGEST_MIN_INTERVAL_MS = 250;
/**
 * Maximum number of in-process restarts of a fenced member within FENCINGS_WINDOW_MS. After that,
 * the process exits.
 */
export const FENCINGS_MAX = 3;
export const FENCINGS_WINDOW_MS = 600_000;

// ---- A member ----
/**
 * Maximum size of a configuration file. It is far more than any configuration needs, and still
 * quick to read.
 */
export const CONFIG_BYTES_MAX = 64 * 1024;
/**
 * Maximum bytes of client requests that are accepted but not yet applied. Beyond this, requests are
 * rejected with OVERLOADED.
 */
export const PENDING_BYTES_MAX = 64 * 1024 * 1024;
export const PENDING_REQUESTS_MAX = 200_000;
/** Approximate memory overhead of a pending request in addition to its body. */
export const PENDING_REQUEST_BYTES = 512;
/**
 * Maximum bytes of writes in flight to the leader: a few milliseconds of disk time, or two
 * maximum-size writes. Further writes wait in their client's fair queue.
 */
export const INFLIGHT_WRITE_BYTES_MAX = 2 * 1024 * 1024;
/**
 * Maximum in-flight write bytes per quota key; one larger write is allowed. Other clients wait
 * while every disk writes these bytes, and a full megabyte takes tens of milliseconds.
 */
export const CLIENT_INFLIGHT_WRITE_BYTES_MAX = 512 * 1024;
/**
 * Bytes that one fair queue may release per round-robin turn. It always releases at least one
 * write.
 */
export const FAIR_QUEUE_QUANTUM_BYTES = 64 * 1024;
/**
 * Default maximum number of client connections per member. At about 10 KB each, they take a few
 * hundred megabytes.
 */
export const CONNECTIONS_MAX = 20_000;
/** Maximum number of open calls per member across all connections (about 2 KB each). */
export const CALLS_MAX = 250_000;
/**
 * Maximum bytes of responses and events buffered for clients across all connections: about sixty
 * full send buffers.
 */
export const SEND_BUFFER_BYTES_MAX = 256 * 1024 * 1024;
/**
 * Minimum bytes that a client must read between two slow client checks to count as reading. Less
 * could be just ping replies.
 */
export const READ_BYTES_MIN = 16 * 1024;
/**
 * Maximum number of instances that a metrics scrape counts without yielding (a few milliseconds).
 */
export const INSTANCES_COUNTED_AT_ONCE_MAX = 250;
/**
 * Maximum number of HTTP connections for metrics scrapers and probes, which need one or two each.
 * Half of DESCRIPTORS_RESERVED.
 */
export const HTTP_CONNECTIONS_MAX = 256;
/**
 * Maximum number of connections on the peer port, which any host can connect to. Each member needs
 * a few. This is a quarter of DESCRIPTORS_RESERVED, and gives a real member time to authenticate
 * amid a thousand unauthenticated connections per second.
 */
export const PEER_CONNECTIONS_MAX = 128;
/**
 * Minimum length of a join secret. It must resist brute force by an attacker who has captured a
 * member's authentication handshake.
 */
export const JOIN_SECRET_BYTES_MIN = 16;
export const JOIN_SECRET_BYTES_MAX = 1024;
/**
 * Timeout for a connecting peer to authenticate as a member, including TLS: several round trips on
 * a busy machine.
 */
export const PEER_AUTH_TIMEOUT_MS = 5_000;
/**
 * Maximum number of open streams per peer connection. Peer links, state transfers and bootstrap
 * each use their own connection.
 */
export const PEER_STREAMS_MAX = 8;
/**
 * Maximum size of an RPC request on the peer port. A bootstrap request lists all initial members.
 * Responses may be larger, but only members send them.
 */
export const PEER_REQUEST_BYTES_MAX = 64 * 1024;
/**
 * File descriptors that client connections may not use, reserved for peers, the log, the state and
 * metrics. If the descriptor limit is low, half of it is reserved.
 */
export const DESCRIPTORS_RESERVED = 512;
/**
 * The TCP listen backlog. When a member dies, thousands of clients reconnect within a second, and a
 * client that finds the backlog full retries only after one, three and seven seconds. The operating
 * system may cap the value (Linux: net.core.somaxconn).
 */
export const LISTEN_BACKLOG = 4_096;
/**
 * Maximum number of over-limit connections that are being sent an error at the same time. Further
 * connections are dropped without a response.
 */
export const CONNECTIONS_REFUSED_AT_ONCE_MAX = 64;
/** Maximum number of in-flight requests on one session attachment. */
export const ATTACHMENT_REQUESTS_MAX = 20_000;
/**
 * Maximum number of frames and operations accepted from a stream whose client reads no responses.
 * It bounds the buffered rejections to a few megabytes.
 */
export const STALLED_STREAM_OPERATIONS_MAX = 2 * ATTACHMENT_REQUESTS_MAX;
/**
 * Maximum size of a message from a ZooKeeper client. This is ZooKeeper's default (jute.maxbuffer).
 */
export const ZOOKEEPER_FRAME_BYTES_MAX = 1024 * 1024 - 1;
/**
 * Maximum number of outstanding requests per ZooKeeper connection, as in ZooKeeper. At the limit,
 * the member stops reading the socket.
 */
export const ZOOKEEPER_REQUESTS_MAX = 1000;
/** Maximum bytes of outstanding requests per ZooKeeper connection: a few maximum-size requests. */
export const ZOOKEEPER_REQUESTS_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Send buffer limit per attachment. Above it, the attachment's watches pause and later catch up
 * from the event history.
 */
export const ATTACHMENT_UNSENT_BYTES_MAX = 256 * 1024;
/**
 * Send buffer limit across all calls of a connection, which may have ten thousand: sixteen full
 * attachments. Backpressure applies to streams above this limit, to unary reads above twice the
 * limit, and to all requests above three times the limit.
 */
export const CONNECTION_UNSENT_BYTES_MAX = 16 * ATTACHMENT_UNSENT_BYTES_MAX;
export const RETRY_AFTER_MS = 250;
/**
 * A write of at least this size that the access rules deny is logged without its body. For smaller
 * writes, the body costs less than a second log entry.
 */
export const AUTHZ_PRECHECK_BYTES_MIN = 1024;
/**
 * Maximum number of principals per connection whose attachment is cached between unary calls (2 KB
 * each). A gateway multiplexes many principals.
 */
export const CALLERS_PER_CONNECTION_MAX = 64;
/**
 * Maximum number of instance updates buffered for all slow subscribers together (about 200 bytes
 * each).
 */
export const SUBSCRIPTIONS_WAITING_MAX = 1_000_000;
/**
 * Minimum time that a server waits between announcing that it is draining and deregistering.
 * Streaming callers are notified well within this time.
 */
export const DRAIN_WAIT_MS_MIN = 250;
/**
 * The time until Eureka clients see a change. With the documented settings they poll every 10 s,
 * and Spring's load balancer caches the result for another 5 s. The remainder allows for response
 * latency.
 */
export const EUREKA_PROPAGATION_MS = 17_000;
/** Maximum drain wait, so that a very slow poller cannot delay every rolling deploy. */
export const DRAIN_WAIT_MS_MAX = 20_000;
/**
 * A polling client that has not returned within this time counts as gone, and the data cached for
 * it is released.
 */
export const POLLER_IDLE_TIMEOUT_MS = 120_000;
/**
 * Maximum number of polled services whose propagation delay a member reports to its peers, twice a
 * second.
 */
export const POLLED_SERVICES_REPORTED_MAX = 64;
/**
 * Maximum number of polling clients tracked per service, by address. The slowest one determines how
 * long a server drains.
 */
export const POLLERS_PER_SERVICE_MAX = 1_000;
/**
 * Maximum number of changes retained per cached service, so that a polling client can receive the
 * ones it missed incrementally.
 */
export const CATALOG_CACHE_CHANGES_MAX = 256;
/**
 * Maximum number of instances loaded into the catalog cache without yielding (a few milliseconds).
 */
export const CATALOG_CACHE_READ_BATCH_MAX = 500;
/**
 * Maximum number of instances in the catalog cache across all services (about 1 KB each when
 * decoded).
 */
export const CATALOG_CACHE_INSTANCES_MAX = 100_000;
/**
 * Maximum number of empty, unused services in the catalog cache, as created by queries for unknown
 * names (about 10 KB each).
 */
export const CATALOG_CACHE_EMPTY_SERVICES_MAX = 256;
/**
 * Maximum size of an HTTP registration body. The tags and ports of an instance take a few
 * kilobytes.
 */
export const HTTP_BODY_BYTES_MAX = 64 * 1024;
/**
 * Maximum total size of HTTP request bodies that are still being received: about sixty maximum-size
 * values. Small bodies are still admitted beyond it.
 */
export const HTTP_BODIES_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum nesting depth of objects and arrays in an HTTP request body. No API message is deeper
 * than four levels.
 */
export const HTTP_BODY_DEPTH_MAX = 16;
/**
 * Maximum number of services or rows that the web UI displays at once. Users do not read more, and
 * a browser renders this many in milliseconds.
 */
export const UI_ROWS_MAX = 200;
/** Maximum search results per category in the web UI. Users refine the query to see others. */
export const UI_SEARCH_RESULTS_MAX = 20;
/**
 * Maximum size of a value that the web UI displays inline as text. A larger value is fetched
 * separately.
 */
export const UI_VALUE_BYTES_MAX = 64 * 1024;
/**
 * Maximum size of an export or import file in the web UI, because the browser holds several copies
 * in memory. Use the CLI for more.
 */
export const UI_FILE_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum number of nodes that a web UI search scans: about 50 ms of work, done page by page. */
export const UI_SEARCH_NODES_MAX = 50_000;
/** Minimum interval between two rebuilds of a web UI view. Users cannot read faster updates. */
export const UI_REFRESH_INTERVAL_MS = 500;
/**
 * Maximum fraction of one CPU spent on building all web UI views, so that the UI cannot degrade the
 * member that it monitors.
 */
export const UI_CPU_SHARE_MAX = 0.03;
/** How long a web UI view stays cached after its last use, in case the user returns. */
export const UI_VIEW_IDLE_MS = 10_000;
/**
 * Maximum number of cached web UI views. Views differ by query and by the viewer's permissions, and
 * each takes up to a few hundred kilobytes.
 */
export const UI_CACHED_VIEWS_MAX = 200;
/**
 * Maximum number of API responses (members, call statistics and a few services) that a member
 * caches per web UI viewer.
 */
export const UI_CACHED_RESPONSES_MAX = 100;
/** DNS rate limit per source address, in queries per second: ten times the rate of a busy proxy. */
export const DNS_QUERIES_PER_SECOND_MAX = 5_000;
/**
 * Maximum number of REFUSED responses per second to unauthorized DNS clients. It limits reflection
 * attacks with spoofed source addresses.
 */
export const DNS_REFUSALS_PER_SECOND_MAX = 1_000;
/**
 * Maximum number of DNS queries that wait while a newly started member loads the catalog. They wait
 * at most DNS_WAIT_MS_MAX, because resolvers retry after a second.
 */
export const DNS_WAITING_MAX = 1_000;
export const DNS_WAIT_MS_MAX = 900;
/**
 * Maximum number of cached DNS replies for the current state of a service: one per queried name,
 * type and size, each up to 64 KiB.
 */
export const DNS_CACHED_REPLIES_MAX = 64;
/**
 * Idle timeout for DNS connections over TCP. Proxies keep one connection open and query every
 * second.
 */
export const DNS_IDLE_MS_MAX = 120_000;
/** Maximum wait time of an HTTP long poll. Note that proxies time out after a minute by default. */
export const HTTP_WAIT_MS_MAX = 600_000;
/** Maximum number of HTTP event streams and long polls per member (about 10 KB each). */
export const HTTP_WAITING_MAX = 5_000;
/**
 * Maximum number of pipelined requests per HTTP connection (a few kilobytes each). Few clients use
 * pipelining.
 */
export const HTTP_PIPELINED_REQUESTS_MAX = 32;
/**
 * Maximum number of concurrent streams per HTTP/2 connection, including event streams and long
 * polls. This is the minimum that clients expect; a client that needs more opens another
 * connection.
 */
export const HTTP_STREAMS_MAX = 100;
/**
 * Memory limit per HTTP/2 connection, for unread responses and session state: a few of the largest
 * lists. Above it, the connection gets no further responses.
 */
export const HTTP_STREAMS_MEGABYTES_MAX = 32;
/** Timeout for receiving a complete HTTP request, including its body. */
export const HTTP_REQUEST_MS_MAX = 30_000;
/**
 * An HTTP client that neither sends nor reads for this long during a request is disconnected. It
 * may reconnect.
 */
export const HTTP_STALL_TIMEOUT_MS = 30_000;
/**
 * Idle timeout for connections to the Consul and Eureka compatibility APIs. Their clients pool idle
 * connections for 90 s and assume that they are still open.
 */
export const HTTP_COMPAT_IDLE_MS_MAX = 120_000;
/**
 * Maximum number of web UI sessions per member (at most 4 KiB each). This exceeds the number of
 * operators of any cluster.
 */
export const UI_SESSIONS_MAX = 1_000;
/** A session of the web UI expires after this long without a request or an open stream. */
export const UI_SESSION_IDLE_MS_MAX = 30 * 60_000;
/** A session of the web UI expires this long after sign-in, whatever its use: one shift. */
export const UI_SESSION_MS_MAX = 8 * 3_600_000;
/**
 * Maximum number of Consul API registrations that a member tracks (a few hundred bytes each). This
 * exceeds the number of services on any machine.
 */
export const CONSUL_REGISTERED_MAX = 10_000;
/**
 * Maximum number of concurrent Consul health checks per member, each with one or two connections.
 * It is high so that unresponsive servers cannot starve the other checks.
 */
export const CONSUL_CHECKS_AT_ONCE_MAX = 500;
/**
 * Minimum Consul check interval; shorter intervals are raised to it. A check costs more than the
 * heartbeat that it replaces.
 */
export const CONSUL_CHECK_INTERVAL_MS_MIN = 1_000;
/**
 * Maximum Consul check interval, chosen so that three checks fit into the longest session timeout.
 */
export const CONSUL_CHECK_INTERVAL_MS_MAX = 180_000;
/** Timeout of a Consul health check. It matches Consul's default and is also the upper limit. */
export const CONSUL_CHECK_TIMEOUT_MS_MAX = 10_000;
/** Maximum number of Consul health check probes per service. */
export const CONSUL_PROBES_MAX = 4;
/**
 * Minimum TTL of a Consul registration that members health-check. It leaves time for another member
 * to take over when the checking member dies, even during a rolling restart.
 */
export const CONSUL_CHECKED_TTL_MS_MIN = 60_000;
/**
 * Maximum number of concurrent holders of a semaphore. Each waiter reads the queue of all holders,
 * which can take a few hundred kilobytes.
 */
export const SEMAPHORE_LIMIT_MAX = 1_000;
/**
 * Minimum size at which a compatibility API response is compressed. A smaller response fits into
 * one packet, so compression would save nothing.
 */
export const HTTP_COMPRESSION_BYTES_MIN = 1_400;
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
/** Maximum number of blocking queries resumed or completed in one event loop iteration. */
export const HTTP_RESPONSES_AT_ONCE_MAX = 16;
/**
 * Maximum number of encoded responses cached for one revision of an instance list, one per filter.
 */
export const HTTP_CACHED_BODIES_MAX = 64;
/** Maximum total size of the cached responses for one list, as a multiple of the largest one. */
export const HTTP_CACHED_BODIES_SIZE_FACTOR = 8;
/**
 * Maximum number of service snapshots being sent concurrently. Each takes about a millisecond per
 * event loop iteration.
 */
export const SNAPSHOTS_AT_ONCE_MAX = 8;
/** Size of the cache of encoded instances for new subscribers (about 50,000 instances). */
export const ENCODED_INSTANCE_CACHE_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum instance data in one message of a snapshot, so that encoding it stays well within
 * SLICE_MS_MAX.
 */
export const SNAPSHOT_CHUNK_BYTES_MAX = 128 * 1024;
/** Maximum number of events retained for watches that resume or lag behind. */
export const HISTORY_EVENTS_MAX = 100_000;
export const HISTORY_BYTES_MAX = 64 * 1024 * 1024;
/**
 * A checkpoint is taken after this many entries, or when the byte or time threshold is reached.
 * This bounds log replay at startup to about a second.
 */
export const CHECKPOINT_ENTRIES = 256 * 1024;
/** A checkpoint is taken after this many bytes of log. */
export const CHECKPOINT_BYTES = 16 * 1024 * 1024;
export const CHECKPOINT_INTERVAL_MS = 5_000;
/**
 * Minimum bytes of recent log retained on disk and in memory for lagging members: seconds at peak
 * write rate, hours when quiet. A member that is further behind receives a snapshot.
 */
export const LOG_RETAINED_BYTES = 8 * 1024 * 1024;
/**
 * Free disk space below which a member warns. With less, the log between two checkpoints plus a
 * fetched snapshot may not fit.
 */
export const DISK_FREE_BYTES_LOW = 256 * 1024 * 1024;
/**
 * How often a member checks that its log still exists on disk. This bounds how long it acknowledges
 * writes to a manually deleted log.
 */
export const LOG_FILE_CHECK_INTERVAL_MS = 1_000;
/**
 * Maximum bytes of rows encoded in one slice of a checkpoint, so that a slice stays well within
 * SLICE_MS_MAX.
 */
export const CHECKPOINT_SLICE_BYTES_MAX = 1024 * 1024;
/** How long a checkpoint is retained so that an interrupted fetch can resume. */
export const CHECKPOINT_HELD_MS = 60_000;
/**
 * Maximum log retained for members that are fetching a checkpoint. Beyond this, they must start
 * over with a newer checkpoint.
 */
export const CHECKPOINT_HELD_LOG_BYTES_MAX = 1024 * 1024 * 1024;
/** Maximum time that synchronous work may run before yielding to the event loop. */
export const SLICE_MS_MAX = 10;
/**
 * Time budget per event loop iteration for each kind of queued client work. A new request waits for
 * several iterations, and each iteration adds about 0.1 ms of overhead.
 */
export const CLIENT_WORK_SLICE_MS_MAX = 2;
export const REQUEST_TIMEOUT_MS_DEFAULT = 5_000;
export const REQUEST_TIMEOUT_MS_MAX = 600_000;

/**
 * Maximum number of bulk change events that a member retains (about 1 KB each): hours of activity
 * in a busy cluster.
 */
export const BULK_CHANGE_EVENTS_MAX = 1_000;
/**
 * Maximum number of departed instances whose bulk change event a member tracks (about 100 bytes
 * each). At least the most recent half of this number is always retained.
 */
export const TRACKED_DEPARTED_INSTANCES_MAX = 50_000;
/**
 * Maximum number of departure records replayed into the recent events at startup or after a
 * snapshot is installed (a few milliseconds of work).
 */
export const REPLAYED_DEPARTURES_MAX = 2_000;
/** Maximum number of leader change events that a member retains. */
export const LEADER_EVENTS_MAX = 200;
/**
 * Maximum number of instances of a bulk change that are inspected individually (a few microseconds
 * each). Further instances are sampled.
 */
export const BULK_CHANGE_SAMPLE_MAX = 1_000;
/**
 * Instances with larger JSON data are not inspected for common attributes, because parsing them
 * would block every member.
 */
export const COMMON_ATTRIBUTE_DATA_BYTES_MAX = 16 * 1024;
/**
 * Maximum length of a zone, host or version in a bulk change event. Real names are shorter, and
 * each of a thousand events retains several.
 */
export const COMMON_ATTRIBUTE_CHARACTERS_MAX = 128;
/**
 * Maximum number of distinct values tracked per common attribute: enough to identify a few faulty
 * hosts or services, not a whole fleet.
 */
export const COMMON_ATTRIBUTE_VALUES_MAX = 32;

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
/** Number of slow requests retained for each minute of the last hour. */
export const SLOW_REQUESTS_PER_MINUTE = 5;
/** Maximum number of nodes in the report of the largest nodes. */
export const LARGEST_NODES_MAX = 100;

// ---- Call statistics ----
/**
 * The interval at which callers report call statistics. It is enough for per-minute graphs and
 * keeps the traffic low.
 */
export const CALL_REPORT_MS = 10_000;
/**
 * The shorter report delay that a caller uses when calls to the new version of a split service
 * fail, so that a rollout can be rolled back within seconds.
 */
export const EARLY_CALL_REPORT_MS = 1_000;
/**
 * Burst limit for early call reports. Their sustained rate is that of regular reports, because
 * thousands of callers may see the same version fail.
 */
export const EARLY_CALL_REPORT_BURST = 8;
/**
 * Maximum number of rows in one call report; further instances are summed per service. With full
 * reports, 10,000 callers send a member about 1 MB/s.
 */
export const CALL_REPORT_ROWS_MAX = 200;
export const CALL_REPORT_BYTES_MAX = 8 * 1024;
/**
 * Sanity limit on the call count in one report. No caller accumulates this many, even while all
 * members are unreachable.
 */
export const CALLS_PER_REPORT_MAX = 1_000_000_000;
/**
 * Retention of per-service call statistics in minutes, enough to look back an hour. Per-instance
 * statistics are retained for CALLS_INSTANCE_MINUTES, enough to find a faulty instance.
 */
export const CALLS_MINUTES = 60;
export const CALLS_INSTANCE_MINUTES = 15;
/**
 * Memory limit for all call statistics: 15 minutes of 5,000 instances. The oldest data is evicted
 * first.
 */
export const CALLS_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Memory limit for one minute of call statistics, shared among all reporters. The rows that arrive
 * last, and are dropped, belong to the least-called instances.
 */
export const CALLS_MINUTE_BYTES_MAX = CALLS_BYTES_MAX / 4;
/**
 * Identities whose reports on a split service a member keeps for each step, at up to 3 KiB each.
 * Reports of further identities do not count towards the split.
 */
export const SPLIT_REPORTERS_MAX = 256;
/** Maximum number of services or instances in a call statistics response: one page. */
export const CALLS_ROWS_MAX = PAGE_NODES_MAX;
/**
 * Maximum number of services whose call counts a member includes in each status message (about 5
 * KiB).
 */
export const CALL_COUNTS_SHARED_MAX = 256;

// ---- Messages ----
/** Maximum encoded size of a client request. */
export const REQUEST_BYTES_MAX = 1536 * 1024;
/**
 * Maximum bytes of partially received requests across all calls of one connection: about forty
 * maximum-size requests.
 */
export const UNFINISHED_REQUESTS_BYTES_MAX = 64 * 1024 * 1024;
/** Maximum size of a frame between members. A heartbeat never waits behind more data than this. */
export const PEER_FRAME_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Appends and forwarded writes are split into chunks of this size, so that one chunk is written
 * while the next is prepared.
 */
export const PEER_CHUNK_BYTES = 32 * 1024;
/**
 * Maximum bytes of appends and forwarded writes queued for one peer. Raft's in-flight append window
 * stays well below this.
 */
export const PEER_BULK_QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/** Maximum bytes of votes, heartbeats and responses queued for one peer: many seconds' worth. */
export const PEER_URGENT_QUEUE_BYTES_MAX = 1024 * 1024;
/**
 * Flow control window of a peer link in each direction. At 2 Mbit/s, a ping behind a full window
 * still arrives within its timeout.
 */
export const PEER_WINDOW_BYTES = 256 * 1024;
/**
 * A member sends a flow control update after reading this many bytes. It is a quarter of the
 * window, so that the sender does not stall.
 */
export const PEER_WINDOW_UPDATE_BYTES = 64 * 1024;
/**
 * Maximum number of addresses of one DNS name that are contacted concurrently. One response
 * suffices, because every member knows the whole cluster.
 */
export const NAME_ADDRESSES_MAX = 32;
/**
 * Maximum number of pending membership requests per member. Operators and joining members each send
 * one at a time.
 */
export const MEMBERSHIP_REQUESTS_MAX = 64;
/**
 * Maximum length of the text of a membership response, which names each member a few times at most.
 */
export const MEMBERSHIP_TEXT_BYTES_MAX = 4096;
/**
 * Maximum number of client requests that a member forwards to other members concurrently, shared
 * fairly among clients. A CLI command sends a few to each member, and each request uses its own
 * connection.
 */
export const FORWARDED_REQUESTS_MAX = 64;
/**
 * Maximum number of learners. Each needs a link from every member and an entry in every
 * configuration. At the limit, unreachable learners are evicted.
 */
export const LEARNERS_MAX = 128;
/**
 * Maximum number of removed member ids that are remembered. A member removed earlier is so far
 * behind that the others ignore it anyway.
 */
export const REMOVED_MEMBERS_MAX = 1024;
/** Maximum number of joining members with barred names that wait for an operator's approval. */
export const PENDING_JOINS_MAX = 64;
/**
 * Maximum length of text fields in peer messages: names, ids, addresses, versions and close
 * reasons. A DNS name has at most 253 bytes.
 */
export const PEER_TEXT_BYTES_MAX = 512;

/**
 * Maximum bytes of forwarded writes per member that a new leader buffers until it accepts writes.
 * Any excess is resent. This is larger than a sender's window.
 */
export const EARLY_FORWARDS_BYTES_MAX = 16 * 1024 * 1024;

// ---- The log on disk ----
/**
 * Size of a log segment, half of CHECKPOINT_BYTES. Trimming removes whole segments, and startup
 * reads all remaining ones.
 */
export const LOG_SEGMENT_BYTES = 8 * 1024 * 1024;
/**
 * Pending log writes are batched into one frame up to this size. A larger write gets its own frame.
 */
export const LOG_FRAME_BYTES_MAX = 4 * 1024 * 1024;

// ---- Backups ----
/**
 * Bytes of rows that a member reads and checksums in one chunk of a backup (a few milliseconds of
 * work).
 */
export const BACKUP_CHUNK_BYTES = 128 * 1024;
/** Pause between two backup chunks. A gigabyte still takes only minutes. */
export const BACKUP_PAUSE_MS = 5;
/**
 * Maximum size of a backup block. A block is one chunk, or a single large row such as a node with
 * its data or a session with its stored results.
 */
export const BACKUP_BLOCK_BYTES_MAX = 8 * 1024 * 1024;
/** Maximum number of concurrent backups per member. Each reads the entire state from disk. */
export const BACKUPS_AT_ONCE_MAX = 2;
/**
 * Timeout for starting a backup: a majority must confirm the commit index, and the state must be
 * written to disk.
 */
export const BACKUP_START_TIMEOUT_MS = 30_000;
/**
 * A backup is aborted if its client reads no block for this long, because the backup pins a
 * checkpoint on disk.
 */
export const BACKUP_STALL_MS = CHECKPOINT_HELD_MS;
/** Bytes of rows that a restore writes in one batch. The next batch is read in the meantime. */
export const RESTORE_BATCH_BYTES = 2 * 1024 * 1024;
/**
 * How long servers have after a restore to reconnect and reclaim their registrations. It allows
 * several attempts by the slowest clients.
 */
export const RESTORED_SESSION_MS = 60_000;

// ---- Raft ----
/**
 * Maximum size of one Raft append. Several fit into a peer frame, and a follower writes one to disk
 * in about a millisecond.
 */
export const RAFT_APPEND_BYTES_MAX = 256 * 1024;
/**
 * Maximum number of unacknowledged appends per follower: enough to cover a slow fsync at full
 * throughput.
 */
export const RAFT_INFLIGHT_APPENDS_MAX = 64;
export const RAFT_INFLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum bytes of uncommitted entries on the leader. Beyond this, proposals are rejected. */
export const RAFT_UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number of reads waiting for a ReadIndex round. Each belongs to a pending request, and
 * those are already limited.
 */
export const RAFT_READS_PENDING_MAX = PENDING_REQUESTS_MAX;
/**
 * Maximum number of ReadIndex requests that a follower has in flight. Further reads are batched
 * behind them.
 */
export const RAFT_FORWARDED_READS_MAX = 4;
/**
 * Maximum amount by which a message's term may exceed the local term. No cluster holds this many
 * elections, yet such a jump cannot exhaust the term range.
 */
export const RAFT_TERM_JUMP_MAX = 2 ** 32;
/** Maximum number of watches per member (about 500 bytes each). */
export const WATCHES_MAX = 1_000_000;
/**
 * Maximum number of watches notified of one change without yielding (a few milliseconds). The
 * others catch up from the event history in later event loop iterations.
 */
export const WATCHES_NOTIFIED_AT_ONCE_MAX = 5_000;

// ---- Unauthorized clients ----
/**
 * Timeout for receiving a complete request from an unauthorized client: enough for one megabyte on
 * the slowest network.
 */
export const UNAUTHORIZED_REQUEST_MS_MAX = 30_000;
/**
 * Maximum number of open calls from unauthorized clients per member (about 2 KB each). Beyond this,
 * each connection is limited to a few calls.
 */
export const UNAUTHORIZED_CALLS_MAX = 10_000;
export const UNAUTHORIZED_CALLS_GUARANTEED = 8;
/**
 * Bytes of partially received requests that each unauthorized connection may always buffer. Above
 * that, all such connections share UNFINISHED_REQUESTS_BYTES_MAX.
 */
export const UNAUTHORIZED_BYTES_GUARANTEED = 16 * 1024;
/**
 * Maximum message size from an unauthorized ZooKeeper client: enough for the handshake, a password
 * and the watches of a reconnecting client.
 */
export const UNAUTHORIZED_FRAME_BYTES_MAX = 128 * 1024;
/** Maximum number of addresses and identities tracked for failed logins (about 100 bytes each). */
export const AUTH_FAILURES_TRACKED_MAX = 10_000;

// ---- JWTs of other issuers ----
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
/**
 * Minimum interval between JWKS fetches triggered by unknown keys. It is much shorter than a
 * session timeout, yet puts negligible load on the issuer.
 */
export const JWKS_PAUSE_MS = 2_000;
/**
 * Maximum age of a cached JWKS before it is fetched again. A revoked key remains valid for up to
 * this long.
 */
export const JWKS_AGE_MS = 300_000;
/**
 * Maximum number of cached verified JWTs (about 300 bytes each): one per client, plus their renewed
 * tokens.
 */
export const JWT_CACHE_ENTRIES_MAX = 50_000;
/**
 * Maximum number of pending JWT verifications: enough for all clients that connect to a newly
 * started member.
 */
export const JWT_CHECKS_MAX = 4_096;
/**
 * Number of JWT signatures verified in parallel. Verification shares the member's eight pool
 * threads with disk I/O.
 */
export const JWTS_VERIFIED_AT_ONCE = 2;
/** Allowed clock skew between JWT issuers and members. */
export const JWT_LEEWAY_MS = 30_000;

// ---- Certificates ----
/** Maximum size of a certificate or key file: four times the CA bundle of a Linux distribution. */
export const CREDENTIAL_FILE_BYTES_MAX = 1024 * 1024;
/**
 * How often certificate files are checked for changes. Certificates are replaced days before they
 * expire, and three small reads are cheap.
 */
export const CREDENTIALS_POLL_INTERVAL_MS = 10_000;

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
