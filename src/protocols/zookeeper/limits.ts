/** Limits of the ZooKeeper adapter, each with the reason for its value. */

/**
 * Maximum size of a message from a ZooKeeper client. This is ZooKeeper's default (jute.maxbuffer).
 */
export const ZOOKEEPER_FRAME_BYTES_MAX = 1024 * 1024 - 1;
/**
 * Maximum number of outstanding requests per ZooKeeper connection, as in ZooKeeper. At the limit,
 * the member stops reading the socket.
 */
export const ZOOKEEPER_REQUESTS_MAX = 1000;
/** Maximum bytes of outstanding requests per ZooKeeper connection: a few maximum-size requests. */
export const ZOOKEEPER_REQUESTS_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Maximum message size from an unauthorized ZooKeeper client: enough for the handshake, a password
 * and the watches of a reconnecting client.
 */
export const UNAUTHORIZED_FRAME_BYTES_MAX = 128 * 1024;
/**
 * A client that does not read is disconnected once this many instances have left its lists or
 * returned. That is about a megabyte of events, and it reads the lists again when it reconnects.
 */
export const QUEUED_OMISSIONS_MAX = 10_000;
/**
 * Maximum delay of the watch event for an instance that others have replaced, if the client reads
 * none of those.
 */
export const DELETION_DELAY_MS_MAX = 2_000;
