/** Limits of the operations that all protocols share, each with the reason for its value. */

/**
 * Maximum number of polling clients tracked per service, by address. The longest poll interval
 * among them determines how long a draining instance waits before it deregisters.
 */
export const POLLERS_PER_SERVICE_MAX = 1_000;
/**
 * Maximum number of changes retained per cached service, so that a polling client can receive the
 * ones it missed incrementally.
 */
export const CATALOG_CACHE_CHANGES_MAX = 256;
/**
 * Maximum number of instances in the outdated lists that all slow subscribers together hold (about
 * 200 bytes each).
 */
export const RETAINED_INSTANCES_MAX = 1_000_000;
/**
 * Maximum number of empty, unused services in the catalog cache, as created by queries for unknown
 * names (about 10 KB each).
 */
export const CATALOG_CACHE_EMPTY_SERVICES_MAX = 256;
/** Maximum number of nodes in the report of the largest nodes. */
export const LARGEST_NODES_MAX = 100;
