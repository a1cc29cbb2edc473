/**
 * Decides for how long a caller prefers its own instance list to that of a new cluster epoch, in
 * which servers are still registering again. Pure.
 */

import type { Instance } from '../model/instance.js';
import { hasReason } from '../model/instance-status.js';
import { REREGISTER_GRACE_MS, RESTORED_SESSION_MS } from '../model/limits.js';
import { isCompatibleEpoch, isSameCluster } from './epoch-compare.js';

interface EpochList {
  readonly clusterEpoch?: string | undefined;
  readonly instances: readonly Instance[];
}

/** Returns whether a list's new epoch results from a restore or a recovery. */
export function isRestoredList(previousEpoch: string | undefined, list: EpochList): boolean {
  return (
    isSameCluster(previousEpoch, list.clusterEpoch) ||
    list.instances.some((it) => hasReason(it, 'restored'))
  );
}

/** Returns 0 if the caller must use `list` at once. */
export function getKeepPreviousMs(
  previousEpoch: string,
  list: EpochList,
  epochAgeMs: number,
): number {
  if (isCompatibleEpoch(previousEpoch, list.clusterEpoch)) return 0;
  if (isRestoredList(previousEpoch, list)) return Math.max(0, RESTORED_SESSION_MS - epochAgeMs);
  return list.instances.length === 0 ? REREGISTER_GRACE_MS : 0;
}
