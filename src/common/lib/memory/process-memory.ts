/** The memory limits of this process, and the budgets that follow from them. */
import { totalmem } from 'node:os';
import { getHeapStatistics } from 'node:v8';
import {
  computeMemoryBudgets,
  type MemoryBudgets,
  type MemoryLimits,
} from '../../model/memory-budgets.js';
import { readCgroupLimitBytes } from './cgroup-limit.js';

export function readMemoryLimits(): MemoryLimits {
  const limitBytes = Math.min(readCgroupLimitBytes(), totalmem());
  return { limitBytes, heapMaxBytes: getHeapStatistics().heap_size_limit };
}

let budgets: MemoryBudgets | undefined;

/** Returns the budgets of this process. Like V8's heap limit, they are fixed at its start. */
export function getMemoryBudgets(): MemoryBudgets {
  budgets ??= computeMemoryBudgets(readMemoryLimits());
  return budgets;
}
