/** Limits of health checks, each with the reason for its value. */

/**
 * Maximum bytes read from the body of a response. Reading a normal body to its end lets the server
 * finish without a write error.
 */
export const PROBE_BODY_BYTES_MAX = 64 * 1024;
/**
 * Maximum bytes of the status line and the headers of a response, as in Chromium. Consul's 10 MiB
 * would let the concurrent probes of a member exhaust its memory.
 */
export const PROBE_HEAD_BYTES_MAX = 256 * 1024;
/** Maximum size of a probe's output. Every event of the instance carries it. */
export const PROBE_OUTPUT_BYTES_MAX = 1024;
/** Maximum number of redirects that one probe follows, as in Consul. */
export const PROBE_REDIRECTS_MAX = 10;
/**
 * Maximum number of concurrent probes per member, each with one connection. The owners of the
 * checks share them fairly.
 */
export const PROBES_AT_ONCE_MAX = 500;
/**
 * Interval for a server that has not yet passed a health check. It is short because the server is
 * probably still starting.
 */
export const CHECK_STARTING_INTERVAL_MS = 500;
/** Interval of the default probe. With its timeout, a frozen server is noticed within 15 s. */
export const DEFAULT_PROBE_INTERVAL_MS = 3_000;
/** How long the default probe lets a new server speak first, or close the connection. */
export const GREETING_WAIT_MS = 100;
/**
 * The same for later connections, which reveals a forwarder that has lost its server. It is short,
 * because a synchronous worker serves nobody else meanwhile.
 */
export const KNOWN_GREETING_WAIT_MS = 10;
/** Consecutive timeouts after which even a server that has closed empty connections gets bytes. */
export const TIMEOUTS_BEFORE_REQUEST = 3;
/** A server that closes the default probe's empty connection this soon has reacted to its end. */
export const CLOSE_WAIT_MS = 1_000;
/** How long a connection of the default probe stays open after its run, for a busy server to finish. */
export const LINGER_MS = 30_000;
