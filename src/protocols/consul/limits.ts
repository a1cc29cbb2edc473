/** Limits of the Consul adapter, each with the reason for its value. */

/** Minimum interval of a Consul check. It bounds the load of probes and status changes. */
export const CONSUL_CHECK_INTERVAL_MS_MIN = 1_000;
/** Minimum TTL of a Consul check. It is the resolution of the leader's timers. */
export const CONSUL_CHECK_TTL_MS_MIN = 100;
/** Maximum interval and TTL of a Consul check. It allows a job that reports once a day. */
export const CONSUL_CHECK_DURATION_MS_MAX = 48 * 3_600_000;
/** Maximum timeout of a Consul check. A probe holds a connection of a member for this long. */
export const CONSUL_CHECK_TIMEOUT_MS_MAX = 60_000;
/** Maximum number of consecutive results that a Consul check may require to change its status. */
export const CONSUL_CHECK_THRESHOLD_MAX = 1_000;
/** Maximum size of a check update. Its output is truncated, so that a long one is still a heartbeat. */
export const CONSUL_CHECK_UPDATE_BYTES_MAX = 2 * 1024 * 1024;
/** Maximum size of a value or a transaction in Consul's KV API. It is Consul's default. */
export const CONSUL_KV_BODY_BYTES_MAX = 512 * 1024;
/** Maximum number of operations in a Consul transaction, as in Consul. */
export const CONSUL_TXN_OPERATIONS_MAX = 128;
/**
 * Maximum number of segments in a Consul key. Each is a node, and the paths of all of them must fit
 * into one transaction.
 */
export const CONSUL_KEY_SEGMENTS_MAX = 64;
/** Maximum size of the keys and values that one Consul request reads. The API has no pages. */
export const CONSUL_KV_READ_BYTES_MAX = 16 * 1024 * 1024;
/** The size that each node adds to a Consul KV read, besides its path and value. */
export const CONSUL_KV_NODE_OVERHEAD_BYTES = 64;
/** Estimated heap size of a node that has been read. Its value is shared with the tree. */
export const CONSUL_KV_NODE_HEAP_BYTES = 512;
/**
 * Maximum size of the nodes in one batch of a recursive Consul delete: about 6,000 typical keys.
 * With a guard for each, they stay within TRANSACTION_OPERATIONS_MAX and REQUEST_BYTES_MAX.
 */
export const CONSUL_KV_DELETE_BYTES_MAX = 600 * 1024;
/** Maximum number of attempts of a Consul KV write that conflicts with other writes. */
export const CONSUL_KV_ATTEMPTS_MAX = 32;
/**
 * Maximum length of a filter expression. It allows about a hundred typical comparisons, and bounds
 * the work for each entry.
 */
export const CONSUL_FILTER_LENGTH_MAX = 4_096;
/** Maximum nesting of parentheses and `not` in a filter expression. It bounds the recursion. */
export const CONSUL_FILTER_DEPTH_MAX = 32;
/** Maximum size of a response to an agent. It must fit into one gRPC message of the SDK. */
export const CONSUL_FORWARDED_BYTES_MAX = 15 * 1024 * 1024;
/**
 * Interval at which a blocking query for a service without instances resolves its name again. It
 * doubles, because an agent requests the list of all services each time.
 */
export const NAME_RECHECK_MS = { initial: 3_000, max: 30_000 } as const;
