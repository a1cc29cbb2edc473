/** Limits of the xDS adapter, each with the reason for its value. */

/** Maximum resource names of one type on a stream. A client needs one for each target it dials. */
export const RESOURCE_NAMES_MAX = 1_000;
/** Maximum size of a request: enough for RESOURCE_NAMES_MAX of the longest names, and the node. */
export const XDS_REQUEST_BYTES_MAX = 512 * 1024;
/** Maximum size of a response. gRPC clients fail the stream on a message above 4 MiB. */
export const XDS_RESPONSE_BYTES_MAX = 4_000_000;
/** Maximum concurrent streams per connection. A client opens at most two for each target. */
export const XDS_STREAMS_PER_CONNECTION_MAX = 2 * RESOURCE_NAMES_MAX;
/** Maximum HTTP/2 session memory per connection, in megabytes: several of the largest responses. */
export const XDS_SESSION_MEMORY_MB = 64;
/** Maximum requests that a stream may send before its token is verified. Clients send up to four. */
export const UNAUTHENTICATED_REQUESTS_MAX = 16;
/** Maximum length of a node's field. The fields are kept for as long as the stream is open. */
export const NODE_FIELD_LENGTH_MAX = 256;
/** Maximum length of a client's reason for rejecting an update, which is logged and listed. */
export const REJECTION_REASON_LENGTH_MAX = 1_024;
/** A member is isolated after this long without a leader, which is longer than an election. */
export const ISOLATED_AFTER_MS = 3_000;
/**
 * After this long, a server that is not isolated has every change from before a client's request,
 * whichever version the client named. It must exceed ISOLATED_AFTER_MS.
 */
export const CATCH_UP_MS = ISOLATED_AFTER_MS + 1_000;
/** How long an isolated member keeps a new connection, so that the client gets its first lists. */
export const ISOLATED_CONNECTION_MS = 3_000;
/**
 * How long an isolated member waits for a client to reconnect, in order to refuse it. Clients take
 * up to 9 s. Without a limit, one that has exited would leave its refusal to a new client.
 */
export const REFUSAL_MS = 10_000;
/** Maximum number of addresses whose next connections an isolated member refuses. */
export const REFUSED_ADDRESSES_MAX = 100_000;
/** The interval of load reports. It is the shortest at which a member accepts call reports. */
export const LOAD_REPORT_MS = 5_000;
/** Maximum load reports that may arrive at once, as after a stall, or wait to be processed. */
export const LOAD_REPORT_BURST = 16;
/** Maximum calls in one load report: a million per second, which no client reaches. */
export const LOAD_REPORT_CALLS_MAX = 1_000 * LOAD_REPORT_MS;
/** Minimum time between a wildcard's reads of the catalog, which changes with every instance. */
export const WILDCARD_INTERVAL_MS = 1_000;
/** Maximum time between those reads. A new permission does not end a blocking query. */
export const WILDCARD_WAIT_MS = 30_000;
