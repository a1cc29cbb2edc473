/** The times after which the invariants apply. They follow from the timers of the scenarios. */

/** The timeout of sessions, TTL registrations and TTL checks. */
export const TIMEOUT_MS = 4_000;
export const AGENT_TIMEOUT_MS = 6_000;
export const CHECK_INTERVAL_MS = 1_000;
export const CHECK_TIMEOUT_MS = 500;
/**
 * The settling time after a change: the longest timeout, one more for which a suspect can stay
 * listed (guarantee M2), an election and a poll.
 */
export const SETTLE_MS = 15_000;
/** The settling time after a restore, whose instances stay listed for a minute. */
export const RESTORE_SETTLE_MS = 60_000 + SETTLE_MS;
/** The time within which all callers of a settled cluster follow an acknowledged write. */
export const PROPAGATION_MS = 2_000;
