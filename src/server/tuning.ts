/** How often a member does what. Production values here; simulations draw their own. */

import { KNOWN_VERSION } from '../model/cluster-version.js';
import {
  CHECKPOINT_BYTES,
  CHECKPOINT_ENTRIES,
  CHECKPOINT_INTERVAL_MS,
  CONTAINER_IDLE_MS,
  HISTORY_BYTES_MAX,
  HISTORY_EVENTS_MAX,
  LOG_KEPT_BYTES,
  SESSIONS_MAX,
  WATCHES_MAX,
  WATCHES_TOLD_AT_ONCE_MAX,
} from '../model/limits.js';

export type Tuning = Readonly<typeof DEFAULT_TUNING>;

export const DEFAULT_TUNING = {
  /** Raft's clock: heartbeat and election below are counted in it. */
  raftTickMs: 15,
  heartbeatTicks: 5,
  electionTicksMin: 30,
  electionTicksMax: 50,
  /** Touches and close reports travel, and countdowns advance, once per session tick. */
  sessionTickMs: 100,
  /** Watches of an idle stream get a bookmark this often. */
  bookmarkMs: 500,
  statusMs: 500,
  /** A container goes this long after its last child. */
  containerIdleMs: CONTAINER_IDLE_MS,
  /** A read round without an answer is begun anew. */
  readRetryMs: 150,
  /** Forwarded commands without progress are sent again. */
  forwardRetryMs: 500,
  /** Forwarded and not yet applied, per member: bounds what a leader has to hold. */
  forwardWindowBytes: 8 * 1024 * 1024,
  checkpointEntries: CHECKPOINT_ENTRIES,
  checkpointBytes: CHECKPOINT_BYTES,
  checkpointIntervalMs: CHECKPOINT_INTERVAL_MS,
  /** Of log, written last: so much is kept at least. */
  logKeptBytes: LOG_KEPT_BYTES,
  historyEventsMax: HISTORY_EVENTS_MAX,
  historyBytesMax: HISTORY_BYTES_MAX,
  watchesToldAtOnceMax: WATCHES_TOLD_AT_ONCE_MAX,
  watchesMax: WATCHES_MAX,
  /** Of the whole cluster. */
  sessionsMax: SESSIONS_MAX,
  /** Not heard for so long a voter may be replaced: far above any pause that it comes back from by itself. */
  silentMs: 5_000,
  /** The newest cluster version that this build knows; tests start members of older and newer builds with another. */
  maxSupportedVersion: KNOWN_VERSION,
};
