/** Limits of the operations that all protocols share, each with the reason for its value. */

/**
 * Maximum number of changes retained per cached service, for subscribers that lag behind. It bounds
 * the time of a lookup; the memory has a budget for all services together.
 */
export const CATALOG_CACHE_CHANGES_MAX = 256;
/**
 * Maximum number of empty, unused services in the catalog cache, as created by queries for unknown
 * names.
 */
export const CATALOG_CACHE_EMPTY_SERVICES_MAX = 256;
/** Measured memory of a cached view without instances, including its watch. */
export const VIEW_OVERHEAD_BYTES = 6 * 1024;
/** Maximum number of nodes in the report of the largest nodes. */
export const LARGEST_NODES_MAX = 100;
/**
 * The shortest interval between the heartbeats of a stream. Three of them are well within the
 * shortest session timeout, and every heartbeat costs a socket write.
 */
export const HEARTBEAT_INTERVAL_MS_MIN = 250;
/**
 * The default timeout of a session while its member holds it for a stream without heartbeats. Such
 * a client notices a hung member only by keepalive: a ping every 10 s, for whose response grpcio
 * waits 60 s.
 */
export const HELD_SESSION_TIMEOUT_MS_MAX = 90_000;
/** Estimated memory of a node in a member's copy of a wait queue. */
export const QUEUE_NODE_BYTES = 400;
/** A smaller page of instances is not cached, because it decodes in a fraction of a round trip. */
export const CACHED_PAGE_NODES_MIN = 50;
