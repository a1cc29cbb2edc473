/**
 * The storage quota limits the whole replicated state, so that clients cannot exhaust the members'
 * memory. Usage is an estimate of that memory, computed from replicated data and constants alone.
 */
import type { ChangeAuthor } from './audit-records.js';
import { type MemoryLimits, REFERENCE_MEMORY_BYTES, sumMemberBudgets } from './memory-budgets.js';

const MIB = 1024 * 1024;

/** The share of the quota up to which each class of write may add to the usage. */
export const STORAGE_THRESHOLDS = {
  value: 0.85,
  /** Lock sessions, locks, and ephemeral nodes that are not instances. */
  lock: 0.9,
  /** Instances and hosts. */
  registration: 0.95,
  /** A ZooKeeper client needs a session even to read or delete. */
  session: 0.97,
  /**
   * Changes to existing instances and settings, and releases of locks. They report failures and roll
   * versions back, so this is a share of the memory budget, which an operator cannot lower.
   */
  update: 1.25,
} as const;

export type WriteClass = keyof typeof STORAGE_THRESHOLDS;

const CLASS_NAMES: Readonly<Record<WriteClass, string>> = {
  value: 'values',
  lock: 'new locks',
  registration: 'new instances',
  session: 'new sessions',
  update: 'larger instances and settings',
};

export function describeThreshold(writeClass: WriteClass): string {
  return `${CLASS_NAMES[writeClass]} are rejected above ${Math.round(100 * STORAGE_THRESHOLDS[writeClass])}%`;
}

/** The share of the quota from which operators are warned. */
export const STORAGE_WARNING_THRESHOLD = 0.8;

/** Memory of a member with REFERENCE_MEMORY_BYTES besides its state: the process and its budgets. */
const FIXED_MEMORY_BYTES = 320 * MIB;
/** Memory per byte of usage. It covers garbage, and a second state during a snapshot installation. */
const MEMORY_FACTOR = 2;
/** Share of its memory that a member gets as capacity even if it lacks FIXED_MEMORY_BYTES. */
const MEMORY_SHARE_MIN = 1 / 16;
const HEAP_SHARE = 0.45;

export interface StorageQuota {
  /** The quota in force. It is 0, for no limit, until a leader has proposed the default. */
  readonly limitBytes: number;
  /** The largest usage that fits the memory of every voter, or 0 if it is unknown. */
  readonly capacityBytes: number;
  /** True if an operator has set the limit. */
  readonly isConfigured: boolean;
}

export interface StorageStatus extends StorageQuota {
  readonly usedBytes: number;
}

/** A part of the usage: a subtree, "namespace NAME", "sessions", "other", or an identity. */
export interface StorageConsumer {
  readonly name: string;
  readonly bytes: number;
}

export const NO_STORAGE_QUOTA: StorageQuota = {
  limitBytes: 0,
  capacityBytes: 0,
  isConfigured: false,
};

/** Sets the storage quota, or restores the default if `limitBytes` is 0. */
export interface SetStorageQuota extends ChangeAuthor {
  readonly kind: 'setStorageQuota';
  readonly limitBytes: number;
}

/** Leader-only command that records the voters' capacity, from which the default quota follows. */
export interface SetStorageCapacity {
  readonly kind: 'setStorageCapacity';
  readonly capacityBytes: number;
}

/** Returns the largest usage that fits a member with these limits on its memory and its heap. */
export function computeStorageCapacity(memory: MemoryLimits): number {
  const { limitBytes, heapMaxBytes } = memory;
  const reference = { limitBytes: REFERENCE_MEMORY_BYTES, heapMaxBytes: Infinity };
  const budgetGrowth = Math.max(0, sumMemberBudgets(memory) - sumMemberBudgets(reference));
  const bytes = Math.max(
    (limitBytes - FIXED_MEMORY_BYTES - budgetGrowth) / MEMORY_FACTOR,
    limitBytes * MEMORY_SHARE_MIN,
  );
  return roundUpToMib(Math.min(bytes, heapMaxBytes * HEAP_SHARE));
}

/** Returns the memory budget: the voters' capacity, or the quota if that is higher. */
export function getMemoryBudget({ limitBytes, capacityBytes }: StorageQuota): number {
  return Math.max(limitBytes, capacityBytes);
}

/** Returns the lowest quota that leaves the whole reserve for registrations free. */
export function getLimitWithReserve(usedBytes: number): number {
  return roundUpToMib(usedBytes / STORAGE_THRESHOLDS.value);
}

/**
 * Returns the limit after the capacity has fallen or an operator has changed the quota. The default
 * is the capacity, but it is not lowered below the usage plus the reserve, or one small member would
 * stop all registrations. It does not follow the usage, so a service that stops can start again.
 */
export function resolveStorageLimit(status: StorageStatus): number {
  const { limitBytes, capacityBytes, usedBytes, isConfigured } = status;
  if (isConfigured) return limitBytes;
  if (capacityBytes === 0) return 0;
  return Math.max(capacityBytes, Math.min(limitBytes || Infinity, getLimitWithReserve(usedBytes)));
}

function roundUpToMib(bytes: number): number {
  return Math.ceil(bytes / MIB) * MIB;
}
