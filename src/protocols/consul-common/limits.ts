/** Limits of the code that the Consul and DNS adapters share, each with the reason for its value. */

/** Maximum number of member lists that are cached for one catalog. Each endpoint uses one of two. */
export const CONSUL_CACHED_POOLS_MAX = 4;
