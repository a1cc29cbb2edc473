/** The limits and timeouts of the proxy and the fixed ports. */

/** Maximum number of client connections of one listener. */
export const CONNECTIONS_MAX = 2_048;
/** Estimated memory of a client connection with a call in progress, including its upstream one. */
export const CONNECTION_BYTES = 48 * 1024;
/** Measured memory that a connection holds in addition while its reader is behind, besides the kernel's. */
export const BLOCKED_CONNECTION_BYTES = 192 * 1024;
/** The kernel takes no more data for a socket while this much is unsent. */
export const UNSENT_BYTES_MAX = 64 * 1024;
/**
 * The share of the agent's memory that may be in use before slow readers are held to the budget. The
 * process does not shrink when they are closed, so the rest must hold the budget and garbage.
 */
export const BACKLOG_PROCESS_SHARE = 0.6;
/** Interval at which the backlog is checked. */
export const BACKLOG_CHECK_MS = 200;
/** The same interval after an excess, because buffers can fill at a gigabyte per second. */
export const BACKLOG_RECHECK_MS = 20;
/** Maximum number of requests of one connection that wait for a response. */
export const PIPELINED_REQUESTS_MAX = 32;
/** Maximum number of services that are subscribed to at once. */
export const SERVICES_MAX = 256;
/** A service is unsubscribed after it has not been called for this long. */
export const SERVICE_IDLE_MS = 600_000;
/** How long a request waits for the first instance list of its service. */
export const LOAD_TIMEOUT_MS = 5_000;
/** Maximum size of the headers of a request or response. Kerberos tickets take up to 64,000 bytes. */
export const HEADER_BYTES_MAX = 64 * 1024;
/** Maximum size of a request body that is buffered so that it can be sent again. */
export const REPLAY_BYTES_MAX = 64 * 1024;
/** Maximum number of times that a request may pass through agents. More indicates a loop. */
export const HOPS_MAX = 16;

/** The number of new connections that are served between two attempts to accept. */
export const BATCH_SIZE = 8;
/** A batch is served after this many accepts, so that a flood of connections cannot prevent it. */
export const ACCEPTS_PER_BATCH_MAX = 64;
/** The number of waiting connections from which accepting has no priority, and so rejects none. */
export const QUEUE_LENGTH_MAX = CONNECTIONS_MAX / 2;
/** The newest connection is served first once the oldest has waited this long. */
export const QUEUE_LIFO_MS = 100;
/** Connections that have waited this long get half of each batch. It exceeds a timeout of 1 s. */
export const QUEUE_AGING_MS = 1_500;
/** A connection is rejected after it has waited this long. The burst after a restart takes less. */
export const QUEUE_TIMEOUT_MS = 5_000;

/** Timeout for connecting to an instance, without the TLS handshake. It equals the SDK's. */
export const CONNECT_TIMEOUT_MS = 2_000;
/** Timeout for connecting to a host that is not a service, which may be far away. */
export const EXTERNAL_CONNECT_TIMEOUT_MS = 30_000;
/** A client is disconnected after it has read nothing of a pending response for this long. */
export const SEND_TIMEOUT_MS = 60_000;
/** How long a tunnel of a fixed port outlives its instance. It equals the default of AWS's ELB. */
export const DRAIN_TIMEOUT_MS = 300_000;
/** Keep-alive timeout of client connections. It is long so that clients close them first. */
export const CLIENT_IDLE_MS = 300_000;
/** Idle time before TCP keep-alive probes start, which detect hosts that have disappeared. */
export const TCP_KEEP_ALIVE_MS = 30_000;

/** Maximum number of idle connections to one instance. */
export const IDLE_SOCKETS_MAX = 256;
/** An idle connection is not reused after this long. Node.js and Apache close theirs after 5 s. */
export const SOCKET_IDLE_MS = 4_000;
/**
 * The same limit for a request that cannot be retried if the instance closes the connection at that
 * moment. Gunicorn closes its idle connections after 2 s.
 */
export const UNRETRYABLE_SOCKET_IDLE_MS = 1_000;
/** Some servers, such as uWSGI, close a connection within this time of each response, unannounced. */
export const UNANNOUNCED_CLOSE_MS = 100;
/** Interval at which timeouts are checked, so that a request needs no timer of its own. */
export const SWEEP_MS = 2_000;
