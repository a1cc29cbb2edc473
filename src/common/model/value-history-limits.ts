/** The size limits of the value history that decide whether a deleted value can be restored. */

/**
 * Maximum size of the value history of one path, including per-value overhead: a quarter of the
 * largest node.
 */
export const VALUE_HISTORY_PATH_BYTES_MAX = 256 * 1024;
/**
 * Maximum bytes that one change may add to the value history. Evicting small entries to make room
 * for that much takes about 10 ms.
 */
export const VALUE_HISTORY_CHANGE_BYTES_MAX = 16 * 1024 * 1024;
