/** Limits of all HTTP listeners, each with the reason for its value. */

/**
 * Maximum number of pipelined requests per HTTP connection (a few kilobytes each). Few clients use
 * pipelining.
 */
export const HTTP_PIPELINED_REQUESTS_MAX = 32;
/**
 * Idle timeout for connections to the Consul and Eureka compatibility APIs. Their clients pool idle
 * connections for 90 s and assume that they are still open.
 */
export const HTTP_COMPAT_IDLE_MS_MAX = 120_000;
/**
 * Minimum size at which a compatibility API response is compressed. A smaller response fits into
 * one packet, so compression would save nothing.
 */
export const HTTP_COMPRESSION_BYTES_MIN = 1_400;
/** Maximum number of blocking queries resumed or completed in one event loop iteration. */
export const HTTP_RESPONSES_AT_ONCE_MAX = 16;
/**
 * Maximum number of encoded responses cached for one revision of an instance list, one per filter.
 */
export const HTTP_CACHED_BODIES_MAX = 64;
/** Maximum total size of the cached responses for one list, as a multiple of the largest one. */
export const HTTP_CACHED_BODIES_SIZE_FACTOR = 8;
