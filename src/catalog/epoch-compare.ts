/**
 * Whose revisions are whose, by the names of their histories: pure. An empty name means that the epoch is not
 * known yet, and matches every epoch.
 */
import { parseEpochToken } from '../model/cluster-epoch.js';

/** Returns the cluster ID in an epoch token. It stays the same across disaster recoveries. */
export function getClusterId(epochToken = ''): string {
  return parseEpochToken(epochToken)?.lineage ?? '';
}

/**
 * Returns whether revisions from the two epochs can be compared. An empty token matches any epoch.
 */
export function isCompatibleEpoch(a = '', b = ''): boolean {
  return a === b || a === '' || b === '';
}

export function isSameCluster(a = '', b = ''): boolean {
  return isCompatibleEpoch(a, b) || getClusterId(a) === getClusterId(b);
}
