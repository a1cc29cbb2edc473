/** Limits of the gRPC server that the adapters share, each with the reason for its value. */

/**
 * Maximum number of over-limit connections that are being sent an error at the same time. Further
 * connections are dropped without a response.
 */
export const CONNECTIONS_REFUSED_AT_ONCE_MAX = 64;
/**
 * Maximum bytes of partially received requests across all calls of one connection: about forty
 * maximum-size requests.
 */
export const UNFINISHED_REQUESTS_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Timeout for receiving a complete request from an unauthorized client: enough for one megabyte on
 * the slowest network.
 */
export const UNAUTHORIZED_REQUEST_MS_MAX = 30_000;
