/**
 * Timing parameters and limits of a member. These are the production values; simulations randomize
 * their own.
 */

import { MAX_SUPPORTED_VERSION } from '../../common/model/cluster-version.js';
import { HISTORY_EVENTS_MAX, SESSIONS_MAX } from '../../common/model/limits.js';
import { MAX_MEMORY_BUDGETS, type MemoryBudgets } from '../../common/model/memory-budgets.js';
import {
  CHECKPOINT_BYTES,
  CHECKPOINT_ENTRIES,
  CHECKPOINT_INTERVAL_MS,
  CONTAINER_IDLE_MS,
  LOG_RETAINED_BYTES,
  WATCHES_NOTIFIED_AT_ONCE_MAX,
} from './limits.js';

export type Tuning = Readonly<typeof DEFAULT_TUNING>;

export const DEFAULT_TUNING = {
  /** Length of a Raft tick. The heartbeat interval and election timeout are counted in ticks. */
  raftTickMs: 15,
  /**
   * The heartbeat interval. It equals the session tick rounded up to Raft ticks, so that the leader
   * wakes up once for both, and the round that confirms session reports is the regular heartbeat.
   */
  heartbeatTicks: 7,
  electionTicksMin: 30,
  electionTicksMax: 50,
  /**
   * Interval at which session heartbeats and disconnects are reported to the leader, and session
   * expiry timers advance.
   */
  sessionTickMs: 100,
  /**
   * Interval at which watching connections receive a bookmark, a message confirming that all events
   * up to a revision were delivered. Session streams have their own interval, QUIET_MS_MAX.
   */
  bookmarkMs: 500,
  statusMs: 500,
  /** A container node is deleted this long after its last child. */
  containerIdleMs: CONTAINER_IDLE_MS,
  /** The split of a finished rollout ends once either version has had no instance for this long. */
  splitExpiryMs: 600_000,
  /** A ReadIndex round is retried after this long without a response. */
  readRetryMs: 150,
  /** After this long without progress, a member asks the leader whether it lacks forwarded writes. */
  forwardRetryMs: 500,
  /**
   * Maximum bytes that a member may have forwarded but not applied. This bounds the leader's memory
   * use.
   */
  forwardWindowBytes: 8 * 1024 * 1024,
  checkpointEntries: CHECKPOINT_ENTRIES,
  checkpointBytes: CHECKPOINT_BYTES,
  checkpointIntervalMs: CHECKPOINT_INTERVAL_MS,
  /** Minimum amount of recent log to retain after compaction. */
  logRetainedBytes: LOG_RETAINED_BYTES,
  historyEventsMax: HISTORY_EVENTS_MAX,
  ...toMemoryTuning(MAX_MEMORY_BUDGETS),
  watchFanOutMax: WATCHES_NOTIFIED_AT_ONCE_MAX,
  /** Maximum number of sessions in the whole cluster. */
  sessionsMax: SESSIONS_MAX,
  /**
   * A voter that is unreachable for this long may be replaced. It is far longer than any pause that
   * a member recovers from.
   */
  silentMs: 5_000,
  /**
   * The newest cluster version that this build supports. Tests override it to simulate older and
   * newer builds.
   */
  maxSupportedVersion: MAX_SUPPORTED_VERSION,
};

/** Returns the limits that depend on the member's memory. */
export function toMemoryTuning(budgets: MemoryBudgets) {
  return {
    historyBytesMax: budgets.eventHistory,
    logBytesMax: budgets.log,
    callStatsBytesMax: budgets.callStats,
    routingBytesMax: budgets.routingLists,
  };
}
