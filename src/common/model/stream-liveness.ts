/**
 * The timing by which the client of a session stream distinguishes a busy member from a hung one,
 * without sending probes. A member sends a `progress` message when a response is slow, and from then
 * on one every QUIET_MS_MAX, so that waiting clients cost it no more than idle ones.
 */

/** Time after which a member sends `progress` for a request that has no response yet. */
export const PROGRESS_DELAY_MS = 250;
/** The same for a heartbeat, at most. An acknowledgement normally takes up to two session ticks. */
const TOUCH_PROGRESS_DELAY_MS_MAX = 625;
/** Time from a bookmark, a `progress` or a `stale` message to the next that the client expects. */
export const QUIET_MS_MAX = 3_000;
/**
 * A message that has been arriving for this long is a *slow transfer*. The member that receives one
 * reports its progress at this interval, because the client cannot see how far an upload is.
 */
export const SLOW_TRANSFER_MS = PROGRESS_DELAY_MS / 2;

/**
 * Returns the time after which a member sends `progress` for an unacknowledged heartbeat. It is
 * shorter for a session that has little time to move to another member.
 */
export function getProgressDelayMs(sessionTimeoutMs: number): number {
  return Math.min(Math.max(sessionTimeoutMs / 16, PROGRESS_DELAY_MS), TOUCH_PROGRESS_DELAY_MS_MAX);
}
