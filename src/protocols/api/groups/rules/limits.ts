/** Limits of groups on a member, each with the reason for its value. */

/**
 * Maximum number of keys in all distinct lists of a group, which bounds the memory and the time of
 * a plan. It allows 25 versions of the longest list at once.
 */
export const GROUP_LISTED_KEYS_MAX = 250_000;
/** Keys that one transaction claims or releases. Applying it takes a few milliseconds. */
export const KEYS_PER_WRITE_MAX = 500;
/** Size of their paths together. With the guards and the longest list, it still fits a request. */
export const KEY_PATHS_PER_WRITE_BYTES_MAX = 128 * 1024;
/** Estimated memory of a participant, and of each entry in a member's copy of a group. */
export const GROUP_BYTES = { participant: 4 * 1024, entry: 300 } as const;
