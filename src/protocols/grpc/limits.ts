/** Limits of the gRPC adapter, each with the reason for its value. */
import { ATTACHMENT_REQUESTS_MAX, CHECKPOINT_HELD_MS } from '../../common/model/limits.js';

/**
 * Maximum number of frames and operations accepted from a stream whose client reads no responses.
 * It bounds the buffered rejections to a few megabytes.
 */
export const STALLED_STREAM_OPERATIONS_MAX = 2 * ATTACHMENT_REQUESTS_MAX;
/**
 * Maximum number of distinct client identities per gRPC connection whose request state is cached
 * between unary calls (2 KB each). One connection can carry many identities, for example from a
 * gateway.
 */
export const CALLERS_PER_CONNECTION_MAX = 64;
/**
 * Minimum time between two writes of changes to a subscriber while writes are batched, which is
 * also the most that batching delays a change.
 */
export const WRITE_BATCH_INTERVAL_MS = 100;
/**
 * Number of subscribers that must be sent changes within one interval before writes are batched.
 * Writing to fewer takes about a millisecond per change, which is not worth a delay.
 */
export const WRITE_BATCH_SUBSCRIBERS_MIN = 50;
/**
 * Maximum instance data in one message of a snapshot, so that encoding it stays well within
 * SLICE_MS_MAX.
 */
export const SNAPSHOT_CHUNK_BYTES_MAX = 128 * 1024;
/** Maximum number of concurrent backups per member. Each reads the entire state from disk. */
export const BACKUPS_AT_ONCE_MAX = 2;
/**
 * A backup is aborted if its client reads no block for this long, because the backup pins a
 * checkpoint on disk.
 */
export const BACKUP_STALL_MS = CHECKPOINT_HELD_MS;
/**
 * A heartbeat announces each message that is larger than this. A smaller one crosses a link of
 * 128 kbit/s within a second.
 */
export const UNANNOUNCED_MESSAGE_BYTES_MAX = 16 * 1024;
/**
 * Unsent bytes at which a stream of a lock or a group fails. A client that reads can be behind by
 * the start and the stop of all its keys.
 */
export const COORDINATION_UNSENT_BYTES_MAX = 3 * 1024 * 1024;
