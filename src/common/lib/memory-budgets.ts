/** Divides the memory of a member or an agent among everything that it holds outside the quota. */

const MIB = 1024 * 1024;

export interface MemoryLimits {
  readonly limitBytes: number;
  readonly heapMaxBytes: number;
}

/** Each budget in MiB: for every 512 MiB of memory, and at most. */
const BUDGETS = {
  /** Responses and events that clients have not read yet. */
  sendBuffers: { share: 32, max: 256 },
  /** Encoded responses that are cached for further clients. */
  responseCache: { share: 16, max: 256 },
} as const;

/** The budgets of a process, in bytes. */
export type MemoryBudgets = { readonly [Name in keyof typeof BUDGETS]: number };

export function computeMemoryBudgets({ limitBytes, heapMaxBytes }: MemoryLimits): MemoryBudgets {
  // In a container, V8 limits the heap to half of the memory. A lower limit reduces the budgets.
  const scale = Math.min(limitBytes, 2 * heapMaxBytes) / (512 * MIB);
  const entries = Object.entries(BUDGETS).map(([name, { share, max }]) => [
    name,
    Math.floor(Math.min(share * scale, max) * MIB),
  ]);
  return Object.fromEntries(entries);
}
