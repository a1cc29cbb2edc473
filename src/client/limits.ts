/** Limits of the SDK, each with the reason for its value. */

/** Stopped keys that one message confirms. With the longest list, it still fits a request. */
export const STOPS_PER_MESSAGE_MAX = 1_000;
/**
 * The delay before a key's function is called again after it has thrown. A call that lasts for the
 * longest delay has recovered.
 */
export const KEY_RESTART_BACKOFF = { baseMs: 200, maxMs: 30_000 } as const;
/** Number of failing or stuck keys that process warnings name. More would be a flood. */
export const WARNED_KEYS_MAX = 10;
/**
 * How long the session of a client's locks stays open without any, so that a loop of acquisitions
 * does not pay two more writes for each. It delays the exit of an idle process by as much.
 */
export const SESSION_LINGER_MS = 100;
/**
 * How long a process that stops on a signal waits for the application to release the locks that it
 * has taken with `acquire`. It is short, because a leader may rely on the close and never resign.
 */
export const RELEASE_WAIT_MS_MAX = 2_000;
/**
 * How long a call without a timeout waits for the function that has made it and holds its lock. A
 * deadlock then blocks other processes no longer than a crashed holder does.
 */
export const NESTED_WAIT_MS_MAX = 10_000;
/**
 * Delay before reporting call statistics when calls to the new version of a traffic split fail. It
 * is shorter than usual, so that a bad rollout can be rolled back within seconds.
 */
export const EARLY_CALL_REPORT_MS = 1_000;
/**
 * Idle time after which the operating system probes a connection to a member (TCP keepalive). The
 * member's kernel responds, with a reset if it has lost the connection, so probes cost the member's
 * process nothing. One second is the shortest time that can be set.
 */
export const TCP_KEEPALIVE_MS = 1_000;
/**
 * Connection attempts after which an address that may be a load balancer counts as unreachable. Each
 * may lead to another member. Their backoff adds up to at most 750 ms.
 */
export const LOAD_BALANCER_ATTEMPTS = 5;
/**
 * Interval between HTTP/2 pings to a member. They only clean up unused connections, because a member
 * that hangs is detected much sooner by its overdue responses.
 */
export const PING_INTERVAL_MS = 30_000;
/** Maximum size of a message from a member. Snapshots and backups arrive in smaller chunks. */
export const RECEIVE_BYTES_MAX = 16 * 1024 * 1024;
/** The time that a call waits for its response, unless the call or its client sets a timeout. */
export const TIMEOUT_MS_DEFAULT = 5_000;
/** Distinct conditions of which a client without a logger warns at a time. More would be a flood. */
export const WARNED_CONDITIONS_MAX = 100;
/** A condition that returns after this time is a new incident, and gives another warning. */
export const WARNING_QUIET_MS = 3_600_000;
/** An outage that lasts this long is no failover or restart, and needs an operator. */
export const OUTAGE_WARNING_MS = 30_000;
/** Time after which a dial also tries the next address of a host name, as RFC 8305 recommends. */
export const NEXT_ADDRESS_DELAY_MS = 250;
