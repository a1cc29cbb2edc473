/** Limits of the REST API and the web UI server, each with the reason for its value. */

/**
 * Maximum number of HTTP connections for metrics scrapers and probes, which need one or two each.
 * Half of DESCRIPTORS_RESERVED.
 */
export const HTTP_CONNECTIONS_MAX = 256;
/**
 * Maximum number of services or rows that the web UI displays at once. Users do not read more, and
 * a browser renders this many in milliseconds.
 */
export const UI_ROWS_MAX = 200;
/** Maximum search results per category in the web UI. Users refine the query to see others. */
export const UI_SEARCH_RESULTS_MAX = 20;
/**
 * Maximum size of a value that the web UI displays inline as text. A larger value is fetched
 * separately.
 */
export const UI_VALUE_BYTES_MAX = 64 * 1024;
/** Maximum number of nodes that a web UI search scans: about 50 ms of work, done page by page. */
export const UI_SEARCH_NODES_MAX = 50_000;
/** Maximum number of pages of locks and groups that a view reads: about 6,000 locks, or 50 ms. */
export const UI_QUEUE_PAGES_MAX = 10;
/** Minimum interval between two rebuilds of a web UI view. Users cannot read faster updates. */
export const UI_REFRESH_INTERVAL_MS = 500;
/**
 * Maximum fraction of one CPU spent on building all web UI views, so that the UI cannot degrade the
 * member that it monitors.
 */
export const UI_CPU_SHARE_MAX = 0.03;
/** How long a web UI view stays cached after its last use, in case the user returns. */
export const UI_VIEW_IDLE_MS = 10_000;
/**
 * Maximum number of web UI views in use, which differ by query and by the viewer's permissions. It
 * bounds the builds that run at once. The response cache holds their content.
 */
export const UI_CACHED_VIEWS_MAX = 200;
/**
 * Maximum number of concurrent streams per HTTP/2 connection, including event streams and long
 * polls. This is the minimum that clients expect; a client that needs more opens another
 * connection.
 */
export const HTTP_STREAMS_MAX = 100;
/**
 * Memory limit per HTTP/2 connection, for unread responses and session state: a few of the largest
 * lists. Above it, the connection gets no further responses.
 */
export const HTTP_STREAMS_MEGABYTES_MAX = 32;
/** Timeout for receiving a complete HTTP request, including its body. */
export const HTTP_REQUEST_MS_MAX = 30_000;
/**
 * Maximum number of web UI sessions per member (at most 4 KiB each). This exceeds the number of
 * operators of any cluster.
 */
export const UI_SESSIONS_MAX = 1_000;
/** A session of the web UI expires after this long without a request or an open stream. */
export const UI_SESSION_IDLE_MS_MAX = 30 * 60_000;
/**
 * Maximum lifetime of a web UI session after sign-in, even if it stays active: one eight-hour work
 * shift.
 */
export const UI_SESSION_MS_MAX = 8 * 3_600_000;
/** Maximum number of concurrent requests to providers. Unauthenticated clients can trigger them. */
export const OIDC_REQUESTS_MAX = 64;
/** Maximum size of an encrypted session, so that it fits into Node.js's 16 KiB of headers. */
export const OIDC_SESSION_BYTES_MAX = 13 * 1024;
