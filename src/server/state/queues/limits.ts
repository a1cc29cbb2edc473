/** Limits of the reads of locks and groups, each with the reason for its value. */

/** Size of a contender's value that is returned. It is enough for a name or an address. */
export const CONTENDER_VALUE_BYTES_MAX = 1_024;
/**
 * Number of listed keys after which a group's further lists are not read. It is above the most
 * that members assign, so the keys of a list that they omit appear without an owner.
 */
export const LISTED_KEYS_READ_MAX = 300_000;
/** Number of nodes and keys after which a page of queues ends. Reading them takes a few ms. */
export const QUEUE_PAGE_ITEMS_MAX = 2_000;
/** Number of keys that are returned for a group: two of the longest lists, as during a deploy. */
export const RETURNED_KEYS_MAX = 20_000;
/** Their size. With a page of contenders, it stays below gRPC's default limit for a message. */
export const RETURNED_KEYS_BYTES_MAX = 2 * 1024 * 1024;
/** Number of keys that a group's page shows at a glance: all of a small group, or some per owner. */
export const SAMPLED_KEYS_MAX = { group: 400, owner: 12 } as const;
/**
 * How long the keys of a group stay known after its last workers have crashed. Until then, they
 * count as unserved. An agent that is down is reported for as long.
 */
export const ABANDONED_GROUP_MS = 24 * 3_600_000;
/**
 * How long an owner must keep a key that has failed, before its outage counts as over. The SDKs
 * wait as long before they withdraw the report of a function that has thrown.
 */
export const KEY_RECOVERY_MS = 30_000;
/** Number of owners that must crash in a row for a key to be failing. Two can be bad luck. */
export const CRASH_LOOP_OWNERS_MIN = 3;
/**
 * The time by which a list must outlast its group's `keys` to count as retained. After a shutdown,
 * the leader removes both in the same scan.
 */
export const RETAINED_LIST_MS_MIN = 10_000;
/** Number of outages that a group may have beyond twice its keys, before the others are dropped. */
export const SPARE_OUTAGES_MAX = 1_000;
