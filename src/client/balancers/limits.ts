/** Limits of the load-balancing policies, each with the reason for its value. */

/**
 * Maximum duration of a failure penalty. A client that rarely calls a service makes few comparisons,
 * and an older failure says little about the instance.
 */
export const FAILURE_PENALTY_MS_MAX = 60_000;
/**
 * Maximum number of comparisons to which a failure penalty applies. Without it, a client whose calls
 * do not overlap would avoid an instance for the whole duration after every sporadic error.
 */
export const FAILURE_PENALTY_COMPARISONS_MAX = 20;
