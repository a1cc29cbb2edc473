/** The limits of registrations. */

/**
 * Maximum number of calls that wait for the changes of one registration. One write serves all of
 * them, so this many wait only if a program keeps calling during an outage.
 */
export const WAITING_CALLS_MAX = 1024;

/**
 * Maximum time that a server waits for the cluster to confirm that it is draining. Callers keep
 * calling until then, so it outlasts a stalled member or an election. It stays below the 5 s that
 * an application must allow for a shutdown.
 */
export const DRAIN_WRITE_MS_MAX = 3_000;

/**
 * Time that active requests get to finish during a shutdown, before they are aborted. Closing
 * the listener takes under a second unless callers poll, and the application's hooks must still
 * run before Docker kills the container after 10 s.
 */
export const SHUTDOWN_TIMEOUT_MS_DEFAULT = 7_000;
/**
 * With that default, requests are not aborted sooner than this after the shutdown has begun. They
 * thereby get the time that a slow cluster would have taken.
 */
export const SHUTDOWN_TOTAL_MS_MIN = 9_000;

/**
 * The same for a port without `close`. Every shutdown waits this long, so it is well below the 10 s
 * after which Docker kills a container.
 */
export const PORT_WAIT_MS_DEFAULT = 2_000;
