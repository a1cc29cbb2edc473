/** Limits of the state machine, each with the reason for its value. */

// Limits on the node tree and on the records stored with it.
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
/**
 * Maximum total size of all instance extensions, counting the longest output for each check. It
 * allows for 100,000 instances with one check each.
 */
export const EXTENSION_BYTES_MAX = 512 * 1024 * 1024;
/** Maximum number of hosts with an agent or a drain: one for each instance of a large cluster. */
export const HOSTS_MAX = 100_000;
/** Maximum number of running agents that share a host name, as cloned machines do. */
export const AGENTS_PER_HOST_MAX = 16;
/** How long a host stays listed after its agent went down, so that the next shift still sees it. */
export const HOST_DOWN_RETENTION_MS = 24 * 60 * 60 * 1_000;
/** Maximum number of hosts in maintenance mode. This exceeds any manually managed fleet. */
export const HOSTS_IN_MAINTENANCE_MAX = 10_000;
/**
 * Maximum number of records of deregistered instances kept across all services (about 200 bytes
 * each).
 */
export const DEPARTURES_MAX = 20_000;
/**
 * How long after the accept of its connection a request to open a session may also register an
 * instance. It allows for an election, and for a difference between the members' clocks.
 */
export const FIRST_REGISTRATION_AGE_MS_MAX = 5_000;
/**
 * Maximum number of clients whose resolved grants are cached. The grants are recomputed after the
 * access rules change.
 */
export const PERMISSION_CACHE_ENTRIES_MAX = 20_000;
/** Maximum number of audit log entries: about a year of operator actions for a busy team. */
export const AUDIT_ENTRIES_MAX = 10_000;
/**
 * The share of a full audit log that changes to nodes can take, so that a script which writes a
 * value every minute does not evict the drains.
 */
export const NODE_AUDIT_ENTRIES_MAX = 2_000;

// Limits on the primary records of services.
/** Maximum number of services with a primary record. Few services of a cluster are databases. */
export const PRIMARY_RECORDS_MAX = 5_000;
/** Maximum number of former primaries that a service remembers. */
export const SUPERSEDED_IDS_MAX = 8;
/**
 * Maximum number of IDs with the primary tag in a service's tag history, and of IDs without it. It
 * exceeds the size of a usual replica set, all of whose servers may stop before a failover.
 */
export const TAG_HISTORY_IDS_MAX = 16;
/** Maximum length of an address in a record: that of a DNS name. */
export const STORED_ADDRESS_LENGTH_MAX = 253;

// Limits on the value history, which keeps the previous values of nodes.
/**
 * Minimum time that a node's value must have stayed unchanged to count as stable. A stable value is
 * always saved to the value history when it is overwritten.
 */
export const VALUE_HISTORY_STABLE_MS = 10_000;
/**
 * Maximum number of old values retained per path: about a month for a setting that changes every
 * other day.
 */
export const VALUE_HISTORY_PER_PATH_MAX = 20;
/**
 * Maximum number of short-lived values (replaced within `VALUE_HISTORY_STABLE_MS`) in the history
 * of one path, so that a burst of writes cannot evict long-lived values.
 */
export const VALUE_HISTORY_SHORT_LIVED_MAX = 10;
/**
 * Rate limit window for saving quickly overwritten node values to the value history: at most
 * `VALUE_HISTORY_SHORT_LIVED_MAX` per path in this time. A frequently written node, such as a
 * shared counter, therefore adds little overhead.
 */
export const VALUE_HISTORY_SHORT_LIVED_WINDOW_MS = VALUE_HISTORY_STABLE_MS;
/** Maximum size of the value history of all paths. */
export const VALUE_HISTORY_BYTES_MAX = 32 * 1024 * 1024;
/** In a cluster with little memory, the value history gets only this share of the voters' capacity. */
export const VALUE_HISTORY_SHARE = 1 / 12;
/**
 * Measured memory overhead of each value history entry beyond its row. The same amount is charged
 * once more per path.
 */
export const VALUE_HISTORY_OVERHEAD_BYTES = 256;

// Limits on client sessions and on the instances that outlive a timed-out session.
/** Maximum size of the results that one session stores for deduplicating retries. */
export const SESSION_WINDOW_BYTES_MAX = 1024 * 1024;
/** Deduplication windows shrink once their total size exceeds this share of the memory budget. */
export const SESSION_WINDOWS_SHARE = 1 / 8;
/** The size to which a window shrinks. */
export const SESSION_WINDOW_BYTES_MIN = 4 * 1024;
/**
 * Maximum number of suspects in the cluster. Beyond this, an instance that times out is removed
 * immediately.
 */
export const SUSPECTS_MAX = 100_000;
/** Maximum total data size of all suspects. It allows for 100,000 instances of typical size. */
export const SUSPECT_BYTES_MAX = 64 * 1024 * 1024;

// Limits on the local work of one member. They do not affect the replicated state.
/**
 * Maximum bytes of rows that a checkpoint encodes in one synchronous step, so that it blocks the
 * event loop for much less than `SLICE_MS_MAX`.
 */
export const CHECKPOINT_SLICE_BYTES_MAX = 1024 * 1024;

/** Maximum number of lock sessions. It leaves half of SESSIONS_MAX to clients that register. */
export const LOCK_SESSIONS_MAX = 100_000;
/** Maximum number of keys that a lock session holds. One log entry releases them all. */
export const LOCKS_PER_SESSION_MAX = 10_000;
