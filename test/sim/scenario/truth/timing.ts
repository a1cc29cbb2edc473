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
/** The same for a change of a split, after which the leader selects suspects and counts instances. */
export const VERSIONS_SETTLE_MS = PROPAGATION_MS + 1_000;
/** The time within which a cluster without faults notices that a server has started or stopped. */
export const NOTICE_MS = TIMEOUT_MS + 3_000;
/** The `--every` of rollouts, which is longer than the interval of callers' reports. */
export const STEP_MS = 12_000;
export const PROGRESS_DEADLINE_MS = 25_000;
/** How long the split of a finished rollout outlasts the last instance of either version. */
export const SPLIT_EXPIRY_MS = 90_000;
/** The latency of a server, and of one whose version is slow. */
export const LATENCY_MS = 5;
export const SLOW_LATENCY_MS = 250;
