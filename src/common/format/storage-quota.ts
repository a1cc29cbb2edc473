/** Texts about the storage quota, shared by `status`, `doctor` and the web UI. */
import {
  describeThreshold,
  STORAGE_THRESHOLDS,
  STORAGE_WARNING_THRESHOLD,
  type StorageStatus,
} from '../model/storage-quota.js';
import { describeSize } from './units.js';

const DELETE_HINT = 'delete unneeded data from the subtrees that `rollcall doctor` names';
const MEMORY_HINT = 'give the members more memory';

/** Formats the usage, as in "48.0 MiB of 96.0 MiB (50%)". */
export function describeStorageUsage({ usedBytes, limitBytes }: StorageStatus): string {
  if (limitBytes === 0) return `${describeSize(usedBytes)}, without a limit`;
  return `${describeSize(usedBytes)} of ${describeSize(limitBytes)} (${Math.round((100 * usedBytes) / limitBytes)}%)`;
}

function describeEffect(share: number): string {
  if (share >= STORAGE_THRESHOLDS.registration)
    return 'new values, instances and locks are being rejected';
  if (share >= STORAGE_THRESHOLDS.lock)
    return `new values and locks are being rejected, and ${describeThreshold('registration')}`;
  const values =
    share >= STORAGE_THRESHOLDS.value
      ? 'new values are being rejected'
      : describeThreshold('value');
  return `${values}, ${describeThreshold('lock')}, and ${describeThreshold('registration')}`;
}

/** Returns a warning if the quota is nearly used, and one if it exceeds the members' memory. */
export function findStorageIssues(storage: StorageStatus | undefined) {
  const issues: { readonly message: string; readonly hint: string }[] = [];
  if (storage === undefined || storage.limitBytes === 0) return issues;
  const { usedBytes, limitBytes, capacityBytes } = storage;
  if (usedBytes >= limitBytes * STORAGE_WARNING_THRESHOLD)
    issues.push({
      message: `${describeStorageUsage(storage)} of the storage quota is used; ${describeEffect(usedBytes / limitBytes)}`,
      hint: `${DELETE_HINT}, or ${storage.isConfigured ? 'raise the quota with `rollcall quota set`' : MEMORY_HINT}`,
    });
  if (capacityBytes > 0 && limitBytes > capacityBytes)
    issues.push({
      message: `the storage quota is ${describeSize(limitBytes)}, but the smallest voter has memory for only ${describeSize(capacityBytes)}`,
      hint: storage.isConfigured
        ? 'give the members more memory, or restore the default with `rollcall quota remove`'
        : `${MEMORY_HINT}, or ${DELETE_HINT} and then lower the default with \`rollcall quota remove\``,
    });
  return issues;
}
