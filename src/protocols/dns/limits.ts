/** Limits of the DNS adapter, each with the reason for its value. */

/** DNS rate limit per source address, in queries per second: ten times the rate of a busy proxy. */
export const DNS_QUERIES_PER_SECOND_MAX = 5_000;
/**
 * Maximum number of REFUSED responses per second to unauthorized DNS clients. It limits reflection
 * attacks with spoofed source addresses.
 */
export const DNS_REFUSALS_PER_SECOND_MAX = 1_000;
/**
 * Maximum number of DNS queries that wait while a newly started member loads the catalog. They wait
 * at most DNS_WAIT_MS_MAX, because resolvers retry after a second.
 */
export const DNS_WAITING_MAX = 1_000;
export const DNS_WAIT_MS_MAX = 900;
/** Maximum length of a chain of CNAME records in one response. Each link costs a lookup. */
export const DNS_ALIASES_MAX = 4;
/**
 * Idle timeout for DNS connections over TCP. Proxies keep one connection open and query every
 * second.
 */
export const DNS_IDLE_MS_MAX = 120_000;
