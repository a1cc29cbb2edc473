/** Limits of the Consul adapter, each with the reason for its value. */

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
/** Maximum size of a value or a transaction in Consul's KV API. It is Consul's default. */
export const CONSUL_KV_BODY_BYTES_MAX = 512 * 1024;
/** Maximum number of operations in a Consul transaction, as in Consul. */
export const CONSUL_TXN_OPERATIONS_MAX = 64;
/**
 * Maximum number of segments in a Consul key. Each is a node, and the paths of all of them must fit
 * into one transaction.
 */
export const CONSUL_KEY_SEGMENTS_MAX = 64;
/** Maximum size of the keys and values that one Consul request reads. The API has no pages. */
export const CONSUL_KV_READ_BYTES_MAX = 16 * 1024 * 1024;
/** The size that each node adds to a Consul KV read, besides its path and value. */
export const CONSUL_KV_NODE_OVERHEAD_BYTES = 64;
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
