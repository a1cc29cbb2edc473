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
