/** Limits of the SDK, each with the reason for its value. */

/** Assumed bound on the relative rate error of two monotonic clocks. */
export const CLOCK_RATE_ERROR = 0.05;
/**
 * Maximum number of concurrent holders of a semaphore. Each client that has waiters watches that
 * many nodes.
 */
export const SEMAPHORE_LIMIT_MAX = 1_000;
/**
 * Maximum number of keys that one participant shares. Each participant computes their assignment
 * after every change of an owner, which takes a few milliseconds at this size.
 */
export const GROUP_KEYS_MAX = 10_000;
/** Keys that one transaction claims or releases. With the longest paths, it still fits a request. */
export const KEYS_PER_WRITE_MAX = 150;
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
