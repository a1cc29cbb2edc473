/** Limits of the CLI, each with the reason for its value. */
import { NODE_DATA_BYTES_MAX } from '../common/model/limits.js';

/**
 * Maximum length of one line of a tree export: the largest node data at six JSON characters per
 * byte, plus the other fields.
 */
export const EXPORT_LINE_BYTES_MAX = 6 * NODE_DATA_BYTES_MAX + 64 * 1024;
/**
 * Maximum size of a configuration file. It is far more than any configuration needs, and still
 * quick to read.
 */
export const CONFIG_BYTES_MAX = 64 * 1024;
/** Maximum size of the contexts file: hundreds of contexts, each with a JWT. */
export const CONTEXTS_BYTES_MAX = 4 * 1024 * 1024;
/**
 * Minimum length of a join secret. It must resist brute force by an attacker who has captured a
 * member's authentication handshake.
 */
export const JOIN_SECRET_BYTES_MIN = 16;
export const JOIN_SECRET_BYTES_MAX = 1024;
/**
 * File descriptors that client connections may not use, reserved for peers, the log, the state and
 * metrics. If the descriptor limit is low, half of it is reserved.
 */
export const DESCRIPTORS_RESERVED = 512;
/**
 * Maximum number of updates that wait for the command of `watch --each`, and of instances in their
 * lists. The first equals the SDK's watch buffer, and the second limits the lists to about 32 MB.
 */
export const QUEUED_UPDATES_MAX = 1024;
export const QUEUED_INSTANCES_MAX = 4_000_000;
/**
 * Maximum size of a template of `render`. That is a section for each of 1,000 services, and Mustache
 * needs about 250 times as much memory to parse it.
 */
export const TEMPLATE_BYTES_MAX = 512 * 1024;
/** Maximum nesting of a template's sections, which are rendered recursively. */
export const TEMPLATE_DEPTH_MAX = 32;
/**
 * Maximum number of DNS lookups that `render` has in progress. A lookup cannot be cancelled, so they
 * would accumulate while DNS hangs. It is more host names than a proxy's file has.
 */
export const PENDING_LOOKUPS_MAX = 10_000;
/**
 * Maximum size of all files of one `apply`, and number of their resources: twice the access rules
 * that a cluster may have. A run needs several KB of heap for each resource, and must fit in 512 MiB.
 */
export const APPLY_BYTES_MAX = 4 * 1024 * 1024;
export const APPLY_RESOURCES_MAX = 20_000;
/**
 * Maximum number of resources that `apply` reads or writes at once. They share round trips and log
 * syncs, and are few enough to finish within one request's timeout.
 */
export const APPLY_BATCH_RESOURCES_MAX = 64;
/**
 * Maximum length of the log lines that wait for a slow reader. That is about 20,000 lines, which
 * outlasts the restart of a log shipper.
 */
export const OUTPUT_QUEUE_CHARACTERS_MAX = 4 * 1024 * 1024;
