/** Limits of Raft, each with the reason for its value. */
import { PENDING_REQUESTS_MAX } from '../../common/model/limits.js';

/**
 * Maximum number of unacknowledged appends per follower: enough to cover a slow fsync at full
 * throughput.
 */
export const RAFT_INFLIGHT_APPENDS_MAX = 64;
export const RAFT_INFLIGHT_BYTES_MAX = 16 * 1024 * 1024;
/** Maximum bytes of uncommitted entries on the leader. Beyond this, proposals are rejected. */
export const RAFT_UNCOMMITTED_BYTES_MAX = 64 * 1024 * 1024;
/**
 * Maximum number of reads waiting for a ReadIndex round. Each belongs to a pending request, and
 * those are already limited.
 */
export const RAFT_READS_PENDING_MAX = PENDING_REQUESTS_MAX;
/**
 * Maximum number of ReadIndex requests that a follower has in flight. Further reads are batched
 * behind them.
 */
export const RAFT_FORWARDED_READS_MAX = 4;
/**
 * Maximum amount by which a message's term may exceed the local term. No real cluster holds this
 * many elections, and the limit keeps one corrupt message from exhausting the range of terms.
 */
export const RAFT_TERM_JUMP_MAX = 2 ** 32;
