/**
 * Divides the memory of a member or an agent among everything that it holds outside the storage
 * quota. docs/reference/memory.md adds the budgets up, and a test compares it with this table.
 */
import { HISTORY_BYTES_MAX } from './limits.js';

const MIB = 1024 * 1024;
/** The memory limit for which the shares are given. It is the lowest that all budgets fit into. */
export const REFERENCE_MEMORY_BYTES = 512 * MIB;

export interface MemoryLimits {
  readonly limitBytes: number;
  readonly heapMaxBytes: number;
}

interface Budget {
  /** MiB for every REFERENCE_MEMORY_BYTES of memory. */
  readonly share: number;
  /** The size in bytes below which it would not work. */
  readonly min?: number;
  /** The size in bytes beyond which more would not help. */
  readonly max?: number;
}

const MEMBER_BUDGETS = {
  /** Connections, calls, long polls, watches, and requests that are arriving or waiting. */
  clients: { share: 88 },
  /** Responses and events that clients have not read yet. */
  sendBuffers: { share: 24, max: 256 * MIB },
  /** Encoded responses that are cached for further clients. */
  responseCache: { share: 16, max: 256 * MIB },
  /** The decoded instances of the services that clients read. The quota covers the whole catalog. */
  views: { share: 48 },
  /** The recent changes of those views. */
  viewChanges: { share: 4, max: 16 * MIB },
  /** The changes of the last minutes, for Eureka's deltas. The maximum holds about 25,000. */
  eurekaChanges: { share: 4, max: 16 * MIB },
  /** Indexes of the catalog for clients that may read only a part of it. */
  partialIndexes: { share: 4, max: 256 * MIB },
  /** Outdated instance lists that slow subscribers hold. */
  retainedLists: { share: 4, max: 32 * MIB },
  /** The decoded instances of services with a traffic split, for unary reads. */
  routingLists: { share: 4, max: 128 * MIB },
  /** The Raft log, which grows while it is retained for a member that fetches a checkpoint. */
  log: { share: 48, min: 48 * MIB, max: 1_024 * MIB },
  /** Events for watches that resume or lag behind. */
  eventHistory: { share: 8, max: HISTORY_BYTES_MAX },
  /** Call statistics. The maximum holds 15 minutes of 5,000 instances. */
  callStats: { share: 8, max: 32 * MIB },
} satisfies Record<string, Budget>;

/** An agent has these in place of the state, its histories and a member's views. */
const AGENT_BUDGETS = {
  /** The instances of the services that local clients read or call. */
  agentViews: { share: 112 },
  /** The connections of the proxy and the fixed ports. */
  proxy: { share: 144 },
} satisfies Record<string, Budget>;

/** The budgets of a process, in bytes. */
export type MemoryBudgets = Readonly<
  Record<keyof typeof MEMBER_BUDGETS | keyof typeof AGENT_BUDGETS, number>
>;

/** In a container, V8 limits the heap to half of the memory. A lower limit reduces the result. */
export function computeUsableBytes({ limitBytes, heapMaxBytes }: MemoryLimits): number {
  return Math.min(limitBytes, 2 * heapMaxBytes);
}

export function computeMemoryBudgets(limits: MemoryLimits): MemoryBudgets {
  const scale = computeUsableBytes(limits) / REFERENCE_MEMORY_BYTES;
  const entries = Object.entries<Budget>({ ...MEMBER_BUDGETS, ...AGENT_BUDGETS }).map(
    ([name, { share, min = 0, max = Infinity }]) => [
      name,
      Math.floor(Math.min(Math.max(share * scale * MIB, min), max)),
    ],
  );
  return Object.fromEntries(entries);
}

/** Returns the sum of a member's budgets, in bytes. */
export function sumMemberBudgets(limits: MemoryLimits): number {
  return Object.entries(computeMemoryBudgets(limits))
    .filter(([name]) => name in MEMBER_BUDGETS)
    .reduce((sum, [, bytes]) => sum + bytes, 0);
}

/** The budgets with unlimited memory, for members that must not depend on their machine. */
export const MAX_MEMORY_BUDGETS = computeMemoryBudgets({
  limitBytes: Infinity,
  heapMaxBytes: Infinity,
});
