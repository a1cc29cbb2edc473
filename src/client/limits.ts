/** Limits of the SDK, each with the reason for its value. */

/** Assumed bound on the relative rate error of two monotonic clocks. */
export const CLOCK_RATE_ERROR = 0.05;
/**
 * Maximum number of concurrent holders of a semaphore. Each waiter reads the queue of all holders,
 * which can take a few hundred kilobytes.
 */
export const SEMAPHORE_LIMIT_MAX = 1_000;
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
