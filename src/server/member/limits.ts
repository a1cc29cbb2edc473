/** Limits of a member, each with the reason for its value. */

// ---- Limits on reads of the node tree ----
/** Maximum number of point reads in one batch, which takes a few milliseconds to serve. */
export const POINT_READS_MAX = 10_000;

// ---- Limits on session heartbeats and expiry ----
/**
 * Streams become STALE when the leader's last confirmation is older than this (guarantees, section
 * 8).
 */
export const CONFIRMATION_AGE_MS_MAX = 1_500;
/**
 * A log disk hangs if it completes no write for this long, however slow the other disks are. It is
 * the default request timeout: a disk that is any faster can still serve clients.
 */
export const DISK_HUNG_MS = 5_000;
/**
 * A session touch that no leader has confirmed within this time is dropped, and the client sends
 * another. This is longer than streams stay LIVE, so that members that are busy for a few seconds
 * do not expire all sessions, but much shorter than typical session timeouts.
 */
export const TOUCH_AGE_MS_MAX = 4_000;
/**
 * Maximum number of sessions in one session report message. At 13 bytes each, this stays well below
 * PEER_FRAME_BYTES_MAX.
 */
export const SESSION_REPORT_ATTACHMENTS_MAX = 100_000;
/** Maximum number of check heartbeats on one member that wait for the leader's reply. */
export const CHECK_HEARTBEATS_PENDING_MAX = 20_000;
/**
 * Maximum number of check heartbeats in one peer message. With the longest paths and check ids,
 * this stays well below PEER_FRAME_BYTES_MAX.
 */
export const CHECK_HEARTBEATS_PER_MESSAGE_MAX = 250;
/**
 * Maximum number of session expiries proposed per session tick. The same limit applies to sessions
 * closed for missing permissions. It bounds the work, so that heartbeats are not delayed.
 */
export const EXPIRIES_PER_TICK_MAX = 200;
/**
 * The leader ends no further session in a session tick once those that it has ended own this many
 * nodes. Removing them takes every member about 20 ms, and later writes wait for that.
 */
export const EXPIRED_NODES_PER_TICK_MAX = 500;

// ---- Overload ----
/** Event loop utilization from which a member counts as saturated. */
export const SATURATED_UTILIZATION = 0.9;
/**
 * Time over which the utilization is measured. It spans several CPU periods of a container, and is
 * well below the default grace period.
 */
export const UTILIZATION_WINDOW_MS = 500;
/**
 * Event loop lag from which a saturated member counts as overloaded. A request takes several
 * iterations, and a throttled container is paused for less than its CPU period of 100 ms.
 */
export const OVERLOAD_LAG_MS = 50;
/** Limits the time for which a burst of connections counts as queued to 100 session ticks, or 10 s. */
export const PENDING_ARRIVALS_MAX = 100;
/** Silence after which a follower's clients may be leaving it. The SDK waits 450 ms at least. */
export const RESPONSIVE_SILENCE_MS_MAX = 300;
/** For this long after a member has recovered, it may read heartbeats of clients that have left. */
export const RESPONSIVE_AFTER_MS = 1_000;
/** Maximum number of handshakes of one class in a batch, which takes a few milliseconds to apply. */
export const HANDSHAKE_BATCH_MAX = 256;
/** While sessions reattach, a saturated member opens one new session for this many of them. */
export const ATTACHES_PER_OPEN = 4;
/** Number of new sessions that a batch admits in any case. */
export const OPENS_PER_BATCH_MIN = 2;
/**
 * Maximum number of queued handshakes of each class. Waiting costs a member less than a retry, so
 * the queues hold several seconds of them.
 */
export const HANDSHAKES_QUEUED_MAX = { attach: 8_192, open: 1_024 } as const;
/** Retry delay for a handshake that found its queue full. */
export const HANDSHAKE_RETRY_AFTER_MS = 2_000;

// ---- Rebalancing of clients ----
/** Interval at which a member asks clients to move. The peers report their counts in between. */
export const REBALANCE_INTERVAL_MS = 1_000;
/**
 * Share of its session streams that a member moves per interval. A move costs many heartbeats, so it
 * hurries only if it is saturated, as when it has collected all clients during a quorum loss.
 */
export const REBALANCE_SHARE = { normal: 0.002, saturated: 0.05 } as const;
/** A member moves clients only while it has this many times the streams of another. */
export const REBALANCE_RATIO = 1.5;
/** A difference of fewer streams than this does not justify moving. */
export const REBALANCE_MARGIN_STREAMS = 50;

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
 * Minimum time between two state digest comparisons triggered by a connecting peer. Each comparison
 * writes a log entry, so flapping links could otherwise fill the log.
 */
export const DIGEST_MIN_INTERVAL_MS = 250;
/**
 * Maximum number of in-process restarts within FENCINGS_WINDOW_MS of a member that stopped because
 * its state differed from the majority's. After that, the process exits.
 */
export const FENCINGS_MAX = 3;
export const FENCINGS_WINDOW_MS = 600_000;

// ---- Limits on a member's requests, log and event history ----
/** Approximate memory overhead of a pending request in addition to its body. */
export const PENDING_REQUEST_BYTES = 512;
/**
 * Maximum bytes of writes in flight to the leader: a few milliseconds of disk time, or two
 * maximum-size writes. Further writes wait in their client's fair queue.
 */
export const INFLIGHT_WRITE_BYTES_MAX = 2 * 1024 * 1024;
/**
 * Maximum bytes of in-flight writes per client (token, certificate or source address); a single
 * larger write is still allowed. It is small because other clients wait while these bytes are
 * written to disk, and a megabyte takes tens of milliseconds.
 */
export const CLIENT_INFLIGHT_WRITE_BYTES_MAX = 512 * 1024;
/**
 * Bytes that one fair queue may release per round-robin turn. It always releases at least one
 * write.
 */
export const FAIR_QUEUE_QUANTUM_BYTES = 64 * 1024;
/**
 * Maximum number of instances that a read counts or indexes without yielding (a few milliseconds).
 */
export const INSTANCES_COUNTED_AT_ONCE_MAX = 100;
/** A page of services ends before the one at which this many instances were counted for it. */
export const INSTANCES_COUNTED_PER_PAGE_MAX = 500;
/**
 * Maximum number of services, or of hosts and their instances, in a page. Each takes up to
 * 0.02 ms to build and encode, about as long as an instance.
 */
export const PAGE_SUMMARIES_MAX = 1_000;
/** Maximum number of sessions in a page. Each takes up to 0.1 ms to build and encode. */
export const PAGE_SESSIONS_MAX = 200;
/**
 * Minimum size at which a write is authorized before replication, so that a denied write is
 * appended to the Raft log without its body. For smaller writes, replicating the body costs less
 * than the extra log entry that this may need.
 */
export const AUTHZ_PRECHECK_BYTES_MIN = 1024;
/** Maximum burst of poll reports on one connection. Delayed reports can arrive together. */
export const POLL_REPORT_BURST = 8;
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
 * How often a member checks that its log still exists on disk. This bounds how long it acknowledges
 * writes to a manually deleted log.
 */
export const LOG_FILE_CHECK_INTERVAL_MS = 1_000;
/** Maximum time that synchronous work may run before yielding to the event loop. */
export const SLICE_MS_MAX = 10;
/**
 * Maximum number of bulk change events (groups of instances that joined or left together) that a
 * member retains. At about 1 KB each, they cover hours of activity in a busy cluster.
 */
export const BULK_CHANGE_EVENTS_MAX = 1_000;
/**
 * Maximum number of rows in the history of all services. A row holds the changes of one service in
 * one minute.
 */
export const SERVICE_HISTORY_ROWS_MAX = 10_000;
/** Approximate size of a row. What its lists hold counts against the limit in addition. */
export const SERVICE_HISTORY_ROW_BYTES = 600;
/** Approximate size of a sampled version, besides its texts. */
export const SERVICE_HISTORY_SAMPLE_BYTES = 100;
/** Maximum number of version tags, of rollout steps and of configuration changes per row. */
export const SERVICE_HISTORY_SAMPLES_MAX = 8;
/**
 * Maximum number of health events that a member retains. They are stored apart from other events,
 * so that they evict none. A failure and its recovery are two.
 */
export const HEALTH_EVENTS_MAX = 300;
/**
 * Maximum number of changes that a member retains for searches, among those that it has summed into
 * one event. It covers the failure and the recovery of 2,500 instances, in about 2 MB.
 */
export const SUMMED_HEALTH_CHANGES_MAX = 5_000;
/** Maximum number of changes of primaries that a member retains: those of some dozen failovers. */
export const PRIMARY_EVENTS_MAX = 100;
/** Maximum number of recent failovers and changes of region links that a member retains. */
export const REGION_EVENTS_MAX = 1_000;
/**
 * Maximum number of deregistered instances for which a member remembers the event in which they
 * left (about 100 bytes each). At least the most recent half of this number is always retained.
 */
export const TRACKED_DEPARTED_INSTANCES_MAX = 50_000;
/** Maximum number of the latest joins and departures that a search of the events finds by name. */
export const SEARCHABLE_CHANGES_MAX = 20_000;
/**
 * Maximum number of departure records replayed into the recent events at startup or after a
 * snapshot is installed (a few milliseconds of work).
 */
export const REPLAYED_DEPARTURES_MAX = 2_000;
/** Maximum number of leader change events that a member retains. */
export const LEADER_EVENTS_MAX = 200;
/**
 * Maximum number of instances, in a group that joined or left together, that are each inspected for
 * common attributes such as the zone (a few microseconds each). Further instances are sampled.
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
/** Number of slow requests retained for each minute of the last hour. */
export const SLOW_REQUESTS_PER_MINUTE = 5;

// ---- Call statistics ----
/**
 * Sanity limit on the call count in one report. No caller accumulates this many, even while all
 * members are unreachable.
 */
export const CALLS_PER_REPORT_MAX = 1_000_000_000;
/** Maximum burst of reports of active requests on one connection. Delayed ones arrive together. */
export const ACTIVE_REPORT_BURST = 16;
/**
 * Maximum number of pairs of a caller and an instance with active requests, which take about 10 MB.
 * That is 1,000 callers that are each busy on 50 draining instances.
 */
export const ACTIVE_REQUEST_ROWS_MAX = 50_000;
/**
 * The share of the budget for call statistics that one minute may take. The rows that arrive last,
 * and are dropped, belong to the least-called instances.
 */
export const CALLS_MINUTE_SHARE = 1 / 4;
/**
 * Maximum number of reporting clients whose call statistics a member keeps for each step of a
 * traffic split (up to 3 KiB each). Reports from further clients are ignored in the canary
 * analysis.
 */
export const SPLIT_REPORTERS_MAX = 256;
/**
 * Maximum number of services whose call counts a member includes in each status message (about 5
 * KiB).
 */
export const CALL_COUNTS_SHARED_MAX = 256;

// ---- Limits on membership and messages between members ----
/**
 * Maximum number of pending membership requests per member. Operators and joining members each send
 * one at a time.
 */
export const MEMBERSHIP_REQUESTS_MAX = 64;
/**
 * Maximum number of client requests that a member forwards to other members concurrently, shared
 * fairly among clients. A CLI command sends a few to each member.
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
/**
 * Maximum number of join requests that wait for an operator's approval because the member's name
 * was barred from the cluster.
 */
export const PENDING_JOINS_MAX = 64;
/**
 * Maximum bytes of forwarded writes per member that a new leader buffers until it accepts writes.
 * Any excess is resent. This is larger than a sender's window.
 */
export const EARLY_FORWARDS_BYTES_MAX = 16 * 1024 * 1024;

// ---- Limits on backup and restore ----
/**
 * Bytes of rows that a member reads and checksums in one chunk of a backup (a few milliseconds of
 * work).
 */
export const BACKUP_CHUNK_BYTES = 128 * 1024;
/** Pause between two backup chunks. A gigabyte still takes only minutes. */
export const BACKUP_PAUSE_MS = 5;
/**
 * Timeout for starting a backup: a majority must confirm the commit index, and the state must be
 * written to disk.
 */
export const BACKUP_START_TIMEOUT_MS = 30_000;
/** Bytes of rows that a restore writes in one batch. The next batch is read in the meantime. */
export const RESTORE_BATCH_BYTES = 2 * 1024 * 1024;

// ---- Limits on watches ----
/**
 * Maximum number of watches notified of one change without yielding (a few milliseconds). The
 * others catch up from the event history in later event loop iterations.
 */
export const WATCHES_NOTIFIED_AT_ONCE_MAX = 5_000;
/**
 * Maximum number of pairs of a caller and a service that are counted in one minute, which take
 * about 1 MB. Further callers of a service are summed in one row.
 */
export const CALLER_RATES_MAX = 10_000;
/**
 * Replacements of ACLs that a member retains for watches that resume, each of which scans those
 * that it has missed. A watch from before the oldest gets a resync.
 */
export const ACL_CHANGES_RETAINED_MAX = 1_024;
