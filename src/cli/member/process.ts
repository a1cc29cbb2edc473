/**
 * How the process of a member is set up, for speed and for memory. Figures: docs/reference/performance.md, "Where the
 * memory goes".
 */
import { writeFileSync } from 'node:fs';
import { setFlagsFromString } from 'node:v8';
import { DESCRIPTORS_RESERVED } from '../../model/limits.js';
import { systemLimit } from '../../server/diagnostics/system-limit.js';

/** Read by Node and by glibc before any code of ours runs: whoever starts a member gives it these. */
export const MEMBER_ENVIRONMENT = {
  /** Threads for the disk: the log does not wait for checkpoints. */
  UV_THREADPOOL_SIZE: '8',
  /** Otherwise memory that one thread has freed is not there for the others. */
  MALLOC_ARENA_MAX: '2',
  /**
   * Bytes. Large blocks, of the log and of checkpoints, go back to the system when they are freed: otherwise glibc raises
   * this by itself, and keeps the gaps that they leave.
   */
  MALLOC_MMAP_THRESHOLD_: '262144',
  MALLOC_TRIM_THRESHOLD_: '1048576',
} as const;

/**
 * How much the heap, and the buffers that it holds, may grow until all of it is looked through, in percent of
 * what lived the last time. The engine would go by how fast it was then: with large values it looked far too
 * often, with small ones too rarely.
 */
const HEAP_GROWING_PERCENT = 200;

/** Once the member serves: with other settings Node compiles its own modules instead of taking them from its cache. */
export function setHeapGrowth(): void {
  setFlagsFromString(`--heap-growing-percent=${HEAP_GROWING_PERCENT}`);
}

/** Joins, losses and elections are rare: the engine would throw their code away after a quiet hour, and begin anew when they come. */
export function keepCompiledCode(): void {
  setFlagsFromString('--no-flush-bytecode');
}

/**
 * Its memory holds keys and what clients have stored: a core file of this process, or of one that it starts, has none of it.
 * Where the system has no such switch the service manager must allow no core files.
 */
export function keepMemoryOffDisk(): void {
  try {
    writeFileSync('/proc/self/coredump_filter', '0');
  } catch {
    // Not Linux, or built without core files.
  }
}

/** Of files open at once; undefined where the system does not say, or sets none. */
export function descriptorLimit(): number | undefined {
  return systemLimit('Max open files');
}

/**
 * How many connections of clients this process has descriptors for. What is left belongs to the other members, the log
 * and the state: without a descriptor for a new file a member would have to stop.
 */
export function connectionsWithin(wanted: number, limit = descriptorLimit()): number {
  if (limit === undefined) return wanted;
  const reserved = Math.min(DESCRIPTORS_RESERVED, limit >> 1);
  return Math.min(wanted, limit - reserved);
}
