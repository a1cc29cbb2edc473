/** Leader task that keeps the default storage quota in line with the voters' memory. */
import type { LeaderCommand } from '../../../common/model/command.js';
import type { StorageQuota } from '../../../common/model/storage-quota.js';

/**
 * Returns the command that updates the quota, if one is due. `capacities` has an entry for each
 * voter, which is 0 if it has not reported one. That voter may be the smallest, so the capacity is
 * not raised without it.
 */
export function planStorageCapacity(
  storage: StorageQuota,
  capacities: readonly number[],
): LeaderCommand | undefined {
  const capacityBytes = Math.min(
    ...capacities.map((bytes) => bytes || storage.capacityBytes || Infinity),
  );
  if (capacityBytes === storage.capacityBytes || capacityBytes === Infinity) return undefined;
  return { kind: 'setStorageCapacity', capacityBytes };
}
