/**
 * Process tuning for a member, for speed and memory use. For measurements, see "Reduce memory
 * use" in docs/reference/performance.md.
 */
import { writeFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { readSystemLimit } from '../../server/diagnostics/process-limits.js';
import { DESCRIPTORS_RESERVED } from '../limits.js';

/**
 * Environment variables for a member process. Node.js and glibc read them before any Rollcall code
 * runs, so the process that starts a member must set them.
 */
export const MEMBER_ENVIRONMENT = {
  /**
   * Size of the thread pool for disk I/O. It is large enough that log writes do not queue behind
   * checkpoint writes.
   */
  UV_THREADPOOL_SIZE: '8',
  /**
   * Limits glibc to two malloc arenas. With more, memory that one thread has freed is unavailable
   * to the others.
   */
  MALLOC_ARENA_MAX: '2',
  /**
   * Fixed mmap threshold in bytes, so that large log and checkpoint buffers are returned to the OS
   * when they are freed. By default glibc raises the threshold dynamically and retains the
   * fragmented memory.
   */
  MALLOC_MMAP_THRESHOLD_: '262144',
  MALLOC_TRIM_THRESHOLD_: '1048576',
} as const;

/**
 * How much the heap and its external buffers may grow before the next full garbage collection, in
 * percent of the live size after the last one. V8's default heuristic depends on recent GC speed;
 * it collected far too often with large values and too rarely with small ones.
 */
const HEAP_GROWING_PERCENT = 200;

/**
 * Sets V8's heap growth factor. Call it only after startup, because with non-default V8 flags
 * Node.js compiles its built-in modules instead of loading them from its code cache.
 */
export function setHeapGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWING_PERCENT}`);
}

/**
 * Disables V8 bytecode flushing. Joins, failures and elections are rare, so V8 would discard their
 * code after an idle hour and recompile it just when it is needed.
 */
export function disableBytecodeFlushing(): void {
  setFlagsFromString('--no-flush-bytecode');
}

/**
 * Excludes all memory from core dumps of this process and its children, because the memory holds
 * keys and client data. On systems without `coredump_filter`, the service manager must disable core
 * dumps.
 */
export function excludeMemoryFromCoreDumps(): void {
  try {
    writeFileSync('/proc/self/coredump_filter', '0');
  } catch {
    // The file is missing on systems other than Linux, and on kernels built without core dump
    // support.
  }
}

/** Returns the process's limit on open files, or undefined if it is unknown or unlimited. */
export function getFileDescriptorLimit(): number | undefined {
  return readSystemLimit('Max open files');
}

/**
 * Caps the number of client connections to fit the file descriptor limit. Some descriptors are
 * reserved for peer connections, the log and checkpoints, because a member that cannot open a new
 * file has to stop.
 */
export function capConnectionsToFileLimit(
  requestedConnections: number,
  limit = getFileDescriptorLimit(),
): number {
  if (limit === undefined) return requestedConnections;
  const reservedDescriptors = Math.min(DESCRIPTORS_RESERVED, limit >> 1);
  return Math.min(requestedConnections, limit - reservedDescriptors);
}
