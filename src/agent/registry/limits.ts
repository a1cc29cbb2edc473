/** Limits of the agent's registry, each with the reason for its value. */

/**
 * Maximum number of instances from service files, and separately of those from the local API, so
 * that local clients cannot make a reload fail. Each has a state file and its check timers.
 */
export const INSTANCES_MAX = 1_000;
/** Maximum number of identities, counted in the same way. Each has a client and a session. */
export const IDENTITIES_MAX = 64;
/** Maximum number of changes from local clients that wait for the disk. */
export const PENDING_CHANGES_MAX = 1_024;
/** The number of recently identified tokens that are kept. */
export const RECENT_TOKENS_MAX = 1_024;

/** How long a reload waits for the cluster. It must also finish while the cluster is down. */
export const RELOAD_CONFIRM_MS = 5_000;
/** How long pruning waits for registrations. Meanwhile, old instances stay listed without checks. */
export const PRUNE_WAIT_MS = 15_000;

/** How often a passing path check reads its service's settings. A failing one always does. */
export const SETTING_REFRESH_MS = 60_000;
/** How long that read may delay the check, which must also run while the cluster is down. */
export const SETTING_TIMEOUT_MS = 1_000;

/**
 * Default probes start at multiples of this time, because waking the process costs more than a
 * probe. With the most instances, a batch delays the proxy by about 10 ms.
 */
export const PROBE_BATCH_MS = 100;
