/** Limits on what another region can make this cluster store and write. */

export const SERVICE_COPIES_MAX = 5_000;
/** Removing a link deletes all of its copies in one log entry. */
export const LINK_COPIES_MAX = 10_000;
export const LINK_BYTES_MAX = 32 * 1024 * 1024;
/** The data of one copy, with its Consul or Eureka fields. */
export const COPY_BYTES_MAX = 64 * 1024;
/** A batch is closed once it has this many bytes, or changes this many copies. */
export const BATCH_BYTES = 256 * 1024;
export const BATCH_COPIES = 1_000;
/** A link has one write in flight, and then pauses. That allows 40 entries and 1 MB per second. */
export const WRITE_PAUSE_MS = 25;
export const WRITE_BYTES_PER_MS = 1_000;
export const ERROR_BYTES_MAX = 400;
