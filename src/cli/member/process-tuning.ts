/**
 * Process tuning for a member, for speed and memory use. For measurements, see "Reduce memory
 * use" in docs/reference/performance.md.
 */
import { writeFileSync } from 'node:fs';
import { PerformanceObserver } from 'node:perf_hooks';
import { getHeapSpaceStatistics, setFlagsFromString } from 'node:v8';
import { readSystemLimit } from '../../server/member/diagnostics/process-limits.js';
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
 * How much the heap and its external buffers may grow between two full garbage collections. V8's
 * default heuristic depends on recent GC speed; it collected far too often with large values and
 * too rarely with small ones. The limit also bounds memory that V8 does not count: LevelDB frees a
 * checkpoint's write batch only in a full collection.
 */
const HEAP_GROWTH_BYTES = 36 * 1024 * 1024;
/** A collection costs in proportion to the live heap, so a large heap must grow in proportion. */
const HEAP_GROWTH_PERCENT_MIN = 50;
const HEAP_GROWTH_PERCENT_MAX = 200;

/** Returns the allowed growth in percent of the live heap, which is how V8 takes it. */
export function computeHeapGrowthPercent(liveBytes: number): number {
  const percent = Math.round((100 * HEAP_GROWTH_BYTES) / liveBytes);
  return Math.min(HEAP_GROWTH_PERCENT_MAX, Math.max(HEAP_GROWTH_PERCENT_MIN, percent));
}

/** Calls back after a full garbage collection, the only kind that finalizes objects. */
const fullCollections = new FinalizationRegistry<undefined>(() => setHeapGrowth());

/**
 * Sets V8's heap growth factor, now and after every full garbage collection. Call it only after
 * startup, because with non-default V8 flags Node.js compiles its built-in modules instead of
 * loading them from its code cache.
 */
export function setHeapGrowth(): void {
  const oldSpaces = getHeapSpaceStatistics().filter(({ space_name }) => !/^new_/.test(space_name));
  const liveBytes = oldSpaces.reduce((sum, space) => sum + space.space_used_size, 0);
  setFlagsFromString(`--heap-growing-percent=${computeHeapGrowthPercent(liveBytes)}`);
  fullCollections.register({}, undefined);
}

/** The young generation consists of two semi-spaces. V8's limit is up to 64 MiB. */
export const SEMI_SPACE_BYTES_MAX = 8 * 1024 * 1024;
/** Time in which a member loads its modules, joins an election and compiles its request paths. */
const WARM_UP_MS = 5_000;

/**
 * Limits V8's young generation, and keeps its size during the warm-up. V8 doubles it whenever many
 * objects have survived, but those of a member are mostly code, nodes and connections, which survive
 * at any size. `--max-semi-space-size` has no effect in a running process, so this sets the growth
 * factor after each collection.
 */
export function limitYoungGeneration(warmUpMs = WARM_UP_MS): void {
  let currentFactor: number | undefined;
  const setFactor = (factor: number): void => {
    if (factor !== currentFactor) setFlagsFromString(`--semi-space-growth-factor=${factor}`);
    currentFactor = factor;
  };
  const observer = new PerformanceObserver(() => {
    const space = getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space')!;
    const capacity = space.space_used_size + space.space_available_size;
    setFactor(2 * capacity <= SEMI_SPACE_BYTES_MAX ? 2 : 1);
  });
  setFactor(1);
  setTimeout(() => observer.observe({ type: 'gc' }), warmUpMs).unref();
}

/**
 * Disables V8 bytecode flushing. Joins, failures and elections are rare, so V8 would discard their
 * code after an idle hour and recompile it just when it is needed.
 */
export function disableBytecodeFlushing(): void {
  setFlagsFromString('--no-flush-bytecode');
}

/**
 * Compiles functions with V8's baseline compiler on their first call. Joins, failures and elections
 * are rare, so their code would stay in the interpreter for a long time. Call it only after
 * startup, because compiling the startup code too would use up to 10 MB more memory.
 */
export function enableEagerBaselineCompilation(): void {
  setFlagsFromString('--always-sparkplug');
}

/**
 * Disables V8's allocation-site pretenuring. In a burst, requests wait for their commit long enough
 * to look long-lived, and V8 would then allocate later ones in the old generation, where only a full
 * collection frees them.
 */
export function disablePretenuring(): void {
  setFlagsFromString('--no-allocation-site-pretenuring');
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
