/**
 * Compares cluster epochs to decide whether two revisions belong to the same history; a restore
 * from backup starts a new epoch. An empty epoch token means that the epoch is not known yet, and
 * matches every epoch. Pure.
 */
import { isLaterEpoch, parseEpochToken } from '../model/cluster-epoch.js';

/** Returns the cluster ID in an epoch token. It stays the same across disaster recoveries. */
export function getClusterId(epochToken = ''): string {
  return parseEpochToken(epochToken)?.clusterId ?? '';
}

/**
 * Returns whether revisions from the two epochs can be compared. An empty token matches any epoch.
 */
export function isCompatibleEpoch(a = '', b = ''): boolean {
  return a === b || a === '' || b === '';
}

/** Returns whether a restore or a recovery has replaced the first epoch with the second. */
export function isSupersededBy(a: string, b: string): boolean {
  const [older, later] = [parseEpochToken(a), parseEpochToken(b)];
  return older !== undefined && later !== undefined && isLaterEpoch(later, older);
}

export function isSameCluster(a = '', b = ''): boolean {
  return isCompatibleEpoch(a, b) || getClusterId(a) === getClusterId(b);
}
