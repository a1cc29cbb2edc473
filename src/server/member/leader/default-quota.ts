/** Leader task that keeps the default storage quota in line with the voters' memory. */
import type { LeaderCommand } from '../../../common/model/command.js';
import { resolveStorageLimit, type StorageStatus } from '../../../common/model/storage-quota.js';

/**
 * Returns the command that updates the quota, if one is due. `capacities` has an entry for each
 * voter, which is 0 if it has not reported one. That voter may be the smallest, so the capacity is
 * not raised without it.
 */
export function planStorageCapacity(
  storage: StorageStatus,
  capacities: readonly number[],
): LeaderCommand | undefined {
  const capacityBytes = Math.min(
    ...capacities.map((bytes) => bytes || storage.capacityBytes || Infinity),
  );
  const isCurrent =
    capacityBytes === storage.capacityBytes && resolveStorageLimit(storage) === storage.limitBytes;
  if (isCurrent || capacityBytes === Infinity) return undefined;
  return { kind: 'setStorageCapacity', capacityBytes };
}
