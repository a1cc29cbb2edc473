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
 * A response up to this size is served even if the send buffer is full, because the kernel takes it
 * at once. It is also the minimum size of a write that needs a copy for its connection.
 */
export const HTTP_SMALL_RESPONSE_BYTES_MAX = 32 * 1024;
/** A client that takes longer to read one write is disconnected if others need its memory. */
export const HTTP_WRITE_STALL_MS = 5_000;
