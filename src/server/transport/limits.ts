/** Limits of the peer transport, each with the reason for its value. */

/**
 * Maximum number of connections on the peer port, including unauthenticated ones. Each member needs
 * only a few. The rest give a real member time to authenticate before it is evicted, even under a
 * flood of a thousand connections per second. The value is a quarter of `DESCRIPTORS_RESERVED`.
 */
export const PEER_CONNECTIONS_MAX = 128;
/**
 * Timeout for a connecting peer to authenticate as a member, including TLS: several round trips on
 * a busy machine.
 */
export const PEER_AUTH_TIMEOUT_MS = 5_000;
/**
 * Maximum number of open streams per peer connection. Forwarded client requests share one
 * connection, and all `FORWARDED_REQUESTS_MAX` of them fit, so that none waits for another.
 */
export const PEER_STREAMS_MAX = 64;
/**
 * Maximum size of an RPC request on the peer port. A bootstrap request lists all initial members.
 * Responses may be larger, but only members send them.
 */
export const PEER_REQUEST_BYTES_MAX = 64 * 1024;
/** Maximum size of a frame between members. A heartbeat never waits behind more data than this. */
export const PEER_FRAME_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Appends, forwarded writes and checkpoints are split into chunks of this size, so that one chunk is written
 * while the next is prepared.
 */
export const PEER_CHUNK_BYTES = 32 * 1024;
/**
 * Maximum bytes of appends and forwarded writes queued for one peer. Raft's in-flight append window
 * stays well below this.
 */
export const PEER_BULK_QUEUE_BYTES_MAX = 32 * 1024 * 1024;
/**
 * Maximum bytes of Raft votes, heartbeats and responses queued for one peer. It is enough for many
 * seconds of normal traffic.
 */
export const PEER_URGENT_QUEUE_BYTES_MAX = 1024 * 1024;
/**
 * The largest flow control window of a peer link in each direction. It is small, because a heartbeat
 * can wait behind all of it: 0.2 s at 10 Mbit/s.
 */
export const PEER_WINDOW_BYTES = 256 * 1024;
/**
 * A member sends a flow control update after reading this many bytes. It is a quarter of the
 * window, so that the sender does not stall.
 */
export const PEER_WINDOW_UPDATE_BYTES = 64 * 1024;
/** The window of a slow or idle link. With less, the sender would stall before each update. */
export const PEER_WINDOW_BYTES_MIN = PEER_WINDOW_UPDATE_BYTES + PEER_CHUNK_BYTES;
/**
 * Between its two limits, the window holds what the link delivers in this time. A session heartbeat
 * that waits behind it is then confirmed well within `TOUCH_AGE_MS_MAX`.
 */
export const PEER_WINDOW_MS = 1_000;
/**
 * While a message is incomplete, its receiver reports progress at this interval, which is that of
 * the heartbeats that wait behind it.
 */
export const PEER_PROGRESS_INTERVAL_MS = 100;
/**
 * Maximum size of a status or a report of heartbeats that overtakes bulk data. It holds about 300
 * sessions. Larger ones wait in order, or they could take up a slow link by themselves.
 */
export const PEER_URGENT_REPORT_BYTES_MAX = 4 * 1024;
/**
 * Maximum number of addresses of one DNS name that are contacted concurrently. One response
 * suffices, because every member knows the whole cluster.
 */
export const NAME_ADDRESSES_MAX = 32;
